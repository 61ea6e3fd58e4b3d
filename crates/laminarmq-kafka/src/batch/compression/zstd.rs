//! zstd (RFC 8878), without a dictionary. Writes one frame, and reads any number of them: parallel compressors
//! write one frame per block, some with skippable frames between them.
//!
//! A frame declares the window that its decoder must keep in memory. A streaming decoder allocates all of it, so
//! it is used only for windows up to [`WINDOW_LOG_MAX`]. The RFC recommends this size for all decoders, and levels
//! up to 19 do not exceed it. Frames with larger windows, from the highest levels of a few clients, are
//! decompressed at once into a buffer that grows with the content: the output is also the window.

use zstd::stream::raw::{self, InBuffer, Operation, OutBuffer};
use zstd::zstd_safe;

use super::blocks::{BlockDecoder, Blocks};
use super::{CompressedFault, Stop};

/// The default level of zstd.
pub(super) const LEVEL: i32 = 3;

/// Logarithm of the largest window that is allocated in advance: 8 MiB.
const WINDOW_LOG_MAX: u32 = 23;

/// Initial size of the buffer for a whole frame; it grows fourfold.
const BUFFER_BYTES_MIN: usize = 64 * 1024;

const MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
/// The magic number of a skippable frame, except for the four lowest bits of its first byte.
const SKIPPABLE_MAGIC: [u8; 4] = [0x50, 0x2a, 0x4d, 0x18];
/// Flag in the frame header descriptor: there is no window descriptor, the content size is the window size.
const SINGLE_SEGMENT: u8 = 1 << 5;

pub(super) fn compress(input: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    out.resize(start + zstd_safe::compress_bound(input.len()), 0);
    let written = zstd_safe::compress(&mut out[start..], input, LEVEL)
        .expect("the buffer has space for the worst case");
    out.truncate(start + written);
}

/// Whether the frame's window is larger than the limit for streaming.
pub(super) fn has_large_window(input: &[u8]) -> bool {
    let Some([descriptor, window, ..]) = input.strip_prefix(&MAGIC) else {
        return false;
    };
    if descriptor & SINGLE_SEGMENT != 0 {
        // The declared content size is the window size, and is not verified yet.
        let size = zstd_safe::get_frame_content_size(input).ok().flatten();
        return size.is_some_and(|size| size > 1 << WINDOW_LOG_MAX);
    }
    // Five bits of exponent, three of mantissa.
    let log = 10 + u32::from(window >> 3);
    let eighths = u32::from(window & 0b111);
    log > WINDOW_LOG_MAX || (log == WINDOW_LOG_MAX && eighths > 0)
}

/// Decompresses consecutive frames.
pub(super) struct Decoder<'a> {
    /// The unread input.
    rest: &'a [u8],
    frame: Frame<'a>,
}

