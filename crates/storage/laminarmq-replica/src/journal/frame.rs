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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aligned_blocks_give_the_file_its_frames_and_zeros() {
        const SALT: u64 = 7;
        let mut expected = vec![9; SECTOR];
        let mut file = expected.clone();
        let mut frame = Frame::default();
        frame.follow(&expected);
        // The third frame ends with its block.
        let lengths = [1, 600, 2032, 5000, FRAME_BYTES_MAX - FRAME_HEADER_BYTES, 1];
        for (byte, length) in (1..).zip(lengths) {
            assert!(!frame.has_records());
            let (records, position) = (vec![byte; length], expected.len());
            frame.records().extend_from_slice(&records);
            frame.finish((SALT, position as u64), usize::MAX, |blocks, head| {
                let aligned = [blocks.as_ptr().addr(), blocks.len(), position - head];
                assert_eq!(aligned.map(|number| number % BLOCK_BYTES), [0; 3]);
                file.truncate(position - head);
                file.extend_from_slice(blocks);
            });
            expected.extend(frame_header(SALT, position as u64, &records));
            expected.extend(records);
            expected.resize(expected.len().next_multiple_of(SECTOR), 0);
            let (frames, padding) = file.split_at(expected.len());
            assert!(frames == expected, "frame {byte} differs");
            assert!(padding.len() < BLOCK_BYTES && padding.iter().all(|&byte| byte == 0));
        }
    }

    #[test]
    fn padding_ends_with_the_file() {
        let mut frame = Frame::default();
        frame.follow(&[9; SECTOR]);
        frame.records().push(1);
        let length = frame.finish((7, SECTOR as u64), 2 * SECTOR, |blocks, _| blocks.len());
        assert_eq!(length, 3 * SECTOR);
    }
}
