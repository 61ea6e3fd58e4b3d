//! The next frame of the journal, in memory from which it can be written directly.
//!
//! ```text
//! | unused | head: the end of what was written before | header | records | zeros |
//!          ^ an aligned address, and an aligned position in the file            ^ aligned
//! ```

use laminarmq::DirectFile;

use super::format::{FRAME_BYTES_MAX, FRAME_HEADER_BYTES, SECTOR, frame_header};

const BLOCK_BYTES: usize = DirectFile::ALIGNMENT;

/// See the module documentation.
#[derive(Default)]
pub(super) struct Frame {
    /// It has its capacity from the first part on, so it does not move.
    bytes: Vec<u8>,
    /// The offsets of the head and of the header.
    head: usize,
    start: usize,
}

impl Frame {
    /// Begins an empty frame that follows the header of a part.
    pub(super) fn follow(&mut self, part_header: &[u8]) {
        self.bytes.clear();
        self.bytes.reserve_exact(FRAME_BYTES_MAX + 3 * BLOCK_BYTES);
        self.head = self.bytes.as_ptr().addr().wrapping_neg() % BLOCK_BYTES;
        self.bytes.resize(self.head, 0);
        self.bytes.extend_from_slice(part_header);
        self.begin();
    }

    fn begin(&mut self) {
        self.start = self.bytes.len();
        self.bytes.extend_from_slice(&[0; FRAME_HEADER_BYTES]);
    }

    /// The buffer, to append a record.
    pub(super) fn records(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }

    /// The length with its header.
    pub(super) fn length(&self) -> usize {
        (self.bytes.len() - self.start).max(FRAME_HEADER_BYTES)
    }

    pub(super) fn has_records(&self) -> bool {
        self.length() > FRAME_HEADER_BYTES
    }

    /// Completes the frame for `position`, passes whole blocks and the length of their head to `write`, and begins the next one.
    /// At most `room` bytes follow the head.
    pub(super) fn finish<T>(
        &mut self,
        (salt, position): (u64, u64),
        room: usize,
        write: impl FnOnce(&[u8], usize) -> T,
    ) -> T {
        let end = self.start + self.length().next_multiple_of(SECTOR);
        let (header, records) = self.bytes[self.start..].split_at_mut(FRAME_HEADER_BYTES);
        header.copy_from_slice(&frame_header(salt, position, records));
        let padded = self.head + (end - self.head).next_multiple_of(BLOCK_BYTES);
        self.bytes
            .resize(padded.min(self.start.saturating_add(room)), 0);
        let written = write(&self.bytes[self.head..], self.start - self.head);
        let kept = (end - self.head) % BLOCK_BYTES;
        self.bytes.copy_within(end - kept..end, self.head);
        self.bytes.truncate(self.head + kept);
        self.begin();
        written
    }
}
