//! The part of a file that its log has written, and samples of it. Only a truncation changes those bytes.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::checksum::crc32c;
use crate::limits::STORE_SAMPLE_BYTES;

/// The writer of the file updates it, and any thread can take samples.
#[derive(Debug, Default)]
pub(super) struct WrittenPart {
    end: AtomicU64,
    truncations: AtomicU64,
}

/// The checksum of the first and the last bytes that were written at some time.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    truncations: u64,
    end: u64,
    crc: u32,
}

impl WrittenPart {
    /// Call it after a write.
    #[inline]
    pub(super) fn extend_to(&self, end: u64) {
        self.end.store(end, Ordering::Release);
    }

    /// Call it before a truncation.
    pub(super) fn truncate_to(&self, end: u64) {
        // The end first: a sample with the new count must not have the old end.
        self.end.fetch_min(end, Ordering::SeqCst);
        self.truncations.fetch_add(1, Ordering::SeqCst);
    }

    pub(super) fn sample(&self, file: &File) -> Option<Sample> {
        let truncations = self.truncations.load(Ordering::SeqCst);
        let end = self.end.load(Ordering::SeqCst);
        let crc = crc_of_ends(file, end).ok()?;
        Some(Sample {
            truncations,
            end,
            crc,
        })
    }

    /// Whether another program has changed or removed the bytes of a sample.
    pub(super) fn differs_from(&self, file: &File, sample: Sample) -> bool {
        let differs = match crc_of_ends(file, sample.end) {
            Ok(crc) => crc != sample.crc,
            Err(error) => error.kind() == ErrorKind::UnexpectedEof,
        };
        differs && self.truncations.load(Ordering::SeqCst) == sample.truncations
    }
}

fn crc_of_ends(file: &File, end: u64) -> io::Result<u32> {
    let length = usize::try_from(end).map_or(STORE_SAMPLE_BYTES, |end| end.min(STORE_SAMPLE_BYTES));
    let mut buffer = [0; 2 * STORE_SAMPLE_BYTES];
    let (first, last) = buffer[..2 * length].split_at_mut(length);
    file.read_exact_at(first, 0)?;
    file.read_exact_at(last, end - length as u64)?;
    Ok(crc32c(&buffer))
}
