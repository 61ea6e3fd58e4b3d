//! A file of the journal, and its extension with zeros. A sync of blocks that exist takes half as long (ADR 0006).

use std::io;

use laminarmq::is_out_of_room;

use super::format::{Header, SECTOR};
use super::{JournalFile, JournalFs, Written, failed};

/// A file grows by this many zeros at a time.
pub(super) const GROWTH_BYTES: u64 = 512 << 10;

/// Zeros are written in pieces of this size.
const STEP_BYTES: usize = 64 << 10;
static ZEROS: [u8; STEP_BYTES + SECTOR] = [0; STEP_BYTES + SECTOR];

/// A file that the journal has created.
pub(super) struct PartFile<F> {
    pub(super) name: &'static str,
    pub(super) file: F,
    pub(super) allocated: u64,
    /// Only zeros follow this position.
    pub(super) written: u64,
    /// It has frames that must be overwritten once it has no part.
    pub(super) must_erase: bool,
}

impl<F: JournalFile> PartFile<F> {
    /// Returns false if the disk is full: a file system that copies on write needs new blocks to overwrite the zeros.
    pub(super) fn write_durably(&mut self, position: u64, bytes: &[u8]) -> Written<bool> {
        let written = self.file.write_at(position, bytes);
        self.sync_after(written)
    }

    /// The same for a frame at `position`, which follows the first `head` bytes of `blocks`.
    pub(super) fn write_frame(
        &mut self,
        position: u64,
        blocks: &[u8],
        head: usize,
    ) -> Written<bool> {
        let start = position - head as u64;
        self.written = self.written.max(start + blocks.len() as u64);
        let written = self.file.write_blocks(start, blocks, head);
        self.sync_after(written)
    }

    fn sync_after(&mut self, written: io::Result<()>) -> Written<bool> {
        match written {
            Err(error) if is_out_of_room(&error) => return Ok(false),
            written => written.map_err(failed("writing"))?,
        }
        self.file.sync().map_err(failed("syncing"))?;
        Ok(true)
    }

    /// Makes a replay ignore the frames of the file, durably.
    pub(super) fn release(&mut self, fs: &mut impl JournalFs<File = F>) -> Written {
        if self.write_durably(0, &Header::RELEASED.encode())? {
            return Ok(());
        }
        fs.erase_header(&mut self.file)
            .map_err(failed("erasing a header"))
    }

    /// Returns whether the file has `length` bytes afterwards.
    pub(super) fn allocate(
        &mut self,
        length: u64,
        limit: u64,
        fs: &impl JournalFs,
    ) -> Written<bool> {
        if length <= self.allocated {
            return Ok(true);
        }
        let end = length.next_multiple_of(GROWTH_BYTES).min(limit);
        if length > end || !fs.has_room(end - self.allocated) {
            return Ok(false);
        }
        self.extend(end)
    }

    /// Returns false if the disk is full. The zeros are durable before a frame replaces them, so no crash leaves a file that is too short.
    fn extend(&mut self, end: u64) -> Written<bool> {
        let had_room = self.write_zeros(end)?;
        self.file.sync().map_err(failed("syncing"))?;
        Ok(had_room)
    }

    /// Overwrites all frames with zeros. Returns false if the disk is full, and the file system copies on write.
    fn erase(&mut self) -> Written<bool> {
        let end = self.written.min(self.allocated);
        self.must_erase = false;
        for position in (SECTOR as u64..end).step_by(STEP_BYTES) {
            let step =
                usize::try_from(end - position).map_or(STEP_BYTES, |left| left.min(STEP_BYTES));
            match self.file.write_at(position, &ZEROS[..step]) {
                Err(error) if is_out_of_room(&error) => return Ok(false),
                written => written.map_err(failed("erasing"))?,
            }
        }
        self.written = 0;
        self.file.sync().map_err(failed("syncing"))?;
        Ok(true)
    }

    /// One more sector of zeros follows `end`, so that a file that ends with a frame was cut short.
    fn write_zeros(&mut self, end: u64) -> Written<bool> {
        while self.allocated < end {
            let left = usize::try_from(end - self.allocated).unwrap_or(usize::MAX);
            let step = left.min(STEP_BYTES);
            match self.file.write_at(self.allocated, &ZEROS[..step + SECTOR]) {
                Err(error) if is_out_of_room(&error) => return Ok(false),
                written => written.map_err(failed("extending"))?,
            }
            self.allocated += step as u64;
        }
        Ok(true)
    }
}

/// One step of the growth of the file that the next part will use, or its erasure. Run it on another thread.
#[must_use = "the journal cannot begin its next part"]
pub struct Extension<F> {
    pub(super) stored: PartFile<F>,
    pub(super) end: u64,
}

/// The result of an [`Extension`], for [`Journal::extended`](super::Journal::extended).
#[must_use = "the journal cannot begin its next part"]
pub struct Extended<F> {
    pub(super) stored: PartFile<F>,
    pub(super) had_room: Written<bool>,
}

impl<F: JournalFile> Extension<F> {
    /// Writes and syncs the zeros.
    pub fn run(self) -> Extended<F> {
        let Self { mut stored, end } = self;
        let had_room = if stored.must_erase {
            stored.erase()
        } else {
            stored.extend(end)
        };
        Extended { stored, had_room }
    }
}
