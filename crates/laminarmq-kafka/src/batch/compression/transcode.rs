//! Converts compressed records to another codec as a stream, so that memory depends on the result only.

use std::io::Write;

use flate2::write::GzEncoder;
use lz4_flex::frame::FrameEncoder;

use super::{BatchError, Compression, Decompressor, lz4, snappy, zstd};

/// Logarithm of the window of zstd, 1 MiB. With it the highest level needs less than 20 MiB.
const ZSTD_WINDOW_LOG: u32 = 20;

const IN_MEMORY: &str = "the parameters are valid, and writing to memory never fails";

/// Appends the content of the valid stream `input`, compressed with `to`, to `out`. Fails once `out` exceeds `max` bytes.
pub(in crate::batch) fn transcode(
    (from, input): (Compression, &[u8]),
    (to, level): (Compression, Option<i32>),
    out: Vec<u8>,
    max: usize,
) -> Result<Vec<u8>, BatchError> {
    let check = |out: &[u8]| match out.len() {
        size if size > max => Err(BatchError::TooLarge { size, max }),
        _ => Ok(()),
    };
    let mut encoder = Encoder::new(to, level, out);
    if let Encoder::Zstd(encoder) = &mut encoder {
        // Some clients cannot read a large frame that does not declare its content size.
        let mut size = 0;
        each_block(from, input, |block| {
            size += block.len() as u64;
            Ok(())
        })?;
        encoder.set_pledged_src_size(Some(size)).expect(IN_MEMORY);
    }
    each_block(from, input, |block| check(encoder.write(block)))?;
    let out = encoder.finish();
    check(&out)?;
    Ok(out)
}

/// Passes the content of a stream to `visit`. All blocks but the last one are full.
fn each_block(
    codec: Compression,
    input: &[u8],
    mut visit: impl FnMut(&[u8]) -> Result<(), BatchError>,
) -> Result<(), BatchError> {
    if codec == Compression::None {
        return input.chunks(snappy::BLOCK_BYTES).try_for_each(visit);
    }
    let mut source = Decompressor::new(codec, input, u64::MAX)?;
    let mut block = vec![0; snappy::BLOCK_BYTES];
    let mut end = 0;
    loop {
        match source.read(&mut block[end..])? {
            0 => return visit(&block[..end]),
            read => end += read,
        }
        if end == block.len() {
            visit(&block)?;
            end = 0;
        }
    }
}

enum Encoder {
    Plain(Vec<u8>),
    Gzip(GzEncoder<Vec<u8>>),
    Snappy(Vec<u8>),
    Lz4(FrameEncoder<Vec<u8>>),
    Zstd(::zstd::Encoder<'static, Vec<u8>>),
}

impl Encoder {
    fn new(codec: Compression, level: Option<i32>, mut out: Vec<u8>) -> Self {
        match codec {
            Compression::None => Self::Plain(out),
            Compression::Gzip => {
                let level = level.and_then(|level| u32::try_from(level.min(9)).ok());
                let level = level.map(flate2::Compression::new).unwrap_or_default();
                Self::Gzip(GzEncoder::new(out, level))
            }
            Compression::Snappy => {
                snappy::put_header(&mut out);
                Self::Snappy(out)
            }
            Compression::Lz4 => Self::Lz4(lz4::encoder(out)),
            Compression::Zstd => {
                // zstd limits the level to its range.
                let encoder = ::zstd::Encoder::new(out, level.unwrap_or(zstd::LEVEL));
                let mut encoder = encoder.expect(IN_MEMORY);
                encoder.window_log(ZSTD_WINDOW_LOG).expect(IN_MEMORY);
                Self::Zstd(encoder)
            }
        }
    }

    /// Compresses a block, and returns the output so far.
    fn write(&mut self, block: &[u8]) -> &[u8] {
        match self {
            Self::Plain(out) => {
                out.extend_from_slice(block);
                out
            }
            Self::Gzip(encoder) => {
                encoder.write_all(block).expect(IN_MEMORY);
                encoder.get_ref()
            }
            Self::Snappy(out) => {
                snappy::put_blocks(block, out);
                out
            }
            Self::Lz4(encoder) => {
                encoder.write_all(block).expect(IN_MEMORY);
                encoder.get_ref()
            }
            Self::Zstd(encoder) => {
                encoder.write_all(block).expect(IN_MEMORY);
                encoder.get_ref()
            }
        }
    }

    fn finish(self) -> Vec<u8> {
        match self {
            Self::Plain(out) | Self::Snappy(out) => out,
            Self::Gzip(encoder) => encoder.finish().expect(IN_MEMORY),
            Self::Lz4(encoder) => encoder.finish().expect(IN_MEMORY),
            Self::Zstd(encoder) => encoder.finish().expect(IN_MEMORY),
        }
    }
}
