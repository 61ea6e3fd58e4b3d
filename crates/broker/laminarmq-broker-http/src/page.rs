//! A response body that is sent in chunks. It counts towards the limit of concurrent pages until the last chunk is
//! sent, so that slow clients cannot fill the memory with pages.

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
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
    /// Released on drop.
    _place: OwnedSemaphorePermit,
}

impl Page {
    pub(super) fn new(text: String, place: OwnedSemaphorePermit) -> Self {
        Self {
            rest: text.into(),
            _place: place,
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
