//! Splits a stream of bytes into records at a delimiter, with bounded memory.

use std::io::BufRead as _;

use bytes::{Bytes, BytesMut};

/// Limit of a record. A longer one is skipped, so that it does not exhaust the memory.
pub const RECORD_BYTES_MAX: usize = 64 << 20;

/// A record, or the marker of one that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Line {
    Record(Bytes),
    /// Larger than [`RECORD_BYTES_MAX`]; its bytes were dropped.
    TooLong,
    /// A CSV row that is not a record, with the reason.
    Invalid(Box<str>),
}

/// Splits a stream at a delimiter.
#[derive(Debug)]
pub(super) struct Splitter {
    /// Empty: the whole stream is one record.
    delimiter: Vec<u8>,
    /// A `\r` before the delimiter is part of the delimiter.
    carriage_returns: bool,
    /// Bytes of the incomplete record.
    rest: BytesMut,
    /// Length of the prefix of `rest` that contains no start of a delimiter.
    searched: usize,
    /// The current record is too long: its bytes are dropped up to the delimiter.
    skipping: bool,
}

impl Splitter {
    pub(super) fn new(delimiter: Vec<u8>, carriage_returns: bool) -> Self {
        Self {
            delimiter,
            carriage_returns,
            rest: BytesMut::new(),
            searched: 0,
            skipping: false,
        }
    }

    /// Whether a `\r` before the delimiter is part of the delimiter.
    pub(super) fn takes_carriage_returns(&self) -> bool {
        self.carriage_returns
    }

    /// Returns the records that `bytes` completes.
    pub(super) fn push(&mut self, bytes: &[u8]) -> Vec<Line> {
        self.rest.extend_from_slice(bytes);
        let width = self.delimiter.len();
        let mut ends = Vec::new();
        let mut at = self.searched;
        while let Some(found) = find(&self.rest[at..], &self.delimiter) {
            ends.push(at + found);
            at += found + width;
        }
        let consumed = ends.last().map_or(0, |end| end + width);
        let whole = self.rest.split_to(consumed).freeze();
        let mut start = 0;
        let mut lines = Vec::with_capacity(ends.len());
        for end in ends {
            let line = whole.slice(start..end);
            start = end + width;
            lines.push(self.line(line));
        }
        // The last bytes may contain the start of a delimiter.
        let begun = self.rest.len().min(width.saturating_sub(1));
        self.searched = self.rest.len() - begun;
        if self.skipping || self.rest.len() > RECORD_BYTES_MAX {
            let _ = self.rest.split_to(self.searched);
            self.searched = 0;
            self.skipping = true;
        }
        lines
    }

    /// Length of the incomplete record.
    pub(super) fn pending(&self) -> usize {
        self.rest.len()
    }

    /// Drops the incomplete record.
    pub(super) fn clear(&mut self) {
        self.rest.clear();
        (self.searched, self.skipping) = (0, false);
    }

    /// The bytes after the last delimiter.
    pub(super) fn finish(&mut self) -> Option<Line> {
        let last = std::mem::take(&mut self.rest).freeze();
        (self.skipping || !last.is_empty()).then(|| self.line(last))
    }

    fn line(&mut self, line: Bytes) -> Line {
        if std::mem::take(&mut self.skipping) {
            return Line::TooLong;
        }
        match line.strip_suffix(b"\r") {
            Some(without) if self.carriage_returns => Line::Record(line.slice(..without.len())),
            _ => Line::Record(line),
        }
    }
}

fn find(bytes: &[u8], delimiter: &[u8]) -> Option<usize> {
    match delimiter {
        [] => None,
        // The common case. Unlike `position`, `skip_until` compares several bytes at once.
        [byte] => {
            let mut rest = bytes;
            let last = rest.skip_until(*byte).ok()?.checked_sub(1)?;
            (bytes[last] == *byte).then_some(last)
        }
        _ => bytes.windows(delimiter.len()).position(|w| w == delimiter),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Splits `text`, passed in chunks of every size.
    fn split_with(text: &str, delimiter: &str, carriage_returns: bool) -> Vec<String> {
        let mut results = (1..=text.len().max(1)).map(|size| {
            let mut splitter = Splitter::new(delimiter.as_bytes().to_vec(), carriage_returns);
            let mut lines = Vec::new();
            for piece in text.as_bytes().chunks(size) {
                lines.extend(splitter.push(piece));
            }
            lines.extend(splitter.finish());
            lines
                .iter()
                .map(|line| match line {
                    Line::Record(line) => String::from_utf8_lossy(line).into_owned(),
                    other => panic!("{other:?}"),
                })
                .collect::<Vec<_>>()
        });
        let first = results.next().expect("one size at least");
        assert!(results.all(|other| other == first), "{text:?}");
        first
    }

    fn split(text: &str, delimiter: &str) -> Vec<String> {
        split_with(text, delimiter, false)
    }

    #[test]
    fn each_line_is_a_record_and_so_is_a_last_one_without_an_end() {
        assert_eq!(split("a\nbc\n", "\n"), ["a", "bc"]);
        assert_eq!(split("a\nbc", "\n"), ["a", "bc"]);
        assert_eq!(split("\n\na\n", "\n"), ["", "", "a"]);
        assert_eq!(split("", "\n"), Vec::<String>::new());
    }

    #[test]
    fn a_delimiter_may_have_several_bytes() {
        assert_eq!(split("a--b-c--", "--"), ["a", "b-c"]);
        assert_eq!(split("a-----b", "--"), ["a", "", "-b"]);
        assert_eq!(split("x\0y\0", "\0"), ["x", "y"]);
    }

    #[test]
    fn without_a_delimiter_all_is_one_record() {
        assert_eq!(split("a\nb\r\n\n", ""), ["a\nb\r\n\n"]);
        assert_eq!(split("", ""), Vec::<String>::new());
    }

    #[test]
    fn windows_line_ends_are_line_ends() {
        let text = "a\r\n\r\nb\nc\rd\r\ne\r";
        assert_eq!(split_with(text, "\n", true), ["a", "", "b", "c\rd", "e"]);
        assert_eq!(split(text, "\n"), ["a\r", "\r", "b", "c\rd\r", "e\r"]);
    }

    #[test]
    fn a_record_that_is_too_long_is_passed_over_in_bounded_memory() {
        let piece = vec![b'x'; 1 << 20];
        for delimiter in ["\n", "--\n"] {
            let mut splitter = Splitter::new(delimiter.as_bytes().to_vec(), true);
            let mut lines = splitter.push(format!("a{delimiter}").as_bytes());
            for _ in 0..130 {
                lines.extend(splitter.push(&piece));
                assert!(splitter.rest.len() <= RECORD_BYTES_MAX + piece.len());
            }
            lines.extend(splitter.push(format!("x{delimiter}b{delimiter}").as_bytes()));
            let record = |text: &'static str| Line::Record(Bytes::from_static(text.as_bytes()));
            assert_eq!(lines, [record("a"), Line::TooLong, record("b")]);
            assert_eq!(splitter.finish(), None);
        }
    }
}
