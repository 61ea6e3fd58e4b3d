//! The memory of a request, which is passed to the handler that is the last to need it.

use bytes::Bytes;
use laminarmq_broker_node::base::budget::Reservation;
use laminarmq_broker_services::partitions::Sent;

#[derive(Debug)]
pub(crate) struct FrameMemory {
    frame_length: usize,
    /// `None` for a request without a connection, whose memory the caller holds.
    reservation: Option<Reservation>,
}

impl FrameMemory {
    /// The reservation has the length of the frame.
    pub(crate) fn reserved(reservation: Reservation) -> Self {
        Self {
            frame_length: reservation.bytes(),
            reservation: Some(reservation),
        }
    }

    pub(super) fn unreserved(frame_length: usize) -> Self {
        Self {
            frame_length,
            reservation: None,
        }
    }

    /// Waits for the memory of what is built from the frame. What exceeds the `capacity` of the budget could never be free, and overdraws it.
    pub(super) async fn add(&mut self, bytes: usize, capacity: usize) {
        let Some(reservation) = &mut self.reservation else {
            return;
        };
        let total = reservation.bytes() + bytes;
        // Requests with batches can fill the budget, and would then all wait for each other's small rest.
        if bytes > self.frame_length / 8 {
            let awaited = total.min(capacity);
            while reservation.bytes() < awaited {
                reservation.grow(awaited - reservation.bytes()).await;
            }
        }
        reservation.resize(total);
    }

    /// Whether it holds a part of a budget that is more than half full.
    pub(super) fn is_scarce(&self) -> bool {
        self.reservation
            .as_ref()
            .is_some_and(Reservation::is_scarce)
    }

    /// Gives one of several batches its part.
    pub(super) fn split(&mut self, records: Bytes) -> Sent {
        Sent {
            schedules: None,
            memory: self.reservation.as_mut().map(|it| it.split(records.len())),
            records: detach(records, self.frame_length),
        }
    }

    /// Gives the only batch of a frame all of it.
    pub(crate) fn into_batch(self, records: Bytes) -> Sent {
        Sent {
            schedules: None,
            records: detach(records, self.frame_length),
            memory: self.reservation,
        }
    }
}

/// A batch that shares the buffer of its frame keeps the whole frame in memory, for example while it is in
/// the tail cache. Copies a batch if its frame has much more than it and the headers of a request.
fn detach(records: Bytes, frame_length: usize) -> Bytes {
    const HEADERS_BYTES: usize = 192;
    if frame_length > records.len() + records.len() / 8 + HEADERS_BYTES {
        Bytes::copy_from_slice(&records)
    } else {
        records
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_batch_is_copied_out_of_its_frame() {
        let frame = Bytes::from(vec![1; 1000]);
        let small = detach(frame.slice(10..20), frame.len());
        assert!(small == frame[10..20] && !frame.as_ptr_range().contains(&small.as_ptr()));
        let large = detach(frame.slice(10..900), frame.len());
        assert_eq!(large.as_ptr(), frame[10..].as_ptr());
    }
}
