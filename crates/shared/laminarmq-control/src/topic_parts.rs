//! What belongs to a topic. Each way to move a topic carries a part, or raises a [`Doubt`] about it.
//!
//! The records always move, and the finished jobs of a queue never become new ones. So neither is a part that can be left out.

use crate::doubt::{Consent, Doubt};
use serde::{Deserialize, Serialize};
use std::fmt::{self, Display};
use std::str::FromStr;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TopicPart {
    /// Its own configs, and the inherited ones that decide about deletion.
    Configs,
    /// Those of its subjects, and those that its records name.
    Schemas,
    /// The configs of the group of a queue, such as its lease and its number of deliveries.
    QueueSettings,
    DeadLetters,
    Schedules,
    /// Those that `queue move` and `queue run-now` have changed. All others are in the records.
    DueTimes,
}

impl TopicPart {
    pub const ALL: [Self; 6] = [
        Self::Configs,
        Self::Schemas,
        Self::QueueSettings,
        Self::DeadLetters,
        Self::Schedules,
        Self::DueTimes,
    ];

    const fn name(self) -> &'static str {
        match self {
            Self::Configs => "configs",
            Self::Schemas => "schemas",
            Self::QueueSettings => "queue-settings",
            Self::DeadLetters => "dead-letters",
            Self::Schedules => "schedules",
            Self::DueTimes => "due-times",
        }
    }

    /// `what` says why the target does not get this part.
    pub fn doubt(self, what: impl Display) -> Doubt {
        Doubt::new(what, Consent::Without(self))
    }
}

impl Display for TopicPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("the parts are {}", TopicPart::ALL.map(TopicPart::name).join(", "))]
pub struct UnknownPart;

impl FromStr for TopicPart {
    type Err = UnknownPart;

    fn from_str(text: &str) -> Result<Self, UnknownPart> {
        let is_named = |part: &Self| part.name().eq_ignore_ascii_case(text.trim());
        Self::ALL.into_iter().find(is_named).ok_or(UnknownPart)
    }
}
