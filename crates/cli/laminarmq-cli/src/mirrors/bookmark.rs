//! What a mirror stores in each partition of the target (`docs/formats/log-entries.md`).

use std::fmt;

use laminarmq_client::Landmark;
use laminarmq_control::mirrors::PartitionState;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Bookmark {
    pub(super) history: History,
    /// The records before this offset are not wanted, because the source had deleted them.
    pub(super) start: i64,
    /// The last known end of the source. After a promotion, the end of what was copied.
    pub(super) source_end: i64,
    /// The mirror has everything that the source had at this time, or has begun then. Milliseconds since the Unix epoch.
    pub(super) complete_ms: i64,
    /// The last record that was fetched.
    pub(super) landmark: Option<Landmark>,
}

/// How the logs of the source and the target are related.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum History {
    #[default]
    Shared,
    /// The source was found without a mirrored record. This is stored, because retention removes the evidence.
    Diverged,
    /// A forced promotion has left the source behind.
    Abandoned,
}

impl History {
    const fn name(self) -> &'static str {
        match self {
            Self::Shared => "shared",
            Self::Diverged => "diverged",
            Self::Abandoned => "abandoned",
        }
    }
}

impl Bookmark {
    /// The last one of a partition that is promoted.
    pub(super) fn of_promotion(state: &PartitionState) -> Option<Self> {
        Self::parse(
            &state
                .mark
                .as_ref()
                .filter(|mark| mark.is_finished)?
                .bookmark,
        )
    }

    /// Whether the former source, which has this end now, has no record that the promoted partition lacks.
    pub(super) fn allows_reverse_at(&self, end: i64) -> bool {
        self.history == History::Shared && self.source_end == end
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        let name = words.next()?;
        let all = [History::Shared, History::Diverged, History::Abandoned];
        Some(Self {
            history: all.into_iter().find(|history| history.name() == name)?,
            start: words.next()?.parse().ok()?,
            source_end: words.next()?.parse().ok()?,
            complete_ms: words.next()?.parse().ok()?,
            landmark: match words.next() {
                Some(offset) => Some(Landmark {
                    offset: offset.parse().ok()?,
                    digest: words.next()?.parse().ok()?,
                    leader_epoch: Some(words.next()?.parse().ok()?).filter(|epoch| *epoch >= 0),
                }),
                None => None,
            },
        })
    }
}

impl fmt::Display for Bookmark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {} {} {}",
            self.history.name(),
            self.start,
            self.source_end,
            self.complete_ms
        )?;
        match self.landmark {
            Some(Landmark {
                offset,
                digest,
                leader_epoch,
            }) => write!(f, " {offset} {digest} {}", leader_epoch.unwrap_or(-1)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_as_documented() {
        for text in [
            "shared 0 7 1800000000000",
            "diverged 1 2 3 4 5 6",
            "abandoned 1 2 3 4 5 -1",
        ] {
            assert_eq!(Bookmark::parse(text).unwrap().to_string(), text);
        }
        for text in ["", "later 0 0 0", "shared 0 0", "shared 0 0 0 4"] {
            assert_eq!(Bookmark::parse(text), None);
        }
    }
}
