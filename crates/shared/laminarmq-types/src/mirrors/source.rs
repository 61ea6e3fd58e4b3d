//! The config of a topic that is or was a mirror. Clients can neither see nor change it.

use serde::{Deserialize, Serialize};
use std::fmt;

pub const MIRROR_SOURCE: &str = "mirror.source";

/// The topic of another cluster that a topic follows. Both have the same name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorSource {
    pub phase: Phase,
    pub direction: Direction,
    /// It grows each time the topic becomes a mirror. That of a reverse mirror also exceeds that of its source.
    pub generation: u32,
    /// Zero if the source has no ids of topics.
    pub topic_id: [u8; 16],
    pub cluster_id: String,
}

/// Within a generation, the phases follow each other in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    Following,
    /// Only the promotion may still copy the offsets of groups.
    Promoting,
    /// It is an ordinary topic.
    Promoted,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// The topic was empty.
    Forward,
    /// The topic follows its own promoted mirror.
    Reverse,
}

impl Phase {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Following => "following",
            Self::Promoting => "promoting",
            Self::Promoted => "promoted",
        }
    }
}

impl Direction {
    const fn name(self) -> &'static str {
        match self {
            Self::Forward => "forward",
            Self::Reverse => "reverse",
        }
    }
}

impl MirrorSource {
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(5, '/');
        let phase = parts.next()?;
        let direction = parts.next()?;
        Some(Self {
            phase: [Phase::Following, Phase::Promoting, Phase::Promoted]
                .into_iter()
                .find(|known| known.name() == phase)?,
            direction: [Direction::Forward, Direction::Reverse]
                .into_iter()
                .find(|known| known.name() == direction)?,
            generation: parts.next()?.parse().ok()?,
            topic_id: u128::from_str_radix(parts.next()?, 16).ok()?.to_be_bytes(),
            cluster_id: parts.next()?.to_owned(),
        })
    }

    #[must_use]
    pub fn in_phase(&self, phase: Phase) -> Self {
        Self {
            phase,
            ..self.clone()
        }
    }

    /// Whether a topic with the config `before` may get this one.
    pub fn may_follow(&self, before: Option<&Self>) -> bool {
        match (before, self.phase) {
            (None, Phase::Following) => true,
            (None, _) => false,
            (Some(before), Phase::Following) => {
                before.phase == Phase::Promoted && before.generation < self.generation
            }
            (Some(before), Phase::Promoting) => *before == self.in_phase(Phase::Following),
            (Some(before), Phase::Promoted) => *before == self.in_phase(Phase::Promoting),
        }
    }
}

impl fmt::Display for MirrorSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let phase = self.phase.name();
        let direction = self.direction.name();
        let topic_id = u128::from_be_bytes(self.topic_id);
        write!(
            f,
            "{phase}/{direction}/{}/{topic_id:032x}/{}",
            self.generation, self.cluster_id
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn config_is_as_documented_and_its_phase_never_goes_back() {
        let text = "following/forward/1/000000000000000000000000000000ff/a/b";
        let following = MirrorSource::parse(text).unwrap();
        assert_eq!(following.to_string(), text);
        let again = MirrorSource {
            generation: 2,
            ..following.clone()
        };
        let all = [
            following.clone(),
            following.in_phase(Phase::Promoting),
            following.in_phase(Phase::Promoted),
            again,
        ];
        for (to, next) in all.iter().enumerate() {
            assert_eq!(next.may_follow(None), next.phase == Phase::Following);
            for (from, before) in all.iter().enumerate() {
                assert_eq!(next.may_follow(Some(before)), to == from + 1);
            }
        }
    }
}
