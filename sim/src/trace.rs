//! The events of a run. Their times are always hashed. Their text is written only on request, because that takes a fifth of the
//! time of a run, and a failed run can be repeated.

use std::fmt;

use crate::clock::Time;

/// A 64-bit hash: sufficient to compare runs and entries, and the same on all machines. Each step is a bijection of the state, so a
/// change of one word always changes the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hash(u64);

impl Hash {
    pub(crate) fn new() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }

    pub(crate) fn add(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks();
        let words = words.iter().map(|word| u64::from_le_bytes(*word));
        for word in words.chain(rest.iter().map(|byte| u64::from(*byte))) {
            self.0 = (self.0 ^ word)
                .wrapping_mul(0x9e37_79b9_7f4a_7c15)
                .rotate_left(29);
        }
    }

    pub(crate) fn of(parts: &[&[u8]]) -> u64 {
        let mut hash = Self::new();
        parts.iter().for_each(|part| hash.add(part));
        hash.0
    }

    pub(crate) fn get(self) -> u64 {
        self.0
    }
}

pub(crate) struct Trace {
    hash: Hash,
    /// `None`: no text is written.
    lines: Option<Vec<String>>,
}

impl Trace {
    pub(crate) fn new(keep_all: bool) -> Self {
        Self {
            hash: Hash::new(),
            lines: keep_all.then(Vec::new),
        }
    }

    pub(crate) fn event(&mut self, time: Time, words: impl fmt::Display) {
        self.hash.add(&time.0.to_le_bytes());
        if let Some(lines) = &mut self.lines {
            lines.push(format!("{:>9} {words}", time.0));
        }
    }

    /// Adds bytes to the hash only.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) {
        self.hash.add(bytes);
    }

    pub(crate) fn hash(&self) -> u64 {
        self.hash.get()
    }

    pub(crate) fn into_lines(self) -> Vec<String> {
        self.lines.unwrap_or_default()
    }
}