enum Frame<'a> {
    /// Nothing has been read.
    First,
    /// The previous frame has ended. Its decoder is reused.
    Next(Option<raw::Decoder<'static>>),
    /// A frame that is decompressed while it is read.
    Streamed(raw::Decoder<'static>),
    Whole(Blocks<WholeFrame<'a>>),
}

impl<'a> Decoder<'a> {
    pub(super) fn new(input: &'a [u8]) -> Self {
        Self {
            rest: input,
            frame: Frame::First,
        }
    }

    /// Reads some bytes, or 0 at the end. The rest of the stream may have at most `left` bytes.
    pub(super) fn read(&mut self, out: &mut [u8], left: u64) -> Result<usize, Stop> {
        loop {
            let (read, ended) = match &mut self.frame {
                Frame::First | Frame::Next(_) => {
                    if !self.begin()? {
                        return Ok(0);
                    }
                    continue;
                }
                Frame::Streamed(decoder) => stream(decoder, &mut self.rest, out)?,
                Frame::Whole(blocks) => {
                    let read = blocks.read(out, left)?;
                    (read, read == 0)
                }
            };
            if ended {
                let frame = std::mem::replace(&mut self.frame, Frame::Next(None));
                if let Frame::Streamed(decoder) = frame {
                    self.frame = Frame::Next(Some(decoder));
                }
            }
            if read > 0 {
                return Ok(read);
            }
        }
    }

    /// Starts the next frame; returns false at the end of the input.
    fn begin(&mut self) -> Result<bool, Stop> {
        while is_skippable(self.rest) {
            self.split_frame()?;
        }
        let is_first = matches!(self.frame, Frame::First);
        if self.rest.is_empty() && !is_first {
            return Ok(false);
        }
        if !self.rest.starts_with(&MAGIC) {
            return Err(if is_first {
                Stop::DAMAGED
            } else {
                Stop::Fault(CompressedFault::BytesAfterEnd)
            });
        }
        self.frame = if has_large_window(self.rest) {
            let frame = Some(self.split_frame()?);
            Frame::Whole(Blocks::new(WholeFrame { frame }))
        } else {
            let used = match &mut self.frame {
                Frame::Next(decoder) => decoder.take(),
                _ => None,
            };
            Frame::Streamed(match used {
                Some(mut decoder) => {
                    decoder.reinit().map_err(|_| Stop::DAMAGED)?;
                    decoder
                }
                None => streaming()?,
            })
        };
        Ok(true)
    }

    /// Removes the next frame of any kind from the input.
    fn split_frame(&mut self) -> Result<&'a [u8], Stop> {
        let length = zstd_safe::find_frame_compressed_size(self.rest);
        let length = length.map_err(|_| Stop::DAMAGED)?;
        let (frame, rest) = self.rest.split_at_checked(length).ok_or(Stop::DAMAGED)?;
        self.rest = rest;
        Ok(frame)
    }
}

fn is_skippable(input: &[u8]) -> bool {
    let magic = |[first, rest @ ..]: [u8; 4]| [first & 0xf0, rest[0], rest[1], rest[2]];
    input.first_chunk().copied().map(magic) == Some(SKIPPABLE_MAGIC)
}

fn streaming() -> Result<raw::Decoder<'static>, Stop> {
    let mut decoder = raw::Decoder::new().map_err(|_| Stop::DAMAGED)?;
    decoder
        .set_parameter(zstd_safe::DParameter::WindowLogMax(WINDOW_LOG_MAX))
        .map_err(|_| Stop::DAMAGED)?;
    Ok(decoder)
}

/// Reads some bytes of a frame, and returns whether it has ended.
fn stream(
    decoder: &mut raw::Decoder<'_>,
    input: &mut &[u8],
    out: &mut [u8],
) -> Result<(usize, bool), Stop> {
    let mut source = InBuffer::around(input);
    let mut target = OutBuffer::around(out);
    let hint = decoder.run(&mut source, &mut target);
    let hint = hint.map_err(|_| Stop::DAMAGED)?;
    let consumed = source.pos();
    let read = target.pos();
    *input = &input[consumed..];
    if consumed == 0 && read == 0 && hint > 0 {
        // The decoder needs more input, but there is none.
        return Err(Stop::DAMAGED);
    }
    Ok((read, hint == 0))
}

/// Decompresses a whole frame at once, as a single block.
struct WholeFrame<'a> {
    /// The frame, until it has been read.
    frame: Option<&'a [u8]>,
}

impl BlockDecoder for WholeFrame<'_> {
    fn next_block(&mut self, left: u64, out: &mut Vec<u8>) -> Result<bool, Stop> {
        let Some(frame) = self.frame.take() else {
            return Ok(false);
        };
        let room_max = usize::try_from(left).unwrap_or(usize::MAX);
        let mut room = BUFFER_BYTES_MIN.min(room_max);
        loop {
            out.resize(room, 0);
            match zstd_safe::decompress(&mut out[..], frame) {
                Ok(written) => {
                    out.truncate(written);
                    return Ok(true);
                }
                Err(code) if !is_out_of_room(code) => return Err(Stop::DAMAGED),
                Err(_) if room == room_max => return Err(Stop::TooLarge),
                Err(_) => room = room.saturating_mul(4).min(room_max),
            }
        }
    }
}

/// zstd returns the negated number of an error. That of `dstSize_tooSmall` is a part of its stable interface.
fn is_out_of_room(code: zstd_safe::ErrorCode) -> bool {
    const DESTINATION_TOO_SMALL: usize = 70;
    code.wrapping_neg() == DESTINATION_TOO_SMALL
}
