//! Describes groups with the lag in each partition of their topics.

use std::collections::BTreeSet;
use std::time::Instant;

use futures_util::future::join_all;

use super::ASKED_AT_ONCE;
use super::lag::{self, Logs, MissingPartitions, PartitionLag};
use super::progress::Progress;
use crate::{Admin, ClientError, Coordinator, Coverage, DescribedGroup, Node};

#[derive(Debug)]
pub struct Group {
    pub described: DescribedGroup,
    pub coordinator: Node,
    /// All partitions of its topics, in order.
    pub partitions: Vec<PartitionLag>,
}

impl Group {
    /// `None` if a leader has not responded.
    pub fn lag(&self) -> Option<i64> {
        lag::total(&self.partitions)
    }
}

/// The described groups, and the parts that are missing.
#[derive(Debug)]
pub struct Groups {
    pub found: Vec<Group>,
    /// One for each group that could not be described.
    pub errors: Vec<ClientError>,
    /// With [`Elections::Ignore`], only those of share groups.
    pub missing: MissingPartitions,
    /// That of the list, if all groups were requested.
    pub coverage: Option<Coverage>,
    /// When the ends of the partitions were requested.
    pub taken_at: Instant,
}

/// What to do about partitions whose leaders do not respond at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Elections {
    Await,
    /// For a caller that asks again soon.
    Ignore,
}

/// Describes the `named` groups, or all if there are none.
pub async fn describe(
    admin: &Admin,
    named: &[String],
    elections: Elections,
) -> Result<Groups, ClientError> {
    let mut names = named.to_vec();
    let mut coverage = None;
    if named.is_empty() {
        let listed = admin.groups().await?;
        names.extend(listed.groups.into_iter().map(|group| group.name));
        coverage = Some(listed.coverage);
    }
    let mut fetched = Vec::new();
    let mut errors = Vec::new();
    for some in names.chunks(ASKED_AT_ONCE) {
        let queries = Vec::from_iter(some.iter().map(|name| fetch(admin, name)));
        for result in join_all(queries).await {
            match result {
                Ok(group) => fetched.push(group),
                // The group was deleted after it was listed.
                Err(ClientError::NoSuchGroup(_)) if named.is_empty() => {}
                Err(error) => errors.push(error),
            }
        }
    }
    let mut missing = MissingPartitions::new();
    let mut topics = BTreeSet::new();
    for (group, progress) in &fetched {
        topics.extend(lag::topics_of(progress, &group.described.members));
        for (topic, partitions) in progress
            .share()
            .into_iter()
            .flat_map(|share| &share.missing)
        {
            missing
                .entry(topic.clone())
                .or_default()
                .extend(partitions.clone());
        }
    }
    let mut logs = Logs::fetch(admin, topics).await?;
    if elections == Elections::Await {
        logs.complete(admin, &mut missing).await;
    }
    let found = fetched.into_iter().map(|(group, progress)| Group {
        partitions: logs.rows(&progress, &group.described.members),
        ..group
    });
    Ok(Groups {
        found: found.collect(),
        errors,
        missing,
        coverage,
        taken_at: logs.taken_at,
    })
}

/// What the coordinator reports. The group has no partitions yet.
async fn fetch(admin: &Admin, name: &str) -> Result<(Group, Progress), ClientError> {
    let coordinator = Coordinator::of(admin, name);
    let group = Group {
        coordinator: coordinator.node().await?,
        described: coordinator.describe().await?,
        partitions: Vec::new(),
    };
    let progress = Progress::fetch(&coordinator, &group.described.protocol_type).await?;
    Ok((group, progress))
}
