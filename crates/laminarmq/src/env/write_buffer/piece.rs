//! Consecutive appends of a store that are written with one call.
//!
//! ```text
//! aligned | head: written before | appends | padding: zeros |
//!         ^ a multiple of 4096   ^ position                 ^ a multiple of 4096
//! ```

use std::io::IoSlice;
use std::ops::Range;

use super::memory::{Share, WriteBehind};
use super::slab::AlignedBlock;
use crate::env::DirectFile;
use crate::limits::{
    BUFFER_ALIGNED_PIECE_BYTES_MAX, BUFFER_BLOCK_BYTES_MAX, BUFFER_PIECE_BYTES_MAX,
};

enum Blocks {
    /// For the page cache. All but the last one are full.
    Plain(Vec<Vec<u8>>, Share),
    /// For a direct write.
    Aligned(Vec<AlignedBlock>),
}

/// See the module documentation.
pub(in crate::env) struct Piece {
    position: u64,
    head_bytes: usize,
    /// With the head, and without the padding.
    filled: usize,
    blocks: Blocks,
    block_bytes: usize,
    pub(super) limits: WriteBehind,
}

impl Piece {
    pub(super) fn plain(position: u64, block_bytes: usize, limits: &WriteBehind) -> Self {
        Self {
            position,
            head_bytes: 0,
            filled: 0,
            blocks: Blocks::Plain(Vec::new(), limits.empty_share()),
            block_bytes,
            limits: limits.clone(),
        }
    }

    /// `head` has the bytes of the file from the last aligned position to `position`. `None`: there is no memory.
    pub(super) fn aligned(position: u64, head: &[u8], limits: &WriteBehind) -> Option<Self> {
        assert_eq!(position % DirectFile::ALIGNMENT as u64, head.len() as u64);
        let mut piece = Self {
            position,
            head_bytes: head.len(),
            filled: 0,
            blocks: Blocks::Aligned(Vec::new()),
            block_bytes: BUFFER_BLOCK_BYTES_MAX,
            limits: limits.clone(),
        };
        piece.extend(&[IoSlice::new(head)]).then_some(piece)
    }

    pub(super) fn is_aligned(&self) -> bool {
        matches!(self.blocks, Blocks::Aligned(_))
    }

    /// The positions of its appends.
    pub(in crate::env) fn range(&self) -> Range<u64> {
        self.position..self.position + self.length() as u64
    }

    pub(super) fn length(&self) -> usize {
        self.filled - self.head_bytes
    }

    /// The position of its first block.
    fn base(&self) -> u64 {
        self.position - self.head_bytes as u64
    }

    /// Returns false, without a change, if the piece would be too long or there is no memory for it.
    pub(super) fn extend(&mut self, slices: &[IoSlice<'_>]) -> bool {
        let filled = self.filled + slices.iter().map(|slice| slice.len()).sum::<usize>();
        let missing = filled.div_ceil(self.block_bytes) - self.filled.div_ceil(self.block_bytes);
        // A plain piece precedes the first aligned one, and must take the same appends.
        let is_long = self.is_aligned() || self.limits.is_direct();
        let filled_max = if is_long {
            BUFFER_ALIGNED_PIECE_BYTES_MAX
        } else {
            BUFFER_PIECE_BYTES_MAX
        };
        let has_memory = filled <= filled_max
            && match &mut self.blocks {
                _ if missing == 0 => true,
                Blocks::Plain(_, share) => self.limits.grow(share, missing * self.block_bytes),
                Blocks::Aligned(blocks) => self.limits.take_blocks(missing, blocks),
            };
        if has_memory {
            slices.iter().for_each(|slice| self.copy(slice));
        }
        has_memory
    }

    fn copy(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let number = self.filled / self.block_bytes;
            let at = self.filled % self.block_bytes;
            let (fitting, rest) = bytes.split_at(bytes.len().min(self.block_bytes - at));
            match &mut self.blocks {
                Blocks::Plain(blocks, _) => {
                    if at == 0 {
                        blocks.push(Vec::with_capacity(self.block_bytes));
                    }
                    blocks[number].extend_from_slice(fitting);
                }
                Blocks::Aligned(blocks) => {
                    blocks[number][at..at + fitting.len()].copy_from_slice(fitting);
                }
            }
            self.filled += fitting.len();
            bytes = rest;
        }
    }

    /// Ends the appends. The blocks of the pool still have the bytes of other pieces.
    pub(super) fn pad(&mut self) {
        let at = self.filled % self.block_bytes;
        if let Blocks::Aligned(blocks) = &mut self.blocks
            && let Some(last) = blocks.last_mut()
        {
            last[at..at.next_multiple_of(DirectFile::ALIGNMENT)].fill(0);
        }
    }

    /// The parts of its blocks between two offsets.
    fn parts(&self, offsets: Range<usize>) -> impl Iterator<Item = &[u8]> {
        let size = self.block_bytes;
        let numbers = offsets.start / size..offsets.end.div_ceil(size);
        numbers.map(move |number| {
            let block: &[u8] = match &self.blocks {
                Blocks::Plain(blocks, _) => &blocks[number],
                Blocks::Aligned(blocks) => &blocks[number],
            };
            let base = number * size;
            &block[offsets.start.saturating_sub(base)..size.min(offsets.end - base)]
        })
    }

    /// Its appends, which belong at the start of [`Self::range`].
    pub(in crate::env) fn appends(&self) -> Vec<IoSlice<'_>> {
        Vec::from_iter(self.parts(self.head_bytes..self.filled).map(IoSlice::new))
    }

    /// The position and the buffers of a direct write, if the piece is aligned.
    pub(in crate::env) fn whole_blocks(&self) -> Option<(u64, Vec<IoSlice<'_>>)> {
        let padded = self.filled.next_multiple_of(DirectFile::ALIGNMENT);
        let slices = || Vec::from_iter(self.parts(0..padded).map(IoSlice::new));
        self.is_aligned().then(|| (self.base(), slices()))
    }

    /// The head of the piece that follows, if this one has all of it.
    pub(super) fn next_head(&self) -> Option<Vec<u8>> {
        let length = usize::try_from(self.range().end % DirectFile::ALIGNMENT as u64).ok()?;
        let parts = self.parts(self.filled.checked_sub(length)?..self.filled);
        Some(Vec::from_iter(parts).concat())
    }

    /// Appends those bytes of the range that belong to its appends.
    pub(super) fn read(&self, range: &Range<u64>, out: &mut Vec<u8>) {
        let offset_of = |position: u64| {
            let offset = position.clamp(self.position, self.range().end) - self.base();
            usize::try_from(offset).expect("it is at most the length")
        };
        let parts = self.parts(offset_of(range.start)..offset_of(range.end));
        parts.for_each(|part| out.extend_from_slice(part));
    }
}

impl Drop for Piece {
    fn drop(&mut self) {
        if let Blocks::Aligned(blocks) = &mut self.blocks {
            self.limits.return_blocks(std::mem::take(blocks));
        }
    }
}
