//! Reads all records of a stream of bytes. It is decompressed (`compressed`), converted to UTF-8 (`transcoder`) and split
//! into records (`framer`). Lines and JSON documents are slices of the read buffer and are not copied.

use std::cell::Cell;
use std::io::{self, Read};

use super::chunk::{Chunk, Chunks};
use super::compressed::{self, Codec};
use super::encoding::{self, Encoding, HEAD_BYTES, NotText};
use super::error::ReadError;
use super::framer::Framer;
use super::options::{InputOptions, Origin, Text};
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
    let Unpacked {
        codec,
        mut transcoder,
        mut source,
    } = unpack(counted, &origin.name, options, WINDOW_LOG_MAX)?;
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

/// An input after decompression.
pub(super) struct Unpacked<'a, 'b> {
    pub(super) codec: Option<Codec>,
    pub(super) transcoder: Transcoder<'a>,
    /// Its first read returns all of a byte-order mark.
    pub(super) source: Box<dyn Read + 'b>,
}

/// Decompresses `source` if the options allow that, and rejects it if it must be text and is not.
pub(super) fn unpack<'a, 'b>(
    source: impl Read + 'b,
    name: &'a str,
    options: &InputOptions,
    window_log_max: u32,
) -> Result<Unpacked<'a, 'b>, ReadError> {
    let peeked = peek(source, &options.delimiter);
    let (mut head, mut source) = peeked.map_err(|error| unreadable(name, None, &error))?;
    let found = Codec::of(&head);
    let codec = found.filter(|_| options.decompress || !options.allows_binary());
    if let Some(codec) = codec {
        let content = codec.decoder(source, window_log_max);
        let peeked = content.and_then(|content| peek(content, &options.delimiter));
        (head, source) = peeked.map_err(|error| unreadable(name, Some(codec), &error))?;
    } else if let Some(found) = found
        && !options.delimiter.is_empty()
    {
        options.warnings.once(
            "compressed",
            format_args!(
                "{name} is compressed with {}, and is split into records as it is: \
             --decompress splits its content",
                found.name()
            ),
        );
        // Compressed bytes are no text.
        head.clear();
    }
    if !options.allows_binary() {
        reject_binary(&head, name, codec, options)?;
    }
    let (encoding, mark) = match options.text {
        Text::Raw => (encoding_rs::UTF_8, 0),
        Text::Marked => encoding_of(&head, None, name, options)?,
        Text::In(given) => encoding_of(&head, Some(given), name, options)?,
    };
    Ok(Unpacked {
        codec,
        transcoder: Transcoder::new(name, encoding, mark),
        source,
    })
}

/// Returns the first bytes of `source`, and a reader of all its bytes. A short record in a pipe is not delayed.
fn peek<'a>(
    mut source: impl Read + 'a,
    delimiter: &[u8],
) -> io::Result<(Vec<u8>, Box<dyn Read + 'a>)> {
    /// The length of a byte-order mark, and of the signature of a codec.
    const BYTES_MIN: usize = 4;
    let mut head = vec![0; READ_BYTES];
    let mut length = 0;
    let is_at_end = loop {
        match source.read(&mut head[length..]) {
            Ok(0) => break true,
            Ok(count) => length += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        }
        if length >= BYTES_MIN
            || delimiter
                .last()
                .is_some_and(|end| head[..length].contains(end))
        {
            break false;
        }
    };
    head.truncate(length);
    // After Ctrl-D, another read of a terminal would wait again.
    let rest = source.take(if is_at_end { 0 } else { u64::MAX });
    let start = head[..length.min(HEAD_BYTES)].to_vec();
    Ok((start, Box::new(io::Cursor::new(head).chain(rest))))
}

fn reject_binary(
    head: &[u8],
    name: &str,
    codec: Option<Codec>,
    options: &InputOptions,
) -> Result<(), ReadError> {
    let Some((format, advice)) = compressed::unsupported(head) else {
        return Ok(());
    };
    let outer = codec.map_or(String::new(), |codec| format!(" inside {}", codec.name()));
    let what = format_args!("{name} is a binary file ({format}{outer}), which cannot be read");
    let failure = ReadError::new(what).hint(advice);
    Err(if options.is_structured() {
        failure
    } else {
        failure.also("--input whole writes it as one record")
    })
}

/// The encoding of the text that starts with `head`, and the length of its byte-order mark.
fn encoding_of(
    head: &[u8],
    given: Option<Encoding>,
    name: &str,
    options: &InputOptions,
) -> Result<(Encoding, usize), ReadError> {
    let why = match encoding::check_head(head, given) {
        Err(NotText::Zeros) if options.has_zero_delimiter || options.allows_binary() => None,
        result => result.err(),
    };
    let Some(why) = why else {
        return Ok(encoding::select(head, given));
    };
    let failure = ReadError::new(format_args!("{name} {why}")).hint(
        "UTF-16 needs --encoding utf-16le or --encoding utf-16be, and `iconv` converts UTF-32",
    );
    Err(if options.is_structured() {
        failure
    } else {
        failure.also("--raw writes its bytes as they are")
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
