//! Places in partitions as clients write them, and their offsets.

use super::gateway::{ByPartition, LeaderQuery, all};
use super::isolation::Isolation;
use super::{Call, Problem};
use laminarmq_core::metadata::TopicImage;
use laminarmq_kafka::messages::list_offsets::{
    EARLIEST_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsTopic,
};
use laminarmq_kafka::messages::{ListOffsetsRequest, ListOffsetsResponse};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Deserialize;
use std::borrow::Cow;
use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(super) enum Position {
    Start,
    End,
    Offset(i64),
    BeforeEnd(i64),
    Time(i64),
}

impl TryFrom<String> for Position {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let number = |digits: &str| {
            Some(digits)
                .filter(|it| it.len() <= 18 && it.bytes().all(|it| it.is_ascii_digit()))?
                .parse()
                .ok()
        };
        let position = match (text.as_str(), text.split_at_checked(1)) {
            ("start", _) => Some(Self::Start),
            ("end", _) => Some(Self::End),
            (_, Some(("-", count))) => number(count).map(Self::BeforeEnd),
            (_, Some(("@", time))) => number(time).map(Self::Time),
            (offset, _) => number(offset).map(Self::Offset),
        };
        position.ok_or("write start, end, an offset, -N for N before the end, or @ and milliseconds since 1970")
    }
}

impl JsonSchema for Position {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Position".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "pattern": "^(start|end|[-@]?[0-9]{1,18})$" })
    }
}

/// Asks for the first offset at a time, or for one of Kafka's special timestamps. The result is -1 if there is none.
pub(super) struct OffsetAt(pub(super) i64, pub(super) Isolation);

impl OffsetAt {
    pub(super) const START: Self = Self(EARLIEST_TIMESTAMP, Isolation::ReadUncommitted);
    pub(super) const END: Self = Self(LATEST_TIMESTAMP, Isolation::ReadUncommitted);
}

impl LeaderQuery for OffsetAt {
    type Request = ListOffsetsRequest;
    type Result = i64;
    const VERSION: i16 = 7;

    fn request(&self, topic: &TopicImage, partitions: &[i32]) -> ListOffsetsRequest {
        let partitions = partitions
            .iter()
            .map(|it| ListOffsetsPartition {
                partition_index: *it,
                timestamp: self.0,
                ..Default::default()
            })
            .collect();
        ListOffsetsRequest {
            replica_id: -1,
            isolation_level: self.1 as i8,
            topics: vec![ListOffsetsTopic {
                name: topic.topic.name.clone(),
                partitions,
            }],
            ..Default::default()
        }
    }

    fn results(response: ListOffsetsResponse) -> ByPartition<i64> {
        let partitions = response.topics.into_iter().flat_map(|it| it.partitions);
        partitions
            .map(|it| {
                (
                    it.partition_index,
                    Problem::check(it.error_code, None).map(|()| it.offset),
                )
            })
            .collect()
    }
}

impl Call {
    pub(super) async fn offsets(
        &self,
        topic: &TopicImage,
        partitions: &[i32],
        at: OffsetAt,
    ) -> Result<BTreeMap<i32, i64>, Problem> {
        all(self.ask_leaders(topic, partitions.to_vec(), &at).await)
    }

    /// The start and the end of the partitions whose leaders respond now.
    pub(super) async fn known_bounds(
        &self,
        topic: &TopicImage,
        partitions: &[i32],
    ) -> BTreeMap<i32, (i64, i64)> {
        let starts = self
            .ask_leaders_once(topic, partitions, &OffsetAt::START)
            .await;
        let ends = self
            .ask_leaders_once(topic, partitions, &OffsetAt::END)
            .await;
        starts
            .into_iter()
            .zip(ends.into_values())
            .filter_map(|((partition, start), end)| Some((partition, (start.ok()?, end.ok()?))))
            .collect()
    }

    /// A position outside of a log stands for its nearest end.
    pub(super) async fn resolve(
        &self,
        topic: &TopicImage,
        partitions: &[i32],
        position: Position,
        isolation: Isolation,
    ) -> Result<BTreeMap<i32, i64>, Problem> {
        let starts = self.offsets(topic, partitions, OffsetAt::START).await?;
        let ends = self
            .offsets(topic, partitions, OffsetAt(LATEST_TIMESTAMP, isolation))
            .await?;
        let found = match position {
            Position::Time(time) => {
                self.offsets(topic, partitions, OffsetAt(time, isolation))
                    .await?
            }
            _ => BTreeMap::new(),
        };
        let offset = |(partition, end): (i32, i64)| {
            let offset = match position {
                Position::Start => 0,
                Position::End => end,
                Position::Offset(offset) => offset,
                Position::BeforeEnd(count) => end.saturating_sub(count),
                Position::Time(_) => Some(found[&partition]).filter(|it| *it >= 0).unwrap_or(end),
            };
            (partition, offset.min(end).max(starts[&partition]))
        };
        Ok(ends.into_iter().map(offset).collect())
    }
}
