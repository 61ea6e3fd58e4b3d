//! Records whether a topic took its `retention.ms` from a default, or a client chose it.
//!
//! The origin is a hidden config. A topic from before feature level 26 has none.

use super::table::RETENTION_MS;
use super::types::TopicDefaults;
use std::collections::BTreeMap;

/// The name of the hidden config.
pub(crate) const RETENTION_ORIGIN: &str = "retention.origin";

/// Where the stored `retention.ms` of a topic comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RetentionOrigin {
    Default,
    Client,
}

impl RetentionOrigin {
    /// `None`: it was not recorded.
    pub(crate) fn of(pairs: &BTreeMap<String, String>) -> Option<Self> {
        Self::parse(pairs.get(RETENTION_ORIGIN)?)
    }

    fn parse(text: &str) -> Option<Self> {
        let all = [Self::Default, Self::Client];
        all.into_iter().find(|origin| origin.as_str() == text)
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::Client => "client",
        }
    }

    /// The origin for a new topic with the `requested` configs. A restored topic keeps the one that is among them, which this removes.
    /// If its point is too old to have one, the built-in default counts as a default, which the node may have forgotten since.
    pub(crate) fn of_new_topic(
        requested: &mut Vec<(String, Option<String>)>,
        is_restored: bool,
    ) -> Option<Self> {
        let position = |wanted| requested.iter().position(|(name, _)| name == wanted);
        if is_restored {
            let Some(index) = position(RETENTION_ORIGIN) else {
                let stored = requested[position(RETENTION_MS)?].1.as_ref()?.parse().ok();
                return (stored == TopicDefaults::default().retention_ms).then_some(Self::Default);
            };
            Self::parse(&requested.remove(index).1?)
        } else if position(RETENTION_MS).is_some() {
            Some(Self::Client)
        } else {
            Some(Self::Default)
        }
    }

    /// The origin after a change from the configs `before` to `after`, which does not have the default yet. `is_set`: the change is
    /// incremental, and sets the retention. A replacement of all configs also repeats the default values.
    pub(crate) fn after_change(
        before: &BTreeMap<String, String>,
        after: &BTreeMap<String, String>,
        is_set: bool,
    ) -> Option<Self> {
        match after.get(RETENTION_MS) {
            None => Some(Self::Default),
            value if is_set || value != before.get(RETENTION_MS) => Some(Self::Client),
            Some(_) => Self::of(before),
        }
    }

    /// Stores `origin` in the configs of a topic, if they have a retention.
    pub(crate) fn store(origin: Option<Self>, pairs: &mut BTreeMap<String, String>) {
        pairs.remove(RETENTION_ORIGIN);
        if let Some(origin) = origin
            && pairs.contains_key(RETENTION_MS)
        {
            pairs.insert(RETENTION_ORIGIN.to_owned(), origin.as_str().to_owned());
        }
    }
}
