//! The size of the partitions of each node, and the free space of its disks.

use std::collections::{BTreeMap, BTreeSet};

use laminarmq_kafka::ApiKey;
use laminarmq_kafka::messages::describe_log_dirs::DescribeLogDirsResult;
use laminarmq_kafka::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::{Admin, ClientError, Node, Purpose};

/// The sums over the log directories of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskUsage {
    /// The size of all replicas on the node.
    pub bytes: u64,
    /// `None`: the broker does not report it, as Kafka before 3.3.
    pub space: Option<DiskSpace>,
}

/// The space of file systems, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct DiskSpace {
    pub free: u64,
    pub total: u64,
}

impl Admin {
    /// Queries all `nodes` concurrently, without retries. It takes at most the timeout of a query.
    pub async fn disk_usage(
        &self,
        nodes: &[Node],
    ) -> BTreeMap<i32, Result<DiskUsage, ClientError>> {
        let mut asking = JoinSet::new();
        for node in nodes {
            let admin = self.clone();
            let node = node.clone();
            asking.spawn(async move { (node.id, admin.disk_usage_of(&node).await) });
        }
        asking.join_all().await.into_iter().collect()
    }

    async fn disk_usage_of(&self, node: &Node) -> Result<DiskUsage, ClientError> {
        let asking = async {
            // A disk that hangs delays the response, which must not block queries.
            let connection = self.to(node, Purpose::Records).await?;
            let request = DescribeLogDirsRequest { topics: None };
            usage(&connection.call(&request).await?)
        };
        let broker = node.address.clone();
        let api = ApiKey::DescribeLogDirs;
        let after = self.options().query_timeout;
        let response = timeout(after, asking).await;
        response.unwrap_or(Err(ClientError::Timeout { broker, api, after }))
    }
}

fn usage(response: &DescribeLogDirsResponse) -> Result<DiskUsage, ClientError> {
    let directories = &response.results;
    let mut codes = directories
        .iter()
        .map(|it| it.error_code)
        .chain([response.error_code]);
    if let Some(code) = codes.find(|code| !code.is_none()) {
        return Err(ClientError::refused(
            "cannot describe the log directories",
            code,
            None,
        ));
    }
    let topics = directories.iter().flat_map(|directory| &directory.topics);
    let partitions = topics.flat_map(|topic| &topic.partitions);
    let sizes = partitions.map(|it| u64::try_from(it.partition_size).unwrap_or(0));
    // The response does not name file systems. Directories with the same figures are taken to share one.
    let file_systems: Option<BTreeSet<_>> = directories.iter().map(space).collect();
    let add = |a: DiskSpace, b: DiskSpace| DiskSpace {
        free: a.free.saturating_add(b.free),
        total: a.total.saturating_add(b.total),
    };
    Ok(DiskUsage {
        bytes: sizes.fold(0, u64::saturating_add),
        space: file_systems.and_then(|all| all.into_iter().reduce(add)),
    })
}

fn space(directory: &DescribeLogDirsResult) -> Option<DiskSpace> {
    Some(DiskSpace {
        free: directory.usable_bytes.try_into().ok()?,
        total: directory.total_bytes.try_into().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use laminarmq_kafka::ErrorCode;
    use laminarmq_kafka::messages::describe_log_dirs::{
        DescribeLogDirsPartition, DescribeLogDirsTopic,
    };

    use super::*;

    /// Each directory is given as the size of its partition, its free bytes and its total bytes.
    fn response(directories: &[[i64; 3]]) -> DescribeLogDirsResponse {
        let directory =
            |&[partition_size, usable_bytes, total_bytes]: &[i64; 3]| DescribeLogDirsResult {
                topics: vec![DescribeLogDirsTopic {
                    name: String::from("t"),
                    partitions: vec![DescribeLogDirsPartition {
                        partition_size,
                        ..DescribeLogDirsPartition::default()
                    }],
                }],
                usable_bytes,
                total_bytes,
                ..DescribeLogDirsResult::default()
            };
        DescribeLogDirsResponse {
            results: directories.iter().map(directory).collect(),
            ..DescribeLogDirsResponse::default()
        }
    }

    #[test]
    fn directories_are_added_and_a_shared_file_system_counts_once() {
        let usage = usage(&response(&[[1, 10, 100], [2, 30, 100], [4, 10, 100]])).unwrap();
        assert_eq!(usage.bytes, 7);
        assert_eq!(
            usage.space,
            Some(DiskSpace {
                free: 40,
                total: 200
            })
        );
    }

    #[test]
    fn unknown_figures_are_not_reported_as_zero() {
        let mut response = response(&[[5, -1, -1]]);
        assert_eq!(
            usage(&response).unwrap(),
            DiskUsage {
                bytes: 5,
                space: None
            }
        );
        let failed = ErrorCode::KAFKA_STORAGE_ERROR;
        response.results[0].error_code = failed;
        assert_eq!(usage(&response).unwrap_err().code(), Some(failed));
    }
}
