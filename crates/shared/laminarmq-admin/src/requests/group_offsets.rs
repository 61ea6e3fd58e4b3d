//! Fetches, commits and deletes the offsets of a group.

use std::collections::BTreeMap;

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use laminarmq_kafka::messages::offset_delete::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use laminarmq_kafka::messages::offset_fetch::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use laminarmq_kafka::messages::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetDeleteRequest, OffsetDeleteResponse,
    OffsetFetchRequest, OffsetFetchResponse,
};

use crate::{Checkpoint, ClientError, Coordinator, TopicPartitions};

/// The next offset to read, by topic and partition.
pub type TopicOffsets = BTreeMap<String, BTreeMap<i32, i64>>;

/// Committed offsets with the text that was stored with each of them.
pub type AnnotatedOffsets = BTreeMap<String, BTreeMap<i32, (i64, String)>>;

/// All that a commit stores, by topic and partition.
pub type Commits = BTreeMap<String, BTreeMap<i32, (Checkpoint, String)>>;

/// Converts the value of each partition.
fn convert<A, B>(
    topics: BTreeMap<String, BTreeMap<i32, A>>,
    convert: fn(A) -> B,
) -> BTreeMap<String, BTreeMap<i32, B>> {
    let topics = topics.into_iter().map(|(topic, partitions)| {
        let partitions = partitions.into_iter();
        (
            topic,
            partitions
                .map(|(number, it)| (number, convert(it)))
                .collect(),
        )
    });
    topics.collect()
}

fn without_epoch((checkpoint, metadata): (Checkpoint, String)) -> (i64, String) {
    (checkpoint.offset, metadata)
}

/// The author of a commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Committer {
    /// A member, with the generation in which it read.
    Member { id: String, generation: i32 },
    /// Not a member. The coordinator only accepts this while the group has no members.
    Outsider,
}

impl Coordinator {
    /// Fetches the committed offsets of these partitions, or all of them. A partition without an
    /// offset is not in the result.
    pub async fn committed(
        &self,
        of: Option<&TopicPartitions>,
    ) -> Result<TopicOffsets, ClientError> {
        Ok(convert(self.commits(of).await?, |(it, _)| it.offset))
    }

    /// The same, with the metadata of each offset.
    pub async fn committed_with_metadata(
        &self,
        of: Option<&TopicPartitions>,
    ) -> Result<AnnotatedOffsets, ClientError> {
        Ok(convert(self.commits(of).await?, without_epoch))
    }

    pub async fn commits(&self, of: Option<&TopicPartitions>) -> Result<Commits, ClientError> {
        self.ask(
            |version| fetch_request(self.group(), of, version),
            |response| self.fetched(&response),
        )
        .await
    }

    /// All offsets, once no open transaction is about to change them. Kafka before 2.5 cannot wait for that.
    pub async fn stable_offsets(&self) -> Result<AnnotatedOffsets, ClientError> {
        let request = |version| OffsetFetchRequest {
            require_stable: version >= 7,
            ..fetch_request(self.group(), None, version)
        };
        let commits = self.ask(request, |response| self.fetched(&response));
        Ok(convert(commits.await?, without_epoch))
    }

    fn fetched(&self, response: &OffsetFetchResponse) -> Result<Commits, ClientError> {
        let what = || format!("cannot read the offsets of group `{}`", self.group());
        let mut code = response.error_code;
        let mut found = Commits::new();
        let mut keep =
            |topic: &str, partition, at: Checkpoint, text: &Option<String>, reported: ErrorCode| {
                if !reported.is_none() {
                    let place = format!("{}: partition {partition} of `{topic}`", what());
                    return Err(ClientError::refused(place, reported, None));
                }
                if at.offset >= 0 {
                    let topic = found.entry(topic.to_owned()).or_default();
                    topic.insert(partition, (at, text.clone().unwrap_or_default()));
                }
                Ok(())
            };
        // The response contains one of the two fields, depending on the version.
        for topic in &response.topics {
            for reported in &topic.partitions {
                let partition = reported.partition_index;
                let at = Checkpoint::from_wire(
                    reported.committed_offset,
                    reported.committed_leader_epoch,
                );
                let text = &reported.metadata;
                keep(&topic.name, partition, at, text, reported.error_code)?;
            }
        }
        for group in response
            .groups
            .iter()
            .filter(|g| g.group_id == self.group())
        {
            code = group.error_code;
            for topic in &group.topics {
                for reported in &topic.partitions {
                    let partition = reported.partition_index;
                    let at = Checkpoint::from_wire(
                        reported.committed_offset,
                        reported.committed_leader_epoch,
                    );
                    let text = &reported.metadata;
                    keep(&topic.name, partition, at, text, reported.error_code)?;
                }
            }
        }
        match code {
            ErrorCode::NONE => Ok(found),
            ErrorCode::GROUP_ID_NOT_FOUND => Ok(Commits::new()),
            code => Err(ClientError::refused(what(), code, None)),
        }
    }

    /// Commits the offsets. An error means that at least one of them was not committed.
    pub async fn commit(&self, by: &Committer, offsets: &TopicOffsets) -> Result<(), ClientError> {
        let annotated = convert(offsets.clone(), |offset| (offset, String::new()));
        self.commit_with_metadata(by, &annotated).await
    }

