//! DescribeLogDirs: returns the sizes of partitions, and the total and free space of the data directory's
//! disk.

use crate::handlers::error_codes::denied;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::partitions::PartitionService;
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use laminarmq_kafka::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use laminarmq_metadata::Image;
use laminarmq_replica::GroupId;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: DescribeLogDirsRequest,
) -> DescribeLogDirsResponse {
    let permit = match context.permit(op::Describe, Cluster) {
        Ok(permit) => permit,
        Err(error) => {
            return DescribeLogDirsResponse {
                error_code: denied(&error),
                ..DescribeLogDirsResponse::default()
            };
        }
    };
    let image = context.node.image();
    let service = PartitionService::new(context, &image);
    let wanted = wanted(&image, request.topics);
    let groups = wanted.iter().flat_map(|topic| &topic.partitions);
    let bytes = service
        .measure(permit, groups.map(|(_, group)| *group).collect())
        .await;
    let topic = |topic: WantedTopic| {
        let partitions = topic.partitions.iter();
        let partition = |(number, group): &(i32, GroupId)| {
            // Leaves out partitions that were deleted meanwhile.
            Some(DescribeLogDirsPartition {
                partition_index: *number,
                partition_size: i64::try_from(*bytes.get(group)?).unwrap_or(i64::MAX),
                ..DescribeLogDirsPartition::default()
            })
        };
        DescribeLogDirsTopic {
            name: topic.name,
            partitions: partitions.filter_map(partition).collect(),
        }
    };
    let topics = wanted.into_iter().map(topic);
    let topics = topics.filter(|topic| !topic.partitions.is_empty());
    let directory = context.node.config.data_dir.clone();
    let space = tokio::task::spawn_blocking(|| disk_usage(directory)).await;
    let (path, space) = space.unwrap_or_else(|_| (context.node.config.data_dir.clone(), None));
    let (total_bytes, usable_bytes) = space.unwrap_or((-1, -1));
    let result = DescribeLogDirsResult {
        error_code: if context.node.failure.is_set() {
            ErrorCode::KAFKA_STORAGE_ERROR
        } else {
            ErrorCode::NONE
        },
        log_dir: path.display().to_string(),
        topics: topics.collect(),
        total_bytes,
        usable_bytes,
        is_cordoned: false,
    };
    DescribeLogDirsResponse {
        results: vec![result],
        ..DescribeLogDirsResponse::default()
    }
}

/// Requested partitions of a topic.
struct WantedTopic {
    name: String,
    partitions: Vec<(i32, GroupId)>,
}

/// The requested partitions that exist. `None` requests all.
fn wanted(image: &Image, asked: Option<Vec<DescribableLogDirTopic>>) -> Vec<WantedTopic> {
    let Some(asked) = asked else {
        let all = |topic: &std::sync::Arc<laminarmq_metadata::TopicImage>| WantedTopic {
            name: topic.topic.name.clone(),
            partitions: (0..)
                .zip(
                    topic
                        .topic
                        .partitions
                        .iter()
                        .map(|partition| partition.group),
                )
                .collect(),
        };
        return image.topics().map(all).collect();
    };
    // Removes duplicates, so that the response is not larger than the number of partitions.
    let mut names = BTreeMap::<String, BTreeSet<i32>>::new();
    for DescribableLogDirTopic { topic, partitions } in asked {
        names.entry(topic).or_default().extend(partitions);
    }
    let topic = |(name, numbers): (String, BTreeSet<i32>)| {
        let numbers = numbers.into_iter();
        let partitions = numbers
            .filter_map(|number| Some((number, image.partition(&name, number)?.group)))
            .collect();
        WantedTopic { name, partitions }
    };
    names.into_iter().map(topic).collect()
}

/// The absolute path of a directory, and the total and free bytes of its file system.
fn disk_usage(directory: PathBuf) -> (PathBuf, Option<(i64, i64)>) {
    let space = rustix::fs::statvfs(&directory).ok().map(|space| {
        let bytes = |blocks: u64| {
            let bytes = blocks.saturating_mul(space.f_frsize);
            i64::try_from(bytes).unwrap_or(i64::MAX)
        };
        (bytes(space.f_blocks), bytes(space.f_bavail))
    });
    let path = std::path::absolute(&directory).unwrap_or(directory);
    (path, space)
}
