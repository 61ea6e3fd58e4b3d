//! Converts the input to UTF-8. Input without a byte-order mark or a named encoding is passed on unchanged, valid UTF-8
//! or not.

use encoding_rs::UTF_8;

use super::options::{InputOptions, Text};
use crate::encoding::{Decoder, Encoding, Start, detect};
use crate::error::ReadError;

pub(super) struct Transcoder<'a> {
    name: &'a str,
    options: &'a InputOptions,
    stage: Stage,
    /// Length of the byte-order mark; 0 after a jump.
    mark: usize,
}

enum Stage {
    /// Too few bytes to detect the encoding.
    Start(Vec<u8>),
    Unchanged,
    Decoded {
        decoder: Decoder,
        /// Number of the line that is being decoded.
        line: usize,
    },
}

impl<'a> Transcoder<'a> {
    pub(super) fn new(name: &'a str, options: &'a InputOptions) -> Self {
        let stage = match options.text {
            Text::Raw => Stage::Unchanged,
            Text::Marked | Text::In(_) => Stage::Start(Vec::new()),
        };
        Self {
            name,
            options,
            stage,
            mark: 0,
        }
    }

    pub(super) fn encoding(&self) -> Encoding {
        match &self.stage {
            Stage::Decoded { decoder, .. } => decoder.encoding(),
            Stage::Start(_) | Stage::Unchanged => UTF_8,
        }
    }

    /// Drops an incomplete character, and continues in the line with this number.
    pub(super) fn jump(&mut self, number: u32) {
        self.mark = 0;
        if let Stage::Decoded { decoder, line } = &mut self.stage {
            (*decoder, *line) = (Decoder::new(decoder.encoding()), number as usize);
        }
    }

    /// Number of the bytes of `source` that became the first `length` bytes of text. `source` is all that was pushed
    /// since the start or the jump.
    pub(super) fn source_length(&self, source: &[u8], length: usize) -> usize {
        if self.encoding() == UTF_8 {
            return self.mark + length;
        }
        let mut decoder = Decoder::new(self.encoding());
        let mut at = self.mark;
        let mut text = String::new();
        while text.len() < length && at < source.len() {
            // A byte becomes at most three, so only steps of one byte reach the length.
            let end = source.len().min(at + ((length - text.len()) / 8).max(1));
            // These bytes were decoded without an error before.
            let _ = decoder.decode(&source[at..end], false, &mut text);
            at = end;
        }
        at
    }

    /// Passes the text of `bytes` to `next`, up to the first error. `is_last`: the input ends with them.
    pub(super) fn push(
        &mut self,
        bytes: &[u8],
        is_last: bool,
        next: impl FnOnce(&[u8]) -> Result<(), ReadError>,
    ) -> Result<(), ReadError> {
        match &mut self.stage {
            Stage::Unchanged => next(bytes),
            Stage::Decoded { decoder, line } => {
                let mut text = String::new();
                let decoded = decoder.decode(bytes, is_last, &mut text);
                *line += text.bytes().filter(|byte| *byte == b'\n').count();
                next(text.as_bytes())?;
                let name = self.name;
                let encoding = decoder.encoding().name();
                decoded.map_err(|_| {
                    ReadError::new(format_args!(
                        "line {line} of {name} is not valid {encoding}"
                    ))
                    .hint("fix the file, or name its encoding with --encoding")
                })
            }
            Stage::Start(start) => {
                start.extend_from_slice(bytes);
                let detected = detect(start, is_last);
                if detected == Start::Short {
                    return Ok(());
                }
                let start = std::mem::take(start);
                let (encoding, mark) = self.choose(detected)?;
                self.mark = mark;
                self.stage = if encoding == UTF_8 {
                    Stage::Unchanged
                } else {
                    Stage::Decoded {
                        decoder: Decoder::new(encoding),
                        line: 1,
                    }
                };
                self.push(&start[mark..], is_last, next)
            }
        }
    }

    /// The encoding, and the length of its byte-order mark.
    fn choose(&self, detected: Start) -> Result<(Encoding, usize), ReadError> {
        let name = self.name;
        let options = self.options;
        match (detected, options.text) {
            (Start::Marked { encoding, mark }, _) => Ok((encoding, mark)),
            (_, Text::In(named)) => Ok((named, 0)),
            (Start::Utf32, _) => {
                let failure = ReadError::new(format_args!("{name} is UTF-32"))
                    .hint("convert it (`iconv -f UTF-32 -t UTF-8`)");
                Err(if options.is_structured() {
                    failure
                } else {
                    failure.also("--raw writes its bytes as they are")
                })
            }
            // UTF-16 contains zeros, and so does an input with zeros as delimiters.
            (Start::Likely(_), _) if options.delimiter.contains(&0) => Ok((UTF_8, 0)),
            // JSON and CSV are always text, so the guess is safe.
            (Start::Likely(encoding), _) if options.is_structured() => Ok((encoding, 0)),
            (Start::Likely(encoding), _) => {
                let encoding = encoding.name().to_ascii_lowercase();
                let what = format_args!("{name} looks like {encoding} without a byte-order mark");
                Err(ReadError::new(what).hint(format_args!(
                    "--encoding {encoding} reads it as such, --raw writes its bytes as they are"
                )))
            }
            (Start::Unmarked | Start::Short, _) => Ok((UTF_8, 0)),
        }
    }
}
