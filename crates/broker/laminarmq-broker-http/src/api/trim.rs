//! Deletes the records before a position. All partitions are checked before one is changed.

use std::collections::BTreeMap;

use laminarmq_admin::positions;
use laminarmq_control::losses::OffsetGaps;
use laminarmq_control::messages::Request;
use laminarmq_control::usage::UsageRequest;
use laminarmq_kafka::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsTopic};
use laminarmq_kafka::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use laminarmq_metadata::TopicImage;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::call::{Call, partitions};
use super::gateway::{ByPartition, LeaderQuery, all, timeout_ms};
use super::operation::Json;
use super::parameters::OfTopic;
use super::positions::{GivenPosition, OffsetChange};
use super::problem::Problem;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Trim {
    /// The first record that stays.
    before: GivenPosition,
    /// Without it, all.
    partition: Option<i32>,
    /// Only says what would be deleted.
    #[serde(default)]
    dry_run: bool,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Trimmed {
    /// The deleted offsets, without large gaps such as that of a restore.
    records: u64,
    partitions: Vec<OffsetChange>,
}

pub(super) async fn handle(
    call: Call,
    OfTopic { topic }: OfTopic,
    Json(trim): Json<Trim>,
) -> Result<Json<Trimmed>, Problem> {
    let topic = call.topic(&topic)?;
    let numbers = partitions(&topic, trim.partition)?;
    let to = trim.before.0;
    let isolation = positions::isolation_for(to);
    let admin = call.admin();
    let name = &topic.topic.name;
    let places = positions::look_up(&admin, &call, name, &numbers, &[to], isolation).await?;
    let places = places.complete()?;
    let mut targets = BTreeMap::new();
    for (&partition, (bounds, found)) in &places {
        to.check(*bounds, found, call.node().env.now_ms())
            .map_err(|why| Problem::mistake(partition, &why).about("nothing was deleted"))?;
        targets.insert(partition, to.resolve(*bounds, found));
    }
    let request = Request::Usage(UsageRequest::Gaps(topic.topic.name.clone()));
    let responses = call.control_all::<BTreeMap<i32, OffsetGaps>>(request).await;
    let mut gaps = BTreeMap::from_iter(responses.into_values().flatten().flatten());
    if !trim.dry_run {
        targets = all(call
            .ask_leaders(&topic, numbers, &DeleteBefore(targets))
            .await)?;
    }
    let records = targets.iter().map(|(partition, to)| {
        let gaps = gaps.remove(partition).unwrap_or_default();
        gaps.records_between(places[partition].0.start, *to)
    });
    let records = records.fold(0, u64::saturating_add);
    let changes = targets.into_iter().map(|(partition, to)| OffsetChange {
        partition,
        from: Some(places[&partition].0.start),
        to,
    });
    Ok(Json(Trimmed {
        records,
        partitions: changes.collect(),
    }))
}

struct DeleteBefore(BTreeMap<i32, i64>);

impl LeaderQuery for DeleteBefore {
    type Request = DeleteRecordsRequest;
    type Result = i64;
    const VERSION: i16 = 2;

    fn request(&self, topic: &TopicImage, partitions: &[i32]) -> DeleteRecordsRequest {
        let partitions = partitions
            .iter()
            .map(|partition| DeleteRecordsPartition {
                partition_index: *partition,
                offset: self.0[partition],
            })
            .collect();
        DeleteRecordsRequest {
            topics: vec![DeleteRecordsTopic {
                name: topic.topic.name.clone(),
                partitions,
            }],
            timeout_ms: timeout_ms(),
        }
    }

    fn results(&self, response: DeleteRecordsResponse) -> ByPartition<i64> {
        let explain = |code| {
            (code == laminarmq_kafka::ErrorCode::POLICY_VIOLATION).then(|| {
                "the topic has cleanup.policy=compact; add `delete` to it first".to_owned()
            })
        };
        let partitions = response
            .topics
            .into_iter()
            .flat_map(|topic| topic.partitions);
        partitions
            .map(|result| {
                (
                    result.partition_index,
                    Problem::check(result.error_code, explain(result.error_code))
                        .map(|()| result.low_watermark),
                )
            })
            .collect()
    }
}
