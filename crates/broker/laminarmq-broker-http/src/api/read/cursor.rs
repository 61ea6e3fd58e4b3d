//! The position of a reader in each of its partitions, as text: the start of the topic's id, `p` and the number if it reads one
//! partition, and a dot before each offset. A partition that had no leader at the beginning has no offset yet.
//! An offset may be followed by `e` and a leader [epoch](super::epochs).

use crate::api::problem::Problem;
use axum::http::StatusCode;
use laminarmq_metadata::TopicImage;
use std::collections::BTreeMap;
use std::fmt;

const UNKNOWN: &str = "x";

pub(super) struct Cursor {
    topic: u32,
    only: Option<i32>,
    pub(super) offsets: Vec<Option<i64>>,
    /// By partition: no record before the offset was written in a later leader epoch.
    pub(super) epochs: BTreeMap<i32, i32>,
}

fn mark(topic: &TopicImage) -> u32 {
    let [a, b, c, d, ..] = topic.topic.id.0;
    u32::from_be_bytes([a, b, c, d])
}

pub(super) fn topic_is_gone() -> Problem {
    Problem::new(
        StatusCode::GONE,
        "topic_deleted",
        "the position belongs to another topic, which may have been deleted; begin again with an offset",
    )
}

impl Cursor {
    /// It has no offsets yet.
    pub(super) fn new(topic: &TopicImage, only: Option<i32>) -> Self {
        Self {
            topic: mark(topic),
            only,
            offsets: vec![None; only.map_or(topic.topic.partitions.len(), |_| 1)],
            epochs: BTreeMap::new(),
        }
    }

    pub(super) fn parse(
        text: &str,
        topic: &TopicImage,
        only: Option<i32>,
    ) -> Result<Self, Problem> {
        let mut cursor = Self::decode(text)
            .ok_or_else(|| Problem::invalid("the cursor is invalid; pass it on as it is"))?;
        if cursor.topic != mark(topic) {
            return Err(topic_is_gone());
        }
        if cursor.only != only
            || cursor.offsets.len() > only.map_or(topic.topic.partitions.len(), |_| 1)
        {
            return Err(Problem::invalid(
                "the cursor belongs to a read of other partitions",
            ));
        }
        cursor.follow(topic);
        Ok(cursor)
    }

    fn decode(text: &str) -> Option<Self> {
        let (head, entries) = text.split_once('.')?;
        let (topic, only) = match head.split_once('p') {
            Some((topic, only)) => (topic, Some(only.parse().ok()?)),
            None => (head, None),
        };
        let mut cursor = Self {
            topic: u32::from_str_radix(topic, 16).ok()?,
            only,
            offsets: Vec::new(),
            epochs: BTreeMap::new(),
        };
        for (at, entry) in (0..).zip(entries.split('.')) {
            if entry == UNKNOWN {
                cursor.offsets.push(None);
                continue;
            }
            let mut parts = entry.splitn(2, 'e');
            let offset = parts.next()?.parse().ok().filter(|offset| *offset >= 0)?;
            cursor.offsets.push(Some(offset));
            if let Some(epoch) = parts.next() {
                let epoch = epoch.parse().ok().filter(|epoch| *epoch >= 0)?;
                cursor.epochs.insert(only.unwrap_or(at), epoch);
            }
        }
        Some(cursor)
    }

    /// Partitions that were added are read from their start.
    pub(super) fn follow(&mut self, topic: &TopicImage) {
        if self.only.is_none() {
            self.offsets.resize(topic.topic.partitions.len(), Some(0));
        }
    }

    /// The partition of an element of the offsets.
    pub(super) fn partition(&self, at: usize) -> i32 {
        self.only
            .unwrap_or_else(|| i32::try_from(at).expect("a partition"))
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = (i32, Option<i64>)> {
        (self.only.unwrap_or(0)..).zip(self.offsets.iter().copied())
    }

    pub(super) fn set(&mut self, partition: i32, offset: i64) {
        let index = usize::try_from(partition - self.only.unwrap_or(0)).expect("one of its own");
        self.offsets[index] = Some(offset);
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.topic)?;
        self.only
            .iter()
            .try_for_each(|partition| write!(f, "p{partition}"))?;
        for (partition, offset) in self.entries() {
            match (offset, self.epochs.get(&partition)) {
                (Some(offset), Some(epoch)) => write!(f, ".{offset}e{epoch}")?,
                (Some(offset), None) => write!(f, ".{offset}")?,
                (None, _) => write!(f, ".{UNKNOWN}")?,
            }
        }
        Ok(())
    }
}
