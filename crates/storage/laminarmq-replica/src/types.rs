//! The number types of this crate. Each is a separate type, so that they cannot be mixed up.
//!
//! There is deliberately no `From` between them. `index` counts log entries (one per batch),
//! `offset` counts records inside batches. A bound called `*_end`, `high_watermark` or `durable` is
//! always exclusive.

use serde::{Deserialize, Serialize};
use std::fmt;

macro_rules! number {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub struct $name(pub $inner);

        impl $name {
            /// The inner number.
            #[must_use]
            pub const fn get(self) -> $inner {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number! {
    /// The id of a partition's Raft group. The metadata group assigns it once and never reuses it.
    GroupId(u64)
}
number! {
    /// The id of a replica in its group. Never 0. A replica whose data was lost is replaced under a
    /// new id.
    ReplicaId(u64)
}
number! {
    /// A Kafka offset: counts records, also those inside a batch.
    Offset(u64)
}
number! {
    /// A Raft index, equal to the record index of the segmented log: counts entries, from 1 on.
    LogIndex(u64)
}
number! {
    /// A Raft term, equal to Kafka's leader epoch. At most [`Term::MAX`].
    Term(u32)
}
number! {
    /// The caller's id of a proposal; returned in the effects for that proposal.
    Token(u64)
}

impl Offset {
    /// The offset after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl Term {
    /// The maximum term: a leader epoch is an `i32` in the Kafka protocol.
    pub const MAX: Self = Self(i32::MAX.cast_unsigned());

    /// The term as Kafka's leader epoch.
    ///
    /// # Panics
    /// If the term is above [`Term::MAX`]. No replica reaches such a term: it stops campaigning at
    /// the maximum, and rejects higher terms from peers and files.
    #[must_use]
    pub fn leader_epoch(self) -> i32 {
        i32::try_from(self.0).expect("terms are bounded by Term::MAX wherever they enter")
    }
}

/// The source of randomness for election timeouts. The simulator uses a seeded one, the broker that
/// of the operating system.
pub trait RandomSource {
    /// Returns 64 random bits.
    fn next_u64(&mut self) -> u64;
}

impl<F: FnMut() -> u64> RandomSource for F {
    fn next_u64(&mut self) -> u64 {
        self()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_term_is_the_last_leader_epoch() {
        assert_eq!(Term::MAX.leader_epoch(), i32::MAX);
        assert_eq!(Term(0).leader_epoch(), 0);
    }

    #[test]
    #[should_panic(expected = "terms are bounded")]
    fn a_term_past_the_last_one_is_our_bug() {
        let _ = Term(Term::MAX.0 + 1).leader_epoch();
    }
}
