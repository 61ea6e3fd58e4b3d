//! Reads records from a file or standard input.
//!
//! A separate thread reads, since standard input may block indefinitely. It decompresses (`compressed`), converts to
//! UTF-8 (`transcoder`) and splits the text into records (`framer`). A bounded channel passes them on, so a slow broker
//! slows down the reader (backpressure). Lines and JSON documents are slices of the read buffer and are not copied before
//! they are added to a batch.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, IsTerminal as _, Read};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use rustix::fs::FileType;
use tokio::sync::mpsc;

pub use super::chunk::Chunk;
use super::chunk::Chunks;
use super::compressed::{self, Binary, Codec};
use super::csv::CsvOptions;
use super::framer::Framer;
use super::guess::Expected;
use super::splitter::Line;
use super::transcoder::Transcoder;
use super::warnings::Warnings;
use crate::encoding::Encoding;
use crate::failure::Failure;

/// Maximum size of one read.
const READ_BYTES: usize = 256 * 1024;
/// Number of chunks that can be queued for the sender.
const AHEAD: usize = 4;

/// How the bytes of the input are interpreted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Text {
    /// Text: a byte-order mark determines the encoding, and lines may end in `\r\n`.
    Marked,
    /// Text in this encoding, unless it has a byte-order mark.
    In(Encoding),
    /// Bytes that are sent unchanged.
    Raw,
}

/// What a record is in the text.
#[derive(Debug, Clone)]
pub enum Syntax {
    /// The text up to the delimiter.
    Delimited,
    /// A line, but the user has not said so: content that suggests another format gets a warning.
    Unspecified(Expected),
    /// A JSON document, or an element of an array.
    Json,
    Csv(CsvOptions),
}

/// How the input is split into records.
#[derive(Debug, Clone)]
pub struct InputOptions {
    /// The record delimiter. Empty: the whole input is one record.
    pub delimiter: Vec<u8>,
    pub text: Text,
    pub syntax: Syntax,
    /// Decompress even if the records may be binary.
    pub decompress: bool,
    pub warnings: Warnings,
}

impl InputOptions {
    /// Whether the input must be text. Messages then advise no flag for binary data, which `topic import` lacks.
    pub fn is_structured(&self) -> bool {
        matches!(self.syntax, Syntax::Json | Syntax::Csv(_))
    }

    /// Whether any bytes survive the splitting, so that compressed data may be meant as records.
    fn allows_binary(&self) -> bool {
        !self.is_structured() && (self.text == Text::Raw || self.delimiter != b"\n")
    }
}

/// Where the input comes from.
#[derive(Debug, Clone)]
pub struct Origin {
    /// For messages.
    pub name: String,
    /// A regular file: reading ahead delays no record.
    pub is_file: bool,
}

/// The source of the records.
#[derive(Debug)]
pub struct Input {
    chunks: mpsc::Receiver<Result<Chunk, Failure>>,
    length: Option<u64>,
    is_terminal: bool,
    is_compressed: bool,
}

