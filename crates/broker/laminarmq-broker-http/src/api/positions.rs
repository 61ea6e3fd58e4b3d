//! Positions as clients write them, and the records that they need.
//!
//! Reads find their offsets here, because `laminarmq-admin` would add requests for metadata and versions to each of them.

use super::call::Call;
use super::gateway::{ByPartition, LeaderQuery, all};
use super::problem::Problem;
use super::read::fetch::{Scan, Source};
use axum::http::StatusCode;
use laminarmq_admin::positions::Records;
use laminarmq_admin::{ClientError, Isolation, Reply};
use laminarmq_broker_node::cluster::control::ControlError;
use laminarmq_broker_node::limits::api::READ_MEMORY_BYTES;
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_kafka::messages::list_offsets::{
    EARLIEST_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsTopic,
};
use laminarmq_kafka::messages::{ListOffsetsRequest, ListOffsetsResponse};
use laminarmq_metadata::TopicImage;
use laminarmq_query::merge::{first_at_time, start_of_last};
use laminarmq_query::{Bounds, Lookups, Mistake, Position, is_compact_date};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Any number with this many digits fits into 64 bits.
const DIGITS_MAX: usize = 18;

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct GivenPosition(pub(super) Position);

impl TryFrom<String> for GivenPosition {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        // In a URL, a plus sign would be a space.
        let is_described =
            !text.starts_with('+') && text.trim_start_matches(['-', '@']).len() <= DIGITS_MAX;
        match Position::from_plain(&text).filter(|_| is_described) {
            Some(Position::Time(time)) if is_compact_date(time) => {
                Err("this time looks like a date; write @ and milliseconds since 1970")
            }
            Some(position) => Ok(Self(position)),
            None => Err(
                "write start, end, an offset, -N for the last N, or @ and milliseconds since 1970",
            ),
        }
    }
}

impl JsonSchema for GivenPosition {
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

    fn request(&self, topic: &TopicImage, partitions: &[i32]) -> ListOffsetsRequest {
        let partitions = partitions
            .iter()
            .map(|partition| ListOffsetsPartition {
                partition_index: *partition,
                timestamp: self.0,
                ..Default::default()
            })
            .collect();
        ListOffsetsRequest {
            replica_id: -1,
            isolation_level: self.1.number(),
            topics: vec![ListOffsetsTopic {
                name: topic.topic.name.clone(),
                partitions,
            }],
            ..Default::default()
        }
    }

    fn results(&self, response: ListOffsetsResponse) -> ByPartition<i64> {
        let partitions = response
            .topics
            .into_iter()
            .flat_map(|topic| topic.partitions);
        partitions
            .map(|result| {
                (
                    result.partition_index,
                    Problem::check(result.error_code, None).map(|()| result.offset),
                )
            })
            .collect()
    }
}

impl Call {
    /// Waits for leaders for a limited time.
    async fn bounds(
        &self,
        topic: &TopicImage,
        partitions: &[i32],
        isolation: Isolation,
    ) -> ByPartition<Bounds> {
        let end = OffsetAt(LATEST_TIMESTAMP, isolation);
        let (starts, ends) = tokio::join!(
            self.ask_leaders(topic, partitions.to_vec(), &OffsetAt::START),
            self.ask_leaders(topic, partitions.to_vec(), &end)
        );
        zip_bounds(starts, ends)
    }

