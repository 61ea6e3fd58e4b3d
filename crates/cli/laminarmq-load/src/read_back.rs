//! Compares the records that were read back with those that were sent.

use super::values::Mark;

/// The records of a run that were read, and the errors among them.
#[derive(Debug, Clone, Default)]
pub(super) struct ReadBack {
    run: u64,
    /// One bit per record number.
    seen: Vec<u64>,
    pub(super) doubled: u64,
    pub(super) altered: u64,
    /// Records of other programs or runs.
    pub(super) foreign: u64,
}

/// The result of the comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Verdict {
    /// Number of records sent.
    pub(super) sent: u64,
    /// Number of these that were read at least once.
    pub(super) found: u64,
    /// Number of records that were sent again, and so may be stored twice.
    pub(super) resent: u64,
    pub(super) doubled: u64,
    pub(super) altered: u64,
    pub(super) foreign: u64,
}

/// Upper bound of record numbers. No run writes more, so a higher number is corrupt.
const NUMBERS_MAX: u64 = 1 << 34;

impl ReadBack {
    pub(super) fn of(run: u64) -> Self {
        Self {
            run,
            ..Self::default()
        }
    }

    pub(super) fn add(&mut self, value: Option<&[u8]>) {
        let mark = value.and_then(Mark::read);
        let Some((mark, value)) = mark.zip(value).filter(|(mark, _)| mark.run == self.run) else {
            self.foreign += 1;
            return;
        };
        if mark.number >= NUMBERS_MAX || !mark.fits(value) {
            self.altered += 1;
            return;
        }
        let word = mark.number / 64;
        let bit = 1 << (mark.number % 64);
        let word = usize::try_from(word).expect("bounded above");
        if word >= self.seen.len() {
            self.seen.resize(word + 1, 0);
        }
        if self.seen[word] & bit != 0 {
            self.doubled += 1;
        }
        self.seen[word] |= bit;
    }

    /// Merges the records that another consumer read.
    pub(super) fn merge(&mut self, other: &Self) {
        if self.seen.len() < other.seen.len() {
            self.seen.resize(other.seen.len(), 0);
        }
        for (mine, theirs) in self.seen.iter_mut().zip(&other.seen) {
            self.doubled += u64::from((*mine & theirs).count_ones());
            *mine |= theirs;
        }
        self.doubled += other.doubled;
        self.altered += other.altered;
        self.foreign += other.foreign;
    }

    pub(super) fn verdict(&self, sent: u64) -> Verdict {
        Verdict {
            sent,
            resent: 0,
            found: self
                .seen
                .iter()
                .map(|word| u64::from(word.count_ones()))
                .sum(),
            doubled: self.doubled,
            altered: self.altered,
            foreign: self.foreign,
        }
    }
}

impl Verdict {
    pub(super) fn is_good(&self) -> bool {
        self.found == self.sent && self.doubled <= self.resent && self.altered == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(run: u64, number: u64) -> Vec<u8> {
        let mut value = vec![0; 100];
        Mark {
            run,
            number,
            due_ns: 0,
        }
        .fill(&mut value);
        value
    }

    #[test]
    fn each_once_and_unchanged_is_good() {
        let mut read_back = ReadBack::of(1);
        for number in (0..100).rev() {
            read_back.add(Some(&value(1, number)));
        }
        assert!(read_back.verdict(100).is_good());
        assert!(!read_back.verdict(101).is_good());
    }

    #[test]
    fn read_back_counts_every_kind_of_error() {
        let mut read_back = ReadBack::of(1);
        let mut altered = value(1, 2);
        altered[60] ^= 1;
        for value in [
            &value(1, 0),
            &value(1, 0),
            &value(1, 1),
            &altered,
            &value(2, 3),
        ] {
            read_back.add(Some(value));
        }
        read_back.add(None);
        read_back.add(Some(b"short"));
        let verdict = read_back.verdict(3);
        assert_eq!((verdict.found, verdict.doubled), (2, 1));
        assert_eq!((verdict.altered, verdict.foreign), (1, 3));
        assert!(!verdict.is_good());
    }

    #[test]
    fn a_record_that_two_readers_saw_is_doubled() {
        let mut one = ReadBack::of(1);
        one.add(Some(&value(1, 0)));
        let mut other = ReadBack::of(1);
        other.add(Some(&value(1, 0)));
        other.add(Some(&value(1, 200)));
        one.merge(&other);
        assert_eq!(one.verdict(2).found, 2);
        assert_eq!(one.verdict(2).doubled, 1);
    }
}
