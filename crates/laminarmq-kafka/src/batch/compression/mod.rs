//! Compression codecs of record batches. Compresses whole buffers, and decompresses streams with a size limit.
//!
//! The records of a batch are one compressed stream that fills the rest of the batch. The compressed form is one
//! that every client can read: gzip with one member, snappy in the framing of the Java clients, lz4 frames with
//! independent blocks, and one zstd frame with its content size.
//!
//! Parallel compressors write several concatenated streams. They are accepted where Kafka accepts them: gzip
//! members, zstd frames, and snappy framings, but not lz4 frames.
//!
//! Decompression never returns more bytes than its limit, ends after the last compressed stream, and rejects any
//! bytes after it. The memory of a decoder does not depend on sizes that the data declares:
//!
//! | codec | memory in addition to the caller's buffer |
//! |---|---|
//! | gzip | a fixed window of 32 KiB |
//! | snappy | one block, after a check that its input can decompress to the declared size |
//! | lz4 | one block, grown while its content needs it, up to the frame's block size (at most 4 MiB) |
//! | zstd | the window up to 8 MiB; for larger windows the output, grown while the content needs it |

mod blocks;
mod gzip;
mod lz4;
mod snappy;
mod transcode;
mod zstd;

use std::fmt;
use std::str::FromStr;

use super::error::{BatchError, CompressedFault};
use blocks::Blocks;
pub(super) use transcode::transcode;

/// Compression codec of the records in a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Compression {
    /// Not compressed.
    #[default]
    None,
    /// gzip (RFC 1952).
    Gzip,
    /// Snappy, as one raw block or in the framing of the Java clients.
    Snappy,
    /// The LZ4 frame format with independent blocks.
    Lz4,
    /// zstd (RFC 8878).
    Zstd,
}

impl Compression {
    /// All codecs, ordered by number.
    pub const ALL: [Self; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    /// Returns the codec with this number in the attributes of a batch.
    #[must_use]
    pub fn from_id(id: u8) -> Option<Self> {
        Self::ALL.get(usize::from(id)).copied()
    }

    /// Number of the codec in the attributes of a batch.
    #[must_use]
    pub fn id(self) -> u8 {
        self as u8
    }

    /// Name of the codec in topic configs (`compression.type`).
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }
}

impl fmt::Display for Compression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// An unknown codec name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown compression {0:?}: use none, gzip, snappy, lz4 or zstd")]
pub struct UnknownCompression(String);

impl FromStr for Compression {
    type Err = UnknownCompression;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::ALL
            .into_iter()
            .find(|codec| codec.name() == name)
            .ok_or_else(|| UnknownCompression(name.to_owned()))
    }
}

/// Appends the compressed form of `input` to `out`.
pub(super) fn compress(codec: Compression, input: &[u8], out: &mut Vec<u8>) {
    match codec {
        Compression::None => out.extend_from_slice(input),
        Compression::Gzip => gzip::compress(input, out),
        Compression::Snappy => snappy::compress(input, out),
        Compression::Lz4 => lz4::compress(input, out),
        Compression::Zstd => zstd::compress(input, out),
    }
}

/// The reason why a decoder stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    Fault(CompressedFault),
    /// The content exceeds the limit.
    TooLarge,
}

impl Stop {
    const DAMAGED: Self = Self::Fault(CompressedFault::Damaged);
    const UNSUPPORTED: Self = Self::Fault(CompressedFault::Unsupported);
}

/// Decompresses the records of a batch, up to a size limit.
pub(super) struct Decompressor<'a> {
    codec: Compression,
    stream: Stream<'a>,
    max: u64,
    /// Number of bytes that may still be returned.
    left: u64,
}

enum Stream<'a> {
    Plain(&'a [u8]),
    Gzip(gzip::Decoder<'a>),
    Snappy(Blocks<snappy::Decoder<'a>>),
    Lz4(Blocks<lz4::Decoder<'a>>),
    Zstd(zstd::Decoder<'a>),
}

impl<'a> Decompressor<'a> {
    /// Decompresses all of `input`, and returns at most `max` bytes.
    pub(super) fn new(codec: Compression, input: &'a [u8], max: u64) -> Result<Self, BatchError> {
        let stream = match codec {
            Compression::None => Ok(Stream::Plain(input)),
            Compression::Gzip => Ok(Stream::Gzip(gzip::Decoder::new(input))),
            Compression::Snappy => {
                snappy::Decoder::new(input).map(|decoder| Stream::Snappy(Blocks::new(decoder)))
            }
            Compression::Lz4 => {
                lz4::Decoder::new(input).map(|decoder| Stream::Lz4(Blocks::new(decoder)))
            }
            Compression::Zstd => Ok(Stream::Zstd(zstd::Decoder::new(input))),
        };
        match stream {
            Ok(stream) => Ok(Self {
                codec,
                stream,
                max,
                left: max,
            }),
            Err(stop) => Err(error_of(stop, codec, max)),
        }
    }

    /// Reads some bytes, or 0 at the end of the stream if no bytes follow it. `out` must not be empty.
    pub(super) fn read(&mut self, out: &mut [u8]) -> Result<usize, BatchError> {
        debug_assert!(!out.is_empty(), "a result of 0 means the end");
        // One byte more than allowed, to distinguish the end of the stream from excess content.
        let probe = usize::try_from(self.left.saturating_add(1)).unwrap_or(usize::MAX);
        let room = probe.min(out.len());
        let out = &mut out[..room];
        let read = match &mut self.stream {
            Stream::Plain(rest) => Ok(take_front(rest, out)),
            Stream::Gzip(decoder) => decoder.read(out),
            Stream::Snappy(blocks) => blocks.read(out, self.left),
            Stream::Lz4(blocks) => blocks.read(out, self.left),
            Stream::Zstd(decoder) => decoder.read(out, self.left),
        };
        let checked = read.and_then(|read| {
            self.left = self.left.checked_sub(read as u64).ok_or(Stop::TooLarge)?;
            Ok(read)
        });
        checked.map_err(|stop| error_of(stop, self.codec, self.max))
    }
}

fn error_of(stop: Stop, codec: Compression, max: u64) -> BatchError {
    match stop {
        Stop::Fault(fault) => BatchError::Compressed { codec, fault },
        Stop::TooLarge => BatchError::DecompressedTooLarge { max },
    }
}

/// Moves as many bytes as fit from the front of `rest` to `out`.
fn take_front(rest: &mut &[u8], out: &mut [u8]) -> usize {
    let taken = rest.len().min(out.len());
    let (front, back) = rest.split_at(taken);
    out[..taken].copy_from_slice(front);
    *rest = back;
    taken
}

/// Decompresses `input`, which may have at most `max` bytes of content.
pub(super) fn decompress(
    codec: Compression,
    input: &[u8],
    max: u64,
) -> Result<Vec<u8>, BatchError> {
    const STEP: usize = 16 * 1024;
    let mut source = Decompressor::new(codec, input, max)?;
    let mut out = Vec::new();
    loop {
        let len = out.len();
        // At most doubles the buffer, so that its size depends on the actual content.
        let allowed = usize::try_from(source.left.saturating_add(1)).unwrap_or(usize::MAX);
        out.resize(len + len.max(STEP).min(allowed), 0);
        let mut end = len;
        while end < out.len() {
            match source.read(&mut out[end..])? {
                0 => {
                    out.truncate(end);
                    return Ok(out);
                }
                read => end += read,
            }
        }
    }
}

#[cfg(test)]
mod tests;
