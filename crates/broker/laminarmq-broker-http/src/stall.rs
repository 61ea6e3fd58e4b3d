//! Tells the accounts of a connection how its client reads, and fails the writes to one that has stopped.

use futures_util::future::BoxFuture;
use laminarmq_broker_node::base::budget::{Accounts, Stall};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::limits::api::SEND_STALL_MAX;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

pub(super) struct Watched<S> {
    stream: S,
    accounts: Arc<OnceLock<Accounts>>,
    /// Set while no write makes progress.
    deadline: Option<BoxFuture<'static, ()>>,
    stall: Option<[Stall; 2]>,
}

impl<S: Unpin> Watched<S> {
    pub(super) fn new(stream: S, accounts: Arc<OnceLock<Accounts>>) -> Self {
        Self {
            stream,
            accounts,
            deadline: None,
            stall: None,
        }
    }

    fn count(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if let (Poll::Ready(Ok(bytes)), Some(accounts)) = (&written, self.accounts.get()) {
            accounts.record_sent(*bytes as u64);
        }
        written
    }

    fn watch<T>(
        &mut self,
        cx: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut S>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let written = write(Pin::new(&mut self.stream), cx);
        if written.is_ready() {
            self.deadline = None;
            self.stall = None;
            return written;
        }
        if self.stall.is_none() {
            self.stall = self.accounts.get().map(Accounts::stall);
        }
        let deadline = self
            .deadline
            .get_or_insert_with(|| Box::pin(pause(SEND_STALL_MAX)));
        deadline
            .as_mut()
            .poll(cx)
            .map(|()| Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Watched<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Watched<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = self.watch(cx, |it, cx| it.poll_write(cx, bytes));
        self.count(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = self.watch(cx, |it, cx| it.poll_write_vectored(cx, pieces));
        self.count(written)
    }

    /// Otherwise hyper would copy each body into a buffer that never shrinks.
    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.watch(cx, AsyncWrite::poll_flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.watch(cx, AsyncWrite::poll_shutdown)
    }
}
