//! Computes the target assignment of a group with the consumer protocol.
//!
//! Each partition of a subscribed topic goes to exactly one of its subscribers. The result is stored, so it may differ between
//! versions of this program. The time grows with the number of subscriptions and partitions, times their logarithm.

mod range;
pub(crate) mod subscribers;
mod uniform;

pub(super) use self::subscribers::{SubscribedTopic, Subscriber};

use super::catalog::Catalog;
use super::consumer_record::Partitions;

/// The numbers are those in the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Assignor {
    /// Gives all members about the same number of partitions, moves as few as possible, and prefers replicas in a member's rack.
    #[default]
    Uniform = 1,
    /// Gives each member a range of each topic, the same one of topics with equal subscribers and partition counts.
    Range = 2,
}

impl Assignor {
    pub(super) const ALL: [Self; 2] = [Self::Uniform, Self::Range];

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// The one that most members prefer; in a tie, the default.
    pub(super) fn elect(preferences: impl Iterator<Item = Self>) -> Self {
        let (range, others): (Vec<_>, Vec<_>) = preferences.partition(|it| *it == Self::Range);
        if range.len() > others.len() {
            Self::Range
        } else {
            Self::Uniform
        }
    }

    /// Returns the target of each member.
    pub(super) fn assign(
        self,
        members: &[Subscriber<'_>],
        topics: &[SubscribedTopic],
        catalog: &dyn Catalog,
    ) -> Vec<Partitions> {
        match self {
            Self::Uniform => uniform::assign(members, topics, catalog),
            Self::Range => range::assign(members, topics),
        }
    }
}

#[cfg(test)]
mod tests;
