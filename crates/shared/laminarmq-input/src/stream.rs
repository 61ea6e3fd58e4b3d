//! Reads all records of a stream of bytes. It is decompressed (`compressed`), converted to UTF-8 (`transcoder`) and split
//! into records (`framer`). Lines and JSON documents are slices of the read buffer and are not copied.

use std::cell::Cell;
use std::io::{self, Read};

use super::chunk::{Chunk, Chunks};
use super::compressed::{self, Binary, Codec};
use super::error::ReadError;
use super::framer::Framer;
use super::options::{InputOptions, Origin};
use super::transcoder::Transcoder;

/// Maximum size of one read.
pub(super) const READ_BYTES: usize = 256 * 1024;
/// The default of zstd: 128 MiB.
const WINDOW_LOG_MAX: u32 = 27;

/// Counts the bytes that are read from a source.
struct Counted<'a, R>(R, &'a Cell<u64>);

impl<R: Read> Read for Counted<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1.set(self.1.get() + count as u64);
        Ok(count)
    }
}

/// Sends all records of `source`, until `send` returns false. After an error, an incomplete last record is not sent.
pub fn read_all(
    source: impl Read,
    origin: &Origin,
    options: &InputOptions,
    mut send: impl FnMut(Chunk) -> bool,
) -> Result<(), ReadError> {
    let position = Cell::new(0);
    let counted = Counted(source, &position);
    let (codec, mut source) = unpack(counted, &origin.name, options, WINDOW_LOG_MAX)?;
    let mut transcoder = Transcoder::new(&origin.name, options);
    let mut framer = Framer::new(origin, options);
    let mut chunks = Chunks::default();
    let mut buffer = vec![0; READ_BYTES];
    loop {
        let count = match source.read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            read => read.map_err(|error| unreadable(&origin.name, codec, &error))?,
        };
        let is_last = count == 0;
        let split = |text: &[u8]| framer.push(text, &mut chunks);
        let mut result = transcoder.push(&buffer[..count], is_last, split);
        if is_last {
            result = result.and_then(|()| framer.finish(&mut chunks));
        }
        let mut complete = chunks.take(position.get());
        let is_wanted = complete.all(&mut send);
        if is_last || !is_wanted || result.is_err() {
            return result;
        }
    }
}

/// Returns the content of `source`, and the codec with which it is decompressed.
pub(super) fn unpack<'a>(
    source: impl Read + 'a,
    name: &str,
    options: &InputOptions,
    window_log_max: u32,
) -> Result<(Option<Codec>, Box<dyn Read + 'a>), ReadError> {
    let peeked = compressed::peek(source, READ_BYTES);
    let (binary, source) = peeked.map_err(|error| unreadable(name, None, &error))?;
    let is_decompressed = options.decompress || !options.allows_binary();
    let (codec, binary, source): (_, _, Box<dyn Read>) = match binary {
        Some(Binary::Compressed(codec)) if is_decompressed => {
            let content = codec.decoder(source, window_log_max);
            let peeked = content.and_then(|content| compressed::peek(content, READ_BYTES));
            let (inner, content) = peeked.map_err(|error| unreadable(name, Some(codec), &error))?;
            (Some(codec), inner, Box::new(content))
        }
        _ => (None, binary, Box::new(source)),
    };
    let (what, advice) = match binary {
        Some(Binary::Compressed(codec)) if !is_decompressed && !options.delimiter.is_empty() => {
            options.warnings.once(
                "compressed",
                format_args!(
                    "{name} is compressed with {}, and is split into records as it is: \
                 --decompress splits its content",
                    codec.name()
                ),
            );
            return Ok((None, source));
        }
        None => return Ok((codec, source)),
        Some(_) if options.allows_binary() => return Ok((codec, source)),
        Some(Binary::Compressed(_)) => ("compressed twice", "decompress it once"),
        Some(Binary::Unsupported { name, advice }) => (name, advice),
    };
    let failure = ReadError::new(format_args!("{name} is {what}, which cannot be read"));
    let failure = match (codec, binary) {
        (Some(codec), Some(Binary::Unsupported { .. })) => failure.hint(format_args!(
            "decompress it (`{} -dc`), then {advice}",
            codec.name()
        )),
        _ => failure.hint(advice),
    };
    Err(if options.is_structured() {
        failure
    } else {
        failure.also("--input whole writes it as one record")
    })
}

pub(super) fn unreadable(name: &str, codec: Option<Codec>, error: &io::Error) -> ReadError {
    let Some(codec) = codec.filter(|_| error.raw_os_error().is_none()) else {
        return ReadError::new(format_args!("cannot read {name}: {error}"));
    };
    let codec = codec.name();
    let what = match error.kind() {
        io::ErrorKind::UnexpectedEof => format!("{name} is truncated: its {codec} data ends early"),
        // A checksum follows the data that it covers.
        _ => {
            format!("{name} has corrupt {codec} data ({error}), so earlier lines may be wrong too")
        }
    };
    ReadError::new(what).hint("get an intact copy of the file")
}
