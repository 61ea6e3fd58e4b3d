//! Reads records from a file or standard input.
//!
//! A separate thread reads, since standard input may block indefinitely. A bounded channel passes the records on, so a
//! slow broker slows down the reader (backpressure).

use std::fs::File;
use std::io::{self, IsTerminal as _, Read};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use laminarmq_input::chunk::Chunk;
use laminarmq_input::compressed;
use laminarmq_input::encoding::HEAD_BYTES;
use laminarmq_input::options::{InputOptions, Origin};
use laminarmq_input::splitter::Line;
use laminarmq_input::stream::read_all;
use laminarmq_input::warnings::Warnings;
use laminarmq_query::quoting::shell_word;
use rustix::fs::{FileType, SeekFrom};
use tokio::sync::mpsc;

use crate::failure::Failure;
use crate::output;

/// Number of chunks that can be queued for the sender.
const AHEAD: usize = 4;

/// Warnings about the input that are written to stderr.
pub fn printed_warnings() -> Warnings {
    Warnings::printed_by(|text| output::warn(output::Harmless::Format, text))
}

/// The source of the records.
#[derive(Debug)]
pub struct Input {
    chunks: mpsc::Receiver<Result<Chunk, Failure>>,
    length: Option<u64>,
    is_terminal: bool,
    is_compressed: bool,
    /// The position at which standard input began, if it is a regular file.
    stdin_start: Option<u64>,
}

impl Input {
    /// Opens `file`, or standard input, and starts to read.
    pub fn open(file: Option<&Path>, options: InputOptions) -> Result<Self, Failure> {
        let Some(path) = file.filter(|path| *path != Path::new("-")) else {
            return Ok(Self::standard(options));
        };
        let cannot = |error: io::Error| {
            let failure = Failure::failed(format_args!("cannot read {}: {error}", path.display()));
            match error.kind() {
                io::ErrorKind::NotFound if !options.is_structured() => failure.hint(format_args!(
                    "give a readable file, or nothing for standard input; `--value {}` writes this text",
                    shell_word(path.display())
                )),
                _ => failure.hint("give a readable file, or nothing for standard input"),
            }
        };
        let file = File::open(path).map_err(cannot)?;
        let metadata = file.metadata().map_err(cannot)?;
        if metadata.is_dir() {
            return Err(cannot(io::ErrorKind::IsADirectory.into()));
        }
        let mut head = [0; HEAD_BYTES];
        // A pipe has no positions, and the thread reports other errors.
        let count = file.read_at(&mut head, 0).unwrap_or(0);
        let origin = Origin {
            name: path.display().to_string(),
            is_file: metadata.is_file(),
        };
        Ok(Self {
            length: metadata.is_file().then_some(metadata.len()),
            is_compressed: compressed::is_compressed(&head[..count]),
            ..Self::read(file, origin, options)
        })
    }

    fn standard(options: InputOptions) -> Self {
        let stat = rustix::fs::fstat(io::stdin()).ok();
        let file = stat.filter(|stat| FileType::from_raw_mode(stat.st_mode).is_file());
        // Another program may have read the first lines.
        let start = file.and_then(|_| rustix::fs::tell(io::stdin()).ok());
        let mut head = [0; HEAD_BYTES];
        let count = start.and_then(|start| rustix::io::pread(io::stdin(), &mut head, start).ok());
        let origin = Origin {
            name: String::from("standard input"),
            is_file: file.is_some(),
        };
        Self {
            is_terminal: io::stdin().is_terminal(),
            is_compressed: compressed::is_compressed(&head[..count.unwrap_or(0)]),
            stdin_start: start,
            ..Self::read(io::stdin(), origin, options)
        }
    }

    /// Whether it is a regular file, which can be opened again after [`Self::rewind`].
    pub fn is_repeatable(&self) -> bool {
        self.length.is_some() || self.stdin_start.is_some()
    }

    /// Returns standard input to where it began. All records must have been read.
    pub fn rewind(self) -> Result<(), Failure> {
        if let Some(start) = self.stdin_start {
            rustix::fs::seek(io::stdin(), SeekFrom::Start(start)).map_err(|error| {
                Failure::failed(format_args!("cannot read standard input again: {error}"))
                    .hint("name the file as an argument")
            })?;
        }
        Ok(())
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
            separator: None,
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
            let pass_on = |chunk| send.blocking_send(Ok(chunk)).is_ok();
            if let Err(error) = read_all(source, &origin, &options, pass_on) {
                // Fails only if the records are no longer wanted.
                let _ = send.blocking_send(Err(error.into()));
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
            stdin_start: None,
        }
    }

    /// Size in bytes of a named, regular file.
    pub fn length(&self) -> Option<u64> {
        self.length
    }

    /// Whether the records are typed on a terminal.
    pub fn is_terminal(&self) -> bool {
        self.is_terminal
    }

    /// Whether it is a regular file that is compressed.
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