    /// The same, with the metadata of each offset.
    pub async fn commit_with_metadata(
        &self,
        by: &Committer,
        offsets: &AnnotatedOffsets,
    ) -> Result<(), ClientError> {
        let commit = |(offset, metadata)| (Checkpoint::without_epoch(offset), metadata);
        self.store(by, &convert(offsets.clone(), commit)).await
    }

    pub async fn store(&self, by: &Committer, offsets: &Commits) -> Result<(), ClientError> {
        self.ask(
            |_| commit_request(self.group(), by, offsets),
            |response| self.kept(by, &response),
        )
        .await
    }

    fn kept(&self, by: &Committer, response: &OffsetCommitResponse) -> Result<(), ClientError> {
        for topic in &response.topics {
            for reported in &topic.partitions {
                match reported.error_code {
                    ErrorCode::NONE => {}
                    // The error of a group with members, for a commit from outside.
                    ErrorCode::UNKNOWN_MEMBER_ID
                    | ErrorCode::ILLEGAL_GENERATION
                    | ErrorCode::REBALANCE_IN_PROGRESS
                    | ErrorCode::NON_EMPTY_GROUP
                        if *by == Committer::Outsider =>
                    {
                        return Err(ClientError::GroupInUse(self.group().to_owned()));
                    }
                    code => {
                        let what = format!(
                            "cannot commit the offset of partition {} of `{}` for group `{}`",
                            reported.partition_index,
                            topic.name,
                            self.group()
                        );
                        return Err(ClientError::refused(what, code, None));
                    }
                }
            }
        }
        Ok(())
    }

    /// Deletes the committed offsets of these partitions.
    pub async fn forget_offsets(&self, topic: &str, partitions: &[i32]) -> Result<(), ClientError> {
        let request = |_| OffsetDeleteRequest {
            group_id: self.group().to_owned(),
            topics: vec![OffsetDeleteRequestTopic {
                name: topic.to_owned(),
                partitions: partitions
                    .iter()
                    .map(|&partition_index| OffsetDeleteRequestPartition { partition_index })
                    .collect(),
            }],
        };
        self.ask(request, |response| self.forgotten(topic, &response))
            .await
    }

    fn forgotten(&self, topic: &str, response: &OffsetDeleteResponse) -> Result<(), ClientError> {
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let codes = partitions.map(|partition| partition.error_code);
        let mut codes = std::iter::once(response.error_code).chain(codes);
        match codes.find(|code| !code.is_none()) {
            None => Ok(()),
            Some(ErrorCode::GROUP_ID_NOT_FOUND) => {
                Err(ClientError::NoSuchGroup(self.group().to_owned()))
            }
            Some(ErrorCode::NON_EMPTY_GROUP) => {
                Err(ClientError::GroupInUse(self.group().to_owned()))
            }
            Some(code) => {
                let group = self.group();
                let what = format!("cannot delete the offsets of group `{group}` in `{topic}`");
                Err(ClientError::refused(what, code, None))
            }
        }
    }
}

fn fetch_request(group: &str, of: Option<&TopicPartitions>, version: i16) -> OffsetFetchRequest {
    // Only one of the two fields is encoded, depending on the version.
    if version >= 8 {
        let topics = of.map(|of| {
            let topics = of
                .iter()
                .map(|(name, partitions)| OffsetFetchRequestTopics {
                    name: name.clone(),
                    partition_indexes: partitions.clone(),
                    ..OffsetFetchRequestTopics::default()
                });
            topics.collect()
        });
        return OffsetFetchRequest {
            groups: vec![OffsetFetchRequestGroup {
                group_id: group.to_owned(),
                topics,
                ..OffsetFetchRequestGroup::default()
            }],
            ..OffsetFetchRequest::default()
        };
    }
    let topics = of.map(|of| {
        let topics = of.iter().map(|(name, partitions)| OffsetFetchRequestTopic {
            name: name.clone(),
            partition_indexes: partitions.clone(),
        });
        topics.collect()
    });
    OffsetFetchRequest {
        group_id: group.to_owned(),
        topics,
        ..OffsetFetchRequest::default()
    }
}

fn commit_request(group: &str, by: &Committer, offsets: &Commits) -> OffsetCommitRequest {
    let (member_id, generation) = match by {
        Committer::Member { id, generation } => (id.clone(), *generation),
        Committer::Outsider => (String::new(), -1),
    };
    let topics = offsets.iter().map(|(name, partitions)| {
        let partitions = partitions.iter().map(|(&partition_index, (at, metadata))| {
            OffsetCommitRequestPartition {
                partition_index,
                committed_offset: at.offset,
                committed_leader_epoch: at.leader_epoch.unwrap_or(-1),
                committed_metadata: Some(metadata.clone()),
            }
        });
        OffsetCommitRequestTopic {
            name: name.clone(),
            partitions: partitions.collect(),
            ..OffsetCommitRequestTopic::default()
        }
    });
    OffsetCommitRequest {
        group_id: group.to_owned(),
        generation_id_or_member_epoch: generation,
        member_id,
        topics: topics.collect(),
        ..OffsetCommitRequest::default()
    }
}