    /// A position outside of a log stands for its nearest end, and a time for a record that the reader gets.
    pub(super) async fn resolve_to_read(
        &self,
        source: &Source,
        partitions: &[i32],
        position: Position,
    ) -> Result<ByPartition<Place>, Problem> {
        let Source {
            topic, isolation, ..
        } = source;
        let all_bounds = self.bounds(topic, partitions, *isolation).await;
        let mut offsets = match position {
            Position::Time(time) => {
                let responding = available(&all_bounds).into_keys().collect();
                let query = OffsetAt(time, *isolation);
                self.ask_leaders(topic, responding, &query).await
            }
            Position::BeforeEnd(count) => {
                let source = Source::new(Arc::clone(topic), *isolation);
                Box::pin(self.count_back(&source, &available(&all_bounds), count)).await
            }
            _ => ByPartition::new(),
        };
        let mut place = |partition, bounds: Result<Bounds, Problem>| -> Result<Place, Problem> {
            let bounds = bounds?;
            let offset = offsets.remove(&partition).transpose()?;
            let offset = offset.filter(|offset| *offset >= 0);
            let found = Lookups::from_iter(offset.map(|offset| (position, offset)));
            let offset = position.resolve(bounds, &found);
            Ok(Place { offset, bounds })
        };
        let mut places = ByPartition::new();
        for (partition, bounds) in all_bounds {
            places.insert(partition, place(partition, bounds));
        }
        let Position::Time(time) = position else {
            return Ok(places);
        };
        let source = &Source::new(Arc::clone(topic), *isolation);
        let scan = Scan {
            call: self,
            source,
            filter: &Arc::default(),
        };
        let _memory = self.reserve(READ_MEMORY_BYTES).await?;
        for (&partition, place) in &mut places {
            let Ok(place) = place else { continue };
            let offsets = place.offset..place.bounds.end;
            place.offset = first_at_time(&scan, partition, offsets, time, partitions.len()).await?;
        }
        Ok(places)
    }

    /// For a caller who may not read the records, there is no result, so offsets count.
    async fn count_back(
        &self,
        source: &Source,
        partitions: &BTreeMap<i32, Bounds>,
        count: i64,
    ) -> ByPartition<i64> {
        let mut starts = ByPartition::new();
        if self
            .context()
            .may(op::Read, Topic(&source.topic.topic.name))
            .is_none()
        {
            return starts;
        }
        let scan = Scan {
            call: self,
            source,
            filter: &Arc::default(),
        };
        let memory = self.reserve(READ_MEMORY_BYTES).await;
        for (&partition, &bounds) in partitions {
            let start = match &memory {
                Ok(_) => start_of_last(&scan, partition, bounds, count, partitions.len()).await,
                Err(busy) => Err(busy.clone()),
            };
            starts.insert(partition, start);
        }
        starts
    }
}

impl Records for Call {
    fn starts_of_last<'a>(
        &'a self,
        topic: &'a str,
        partitions: Vec<(i32, Bounds)>,
        count: i64,
        isolation: Isolation,
    ) -> Reply<'a, BTreeMap<i32, i64>> {
        Box::pin(async move {
            let image = self.node().image().topic(topic).cloned();
            let image = image.ok_or_else(|| ClientError::NoSuchTopic(topic.to_owned()))?;
            let source = Source::new(image, isolation);
            let partitions = BTreeMap::from_iter(partitions);
            all(self.count_back(&source, &partitions, count).await).map_err(|problem| {
                let detail = problem.detail().to_owned();
                match problem.status() {
                    StatusCode::UNAUTHORIZED => ClientError::LoginEnded(detail),
                    _ => ControlError::Unavailable(detail).into(),
                }
            })
        })
    }
}

/// A position in one partition.
pub(super) struct Place {
    pub(crate) offset: i64,
    pub(super) bounds: Bounds,
}

/// Both have the same partitions.
fn zip_bounds(starts: ByPartition<i64>, ends: ByPartition<i64>) -> ByPartition<Bounds> {
    let combine = |start: Result<i64, Problem>, end: Result<i64, Problem>| {
        let start = start?;
        Ok(Bounds {
            start,
            end: end?.max(start),
        })
    };
    starts
        .into_iter()
        .zip(ends.into_values())
        .map(|((partition, start), end)| (partition, combine(start, end)))
        .collect()
}

fn available(results: &ByPartition<Bounds>) -> BTreeMap<i32, Bounds> {
    results
        .iter()
        .filter_map(|(partition, bounds)| Some((*partition, *bounds.as_ref().ok()?)))
        .collect()
}

impl Problem {
    /// For a position that was probably not meant.
    pub(super) fn mistake(partition: i32, mistake: &Mistake) -> Self {
        let hint = match mistake {
            Mistake::BeyondEnd(..) => "; name an offset that is there, the end, or a time",
            Mistake::Future => "; the end stands for all records",
            Mistake::Seconds(_) => "",
        };
        Self::invalid(format!("partition {partition} {mistake}{hint}"))
    }
}

#[derive(Serialize, JsonSchema)]
pub(super) struct OffsetChange {
    pub(super) partition: i32,
    pub(super) from: Option<i64>,
    pub(super) to: i64,
}
