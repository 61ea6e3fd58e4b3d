//! A response body that is sent in chunks. Until the last chunk is sent, it holds spare memory for responses, or else
//! counts towards the limit of concurrent pages. So slow clients cannot fill the memory with pages.

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use laminarmq_broker_node::base::budget::{Account, Reservation};
use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::sync::OwnedSemaphorePermit;

/// Chunk size.
const PIECE_BYTES: usize = 64 << 10;

/// The body of a response.
#[derive(Debug)]
pub(super) struct Page {
    rest: Bytes,
    /// It has one of these.
    _memory: Option<Reservation>,
    _place: Option<OwnedSemaphorePermit>,
}

impl Page {
    pub(super) fn new(
        text: String,
        place: OwnedSemaphorePermit,
        account: Option<&Account>,
    ) -> Self {
        let memory = account.and_then(|account| account.try_take_spare(text.capacity()));
        Self {
            rest: text.into(),
            _place: memory.is_none().then_some(place),
            _memory: memory,
        }
    }
}

impl Body for Page {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if self.rest.is_empty() {
            return Poll::Ready(None);
        }
        let length = self.rest.len().min(PIECE_BYTES);
        let piece = self.rest.split_to(length);
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.rest.len() as u64)
    }
}
