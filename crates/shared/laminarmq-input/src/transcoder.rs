//! Converts an input that arrives in pieces to UTF-8. Input in UTF-8 is passed on unchanged, valid or not.

use encoding_rs::{Decoder, DecoderResult, UTF_8};

use crate::encoding::Encoding;
use crate::error::ReadError;

pub(super) struct Transcoder<'a> {
    name: &'a str,
    decoder: Decoder,
    /// Length of the byte-order mark; 0 after a jump.
    mark: usize,
    /// The next bytes are the first, and start with the whole mark.
    is_at_start: bool,
    /// Number of the line that is being decoded.
    line: usize,
}

impl<'a> Transcoder<'a> {
    pub(super) fn new(name: &'a str, encoding: Encoding, mark: usize) -> Self {
        Self {
            name,
            decoder: encoding.new_decoder_without_bom_handling(),
            mark,
            is_at_start: true,
            line: 1,
        }
    }

    pub(super) fn encoding(&self) -> Encoding {
        self.decoder.encoding()
    }

    /// Drops an incomplete character, and continues in the line with this number.
    pub(super) fn jump(&mut self, number: u32) {
        *self = Self::new(self.name, self.encoding(), 0);
        self.line = number as usize;
    }

    /// Number of the bytes of `source` that became the first `length` bytes of text. `source` is all that was pushed
    /// since the start or the jump.
    pub(super) fn source_length(&self, source: &[u8], length: usize) -> usize {
        if self.encoding() == UTF_8 {
            return self.mark + length;
        }
        let mut again = Self::new(self.name, self.encoding(), 0);
        let mut at = self.mark;
        let mut decoded = 0;
        while decoded < length && at < source.len() {
            // A byte becomes at most three, so only steps of one byte reach the length.
            let end = source.len().min(at + ((length - decoded) / 8).max(1));
            decoded += again.decode(&source[at..end], false).0.len();
            at = end;
        }
        at
    }

    /// Passes the text of `bytes` to `next`, up to the first error. `is_last`: the input ends with them.
    pub(super) fn push(
        &mut self,
        mut bytes: &[u8],
        is_last: bool,
        next: impl FnOnce(&[u8]) -> Result<(), ReadError>,
    ) -> Result<(), ReadError> {
        if std::mem::take(&mut self.is_at_start) {
            bytes = bytes.get(self.mark..).unwrap_or_default();
        }
        if self.encoding() == UTF_8 {
            return next(bytes);
        }
        let (text, result) = self.decode(bytes, is_last);
        self.line += text.matches('\n').count();
        next(text.as_bytes())?;
        if result == DecoderResult::InputEmpty {
            return Ok(());
        }
        let Self { line, name, .. } = *self;
        let encoding = self.encoding().name();
        let what = format_args!("line {line} of {name} is not valid {encoding}");
        Err(ReadError::new(what).hint("fix the file, or name its encoding with --encoding"))
    }

    fn decode(&mut self, bytes: &[u8], is_last: bool) -> (String, DecoderResult) {
        let decoder = &mut self.decoder;
        let needed = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
        let mut text =
            String::with_capacity(needed.expect("a small multiple of a length in memory"));
        let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, is_last);
        (text, result)
    }
}
