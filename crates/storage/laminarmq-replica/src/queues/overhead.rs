//! Estimates how much of a log is outcomes, so that they do not count for `retention.bytes`.

use crate::LogIndex;

pub(super) const SPANS_MAX: usize = 64;

/// A span takes further entries until it has this size in bytes.
const SPAN_BYTES_MIN: u64 = 4096;

/// Consecutive parts of the log, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Overhead(pub(super) Vec<Span>);

#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) last: LogIndex,
    pub(super) bytes: u64,
}

impl Span {
    fn joined(self, other: Self) -> Self {
        Self {
            last: self.last.max(other.last),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }
}

impl Overhead {
    pub(super) fn count(&mut self, last: LogIndex, bytes: u64) {
        let spans = &mut self.0;
        let new = Span { last, bytes };
        let open = spans.pop_if(|span| span.bytes < SPAN_BYTES_MIN);
        spans.push(open.map_or(new, |open| open.joined(new)));
        if spans.len() > SPANS_MAX {
            // The last span stays, because it takes the next entries.
            let pairs = (0..SPANS_MAX - 1).map(|at| (at, spans[at].joined(spans[at + 1])));
            let (at, smallest) = pairs
                .min_by_key(|(_, it)| it.bytes)
                .expect("there are pairs");
            spans.splice(at..at + 2, [smallest]);
        }
    }

    pub(crate) fn forget_before(&mut self, first: LogIndex) {
        self.0.retain(|span| span.last >= first);
    }

    /// The size in bytes of the outcomes from this entry on, or somewhat more.
    pub(crate) fn bytes_from(&self, first: LogIndex) -> u64 {
        let spans = self.0.iter().filter(|span| span.last >= first);
        spans.fold(0, |sum, span| sum.saturating_add(span.bytes))
    }
}