impl Input {
    /// Opens `file`, or standard input, and starts to read.
    pub fn open(file: Option<&Path>, options: InputOptions) -> Result<Self, Failure> {
        let Some(path) = file.filter(|path| *path != Path::new("-")) else {
            let stat = rustix::fs::fstat(io::stdin());
            let origin = Origin {
                name: String::from("standard input"),
                is_file: stat.is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_file()),
            };
            return Ok(Self {
                is_terminal: io::stdin().is_terminal(),
                ..Self::read(io::stdin(), origin, options)
            });
        };
        let cannot = |error: io::Error| {
            let failure = Failure::failed(format_args!("cannot read {}: {error}", path.display()));
            match error.kind() {
                io::ErrorKind::NotFound if !options.is_structured() => failure.hint(format_args!(
                    "give a readable file, or nothing for standard input; `--value {}` writes this text",
                    path.display()
                )),
                _ => failure.hint("give a readable file, or nothing for standard input"),
            }
        };
        let file = File::open(path).map_err(cannot)?;
        let metadata = file.metadata().map_err(cannot)?;
        if metadata.is_dir() {
            return Err(cannot(io::ErrorKind::IsADirectory.into()));
        }
        let mut head = [0; compressed::HEAD_BYTES];
        // A pipe has no positions, and the thread reports other errors.
        let count = file.read_at(&mut head, 0).unwrap_or(0);
        let origin = Origin {
            name: path.display().to_string(),
            is_file: metadata.is_file(),
        };
        Ok(Self {
            length: metadata.is_file().then_some(metadata.len()),
            is_compressed: matches!(Binary::of(&head[..count]), Some(Binary::Compressed(_))),
            ..Self::read(file, origin, options)
        })
    }

    /// The input that `--value` gives: one record, unless it is JSON or CSV.
    pub fn value(text: String, options: InputOptions) -> Self {
        if options.is_structured() {
            let origin = Origin {
                name: String::from("--value"),
                is_file: true,
            };
            return Self::read(io::Cursor::new(text), origin, options);
        }
        let (send, chunks) = mpsc::channel(1);
        let chunk = Chunk {
            first: 1,
            position: text.len() as u64,
            lines: vec![Line::Record(text.into())],
            form: None,
        };
        // The channel has space for it.
        let _ = send.try_send(Ok(chunk));
        Self::of(chunks)
    }

    pub fn empty() -> Self {
        Self::of(mpsc::channel(1).1)
    }

    /// Starts to read `source`.
    pub fn read(source: impl Read + Send + 'static, origin: Origin, options: InputOptions) -> Self {
        let (send, chunks) = mpsc::channel(AHEAD);
        std::thread::spawn(move || {
            if let Err(failure) = read_all(source, &origin, &options, &send) {
                // Fails only if the records are no longer wanted.
                let _ = send.blocking_send(Err(failure));
            }
        });
        Self::of(chunks)
    }

    #[cfg(feature = "test-util")]
    pub fn blocking_next(&mut self) -> Option<Result<Chunk, Failure>> {
        self.chunks.blocking_recv()
    }

    fn of(chunks: mpsc::Receiver<Result<Chunk, Failure>>) -> Self {
        Self {
            chunks,
            length: None,
            is_terminal: false,
            is_compressed: false,
        }
    }

    /// Size in bytes of a named, regular file. Only such an input can be read again.
    pub fn length(&self) -> Option<u64> {
        self.length
    }

    /// Whether the records are typed on a terminal.
    pub fn is_terminal(&self) -> bool {
        self.is_terminal
    }

    /// Whether it is a named file that is compressed.
    pub fn is_compressed(&self) -> bool {
        self.is_compressed
    }

    /// Returns the next records; `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Chunk>, Failure> {
        self.chunks.recv().await.transpose()
    }

    /// Returns the chunks that were already read. Reading continues meanwhile; the iterator ends after the capacity of
    /// the channel.
    pub fn already_read(&mut self) -> impl Iterator<Item = Result<Chunk, Failure>> {
        (0..AHEAD).map_while(|_| self.chunks.try_recv().ok())
    }
}

/// Counts the bytes that are read from a source.
struct Counted<'a, R>(R, &'a Cell<u64>);

impl<R: Read> Read for Counted<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1.set(self.1.get() + count as u64);
        Ok(count)
    }
}

/// Sends all records of `source`. After an error, an incomplete last record is not sent.
fn read_all(
    source: impl Read,
    origin: &Origin,
    options: &InputOptions,
    send: &mpsc::Sender<Result<Chunk, Failure>>,
) -> Result<(), Failure> {
    let position = Cell::new(0);
    let (codec, mut source) = unpack(Counted(source, &position), &origin.name, options)?;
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
        let is_wanted = complete.all(|chunk| send.blocking_send(Ok(chunk)).is_ok());
        if is_last || !is_wanted || result.is_err() {
            return result;
        }
    }
}

/// Returns the content of `source`, and the codec with which it is decompressed.
fn unpack<'a>(
    source: impl Read + 'a,
    name: &str,
    options: &InputOptions,
) -> Result<(Option<Codec>, Box<dyn Read + 'a>), Failure> {
    let peeked = compressed::peek(source, READ_BYTES);
    let (binary, source) = peeked.map_err(|error| unreadable(name, None, &error))?;
    let is_decompressed = options.decompress || !options.allows_binary();
    let (codec, binary, source): (_, _, Box<dyn Read>) = match binary {
        Some(Binary::Compressed(codec)) if is_decompressed => {
            let content = codec.decoder(source);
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
    let failure = Failure::failed(format_args!("{name} is {what}, which cannot be read"));
    let failure = match (codec, binary) {
        (Some(codec), Some(Binary::Unsupported { .. })) => failure.hint(format_args!(
            "decompress it (`{} -dc`), then {advice}",
            codec.name()
        )),
        _ => failure.hint(advice),
    };
    Err(match options.is_structured() {
        true => failure,
        false => failure.also("--input whole writes it as one record"),
    })
}

fn unreadable(name: &str, codec: Option<Codec>, error: &io::Error) -> Failure {
    let Some(codec) = codec.filter(|_| error.raw_os_error().is_none()) else {
        return Failure::failed(format_args!("cannot read {name}: {error}"));
    };
    let codec = codec.name();
    let what = match error.kind() {
        io::ErrorKind::UnexpectedEof => format!("{name} is truncated: its {codec} data ends early"),
        // A checksum follows the data that it covers.
        _ => {
            format!("{name} has corrupt {codec} data ({error}), so earlier lines may be wrong too")
        }
    };
    Failure::failed(what).hint("get an intact copy of the file")
}
