//! Splits a relayed request that exceeds one call between nodes, such as the append of a large dead letter, and joins it again.
//!
//! ```text
//! RelayPart   u64 id of the transfer, u32 size of the request, u32 position of the part, the part
//!             response  empty if the part was dropped; for the last part, that of the request; otherwise one byte
//! ```

use crate::limits::{PEER_CALL_BYTES_MAX, PEER_FRAME_BYTES_MAX};
use bytes::{Buf, Bytes};
use std::sync::Mutex;

/// The rest of a call is for the header of the part, and for that of a detour.
pub(super) const PART_BYTES_MAX: usize = PEER_CALL_BYTES_MAX - 64;
/// A transfer is abandoned after this number of ticks without a part.
const SILENT_TICKS_MAX: u64 = 100;

pub(super) fn split(id: u64, request: &[u8]) -> impl Iterator<Item = Bytes> {
    let number = |size: usize| u32::try_from(size).unwrap_or(u32::MAX).to_le_bytes();
    request
        .chunks(PART_BYTES_MAX)
        .enumerate()
        .map(move |(index, part)| {
            [
                &id.to_le_bytes()[..],
                &number(request.len()),
                &number(index * PART_BYTES_MAX),
                part,
            ]
            .concat()
            .into()
        })
}

/// A node receives one such request at a time, which bounds the memory. Other senders try again.
#[derive(Debug, Default)]
pub(super) struct RelayParts(Mutex<Option<Transfer>>);

#[derive(Debug)]
struct Transfer {
    id: u64,
    received: Vec<u8>,
    last_tick: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Joined {
    Incomplete,
    Request(Bytes),
}

impl RelayParts {
    /// `None`: the part is invalid, or does not continue the transfer in progress.
    pub(super) fn add(&self, mut part: Bytes, tick: u64) -> Option<Joined> {
        let id = part.try_get_u64_le().ok()?;
        let size = part
            .try_get_u32_le()
            .ok()
            .filter(|size| *size <= PEER_FRAME_BYTES_MAX)? as usize;
        let position = part.try_get_u32_le().ok()? as usize;
        let mut slot = self.0.lock().expect("no holder panics");
        slot.take_if(|transfer| tick > transfer.last_tick + SILENT_TICKS_MAX);
        if slot.is_none() && position == 0 {
            *slot = Some(Transfer {
                id,
                received: Vec::with_capacity(size),
                last_tick: tick,
            });
        }
        let transfer = slot.as_mut().filter(|transfer| {
            (transfer.id, transfer.received.len()) == (id, position)
                && position + part.len() <= size
        })?;
        transfer.received.extend_from_slice(&part);
        transfer.last_tick = tick;
        let complete = slot.take_if(|transfer| transfer.received.len() == size);
        Some(complete.map_or(Joined::Incomplete, |transfer| {
            Joined::Request(transfer.received.into())
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transfer_waits_until_an_earlier_one_is_abandoned() {
        let request = vec![7; PART_BYTES_MAX + 1];
        let [first, second] = [1, 2].map(|id| Vec::from_iter(split(id, &request)));
        let (parts, later) = (RelayParts::default(), SILENT_TICKS_MAX + 1);
        assert_eq!(parts.add(first[0].clone(), 0), Some(Joined::Incomplete));
        assert_eq!(parts.add(second[0].clone(), 1), None);
        assert_eq!(
            parts.add(second[0].clone(), later),
            Some(Joined::Incomplete)
        );
        assert_eq!(parts.add(first[1].clone(), later), None);
        assert!(parts.add(second[1].clone(), later) == Some(Joined::Request(request.into())));
    }
}
