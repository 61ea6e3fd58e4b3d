//! The ways to upload one log, and which one follows a failure.

use super::messages::{Method, Order};
use crate::format::catalog::LogHead;
use laminarmq_replica::LogIndex;
use laminarmq_types::ShardError;

/// One way to fulfil an order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    /// Adds to the tail if there is one, and otherwise to the runs.
    Append(LogHead),
    /// Adds to the tail, unless there is more than one block.
    AppendLittle(LogHead),
    /// Replaces the tail, and the runs from this entry on, by new runs.
    Rewrite(LogHead, LogIndex),
    /// Replaces a backup that cannot be continued, so even a part of it is progress.
    FirstBase,
    /// Replaces a backup that is still of use, so only the whole log will do.
    WholeBase,
}

/// Why an attempt has failed. The text follows the name of the log.
#[derive(Debug, thiserror::Error)]
pub(super) enum CopyError {
    #[error(transparent)]
    Unreadable(#[from] ShardError),
    #[error("it was compacted during its upload")]
    Compacted,
    #[error("it has other entries than the backup")]
    Diverged,
    #[error("it has too many new entries for a pack")]
    Outgrown,
    #[error(
        "the store was full before a compacted or internal partition had arrived as a whole; add space to it"
    )]
    Postponed,
}

impl Attempt {
    pub(super) fn first(order: &Order) -> Self {
        match (order.known, order.method, order.rewrite_from) {
            (None, ..) => Self::FirstBase,
            (Some(_), Method::Base, _) => Self::WholeBase,
            (Some(known), Method::Rewrite, Some(from)) => Self::Rewrite(known, from),
            (Some(known), Method::Append, Some(_)) => Self::AppendLittle(known),
            (Some(known), _, None) => Self::Append(known),
        }
    }

    /// No attempt comes twice.
    pub(super) fn after(self, error: &CopyError, order: &Order) -> Option<Self> {
        let began_with_base = order.method == Method::Base;
        match (self, error) {
            (Self::FirstBase, _) => None,
            (Self::WholeBase, _) => order.known.filter(|_| began_with_base).map(Self::Append),
            (_, CopyError::Diverged) => Some(Self::FirstBase),
            (_, CopyError::Compacted) => (!began_with_base).then_some(Self::WholeBase),
            (Self::AppendLittle(known), CopyError::Outgrown) => {
                Some(Self::Rewrite(known, order.rewrite_from?))
            }
            (Self::Rewrite(known, _), _) => Some(Self::Append(known)),
            (Self::Append(_) | Self::AppendLittle(_), _) => None,
        }
    }

    /// What it continues.
    pub(super) fn known(self) -> Option<LogHead> {
        match self {
            Self::Append(known) | Self::AppendLittle(known) | Self::Rewrite(known, _) => {
                Some(known)
            }
            Self::FirstBase | Self::WholeBase => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Attempt::{Append, AppendLittle, FirstBase, Rewrite, WholeBase};
    use super::CopyError::{Compacted, Diverged, Outgrown, Unreadable};
    use super::*;
    use crate::node::plan::tests::{bounds, head};
    use laminarmq_replica::GroupId;

    const FROM: LogIndex = LogIndex(5);

    fn order(method: Method) -> Order {
        Order {
            group: GroupId(1),
            bounds: bounds(),
            known: Some(head()),
            method,
            rewrite_from: Some(FROM),
            is_divisible: true,
        }
    }

    fn errors() -> [CopyError; 4] {
        [
            Unreadable(ShardError::NotLeader),
            Compacted,
            Diverged,
            Outgrown,
        ]
    }

    #[test]
    fn each_failure_has_its_fallback() {
        let (append, rewrite) = (Some(Append(head())), Some(Rewrite(head(), FROM)));
        let (first, whole) = (Some(FirstBase), Some(WholeBase));
        // After an unreadable entry, a compaction, a divergence, and too many entries.
        let cases = [
            (
                Method::Append,
                AppendLittle(head()),
                [None, whole, first, rewrite],
            ),
            (Method::Append, Append(head()), [None, whole, first, None]),
            (Method::Append, WholeBase, [None; 4]),
            (
                Method::Rewrite,
                Rewrite(head(), FROM),
                [append, whole, first, append],
            ),
            (Method::Base, WholeBase, [append; 4]),
            (Method::Base, Append(head()), [None, None, first, None]),
            (Method::Base, FirstBase, [None; 4]),
        ];
        for (method, attempt, expected) in cases {
            let next = errors().map(|error| attempt.after(&error, &order(method)));
            assert_eq!(next, expected, "{method:?}, {attempt:?}");
        }
    }

    #[test]
    fn no_sequence_of_failures_repeats_an_attempt() {
        fn follow(tried: &[Attempt], order: &Order) {
            let last = tried[tried.len() - 1];
            for next in errors().iter().filter_map(|error| last.after(error, order)) {
                assert!(!tried.contains(&next), "{next:?} after {tried:?}");
                follow(&[tried, &[next]].concat(), order);
            }
        }
        for order in [Method::Append, Method::Rewrite, Method::Base].map(order) {
            follow(&[Attempt::first(&order)], &order);
        }
    }
}
