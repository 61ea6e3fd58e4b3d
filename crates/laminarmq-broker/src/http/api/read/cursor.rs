//! The position of a reader in each of its partitions, as text: the start of the topic's id, `p` and the number if it reads one
//! partition, and a dot before each offset.

use crate::http::api::Problem;
use axum::http::StatusCode;
use laminarmq_core::metadata::TopicImage;
use std::fmt;

pub(super) struct Cursor {
    topic: u32,
    only: Option<i32>,
    pub(super) offsets: Vec<i64>,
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
    pub(super) fn new(topic: &TopicImage, only: Option<i32>, offsets: Vec<i64>) -> Self {
        Self {
            topic: mark(topic),
            only,
            offsets,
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
        let (head, offsets) = text.split_once('.')?;
        let (topic, only) = match head.split_once('p') {
            Some((topic, only)) => (topic, Some(only.parse().ok()?)),
            None => (head, None),
        };
        let offsets = offsets
            .split('.')
            .map(|it| it.parse().ok().filter(|it| *it >= 0))
            .collect::<Option<_>>()?;
        Some(Self {
            topic: u32::from_str_radix(topic, 16).ok()?,
            only,
            offsets,
        })
    }

    /// Partitions that were added are read from their start.
    pub(super) fn follow(&mut self, topic: &TopicImage) {
        if self.only.is_none() {
            self.offsets.resize(topic.topic.partitions.len(), 0);
        }
    }

    /// The partition of an element of the offsets.
    pub(super) fn partition(&self, at: usize) -> i32 {
        self.only
            .unwrap_or_else(|| i32::try_from(at).expect("a partition"))
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.topic)?;
        self.only.iter().try_for_each(|it| write!(f, "p{it}"))?;
        self.offsets.iter().try_for_each(|it| write!(f, ".{it}"))
    }
}
