//! The APIs and versions that the codec must support, listed a second time, so that no test omits one that is
//! missing in the codec's own table.

use laminarmq_kafka::ApiKey::{self, *};

/// Every API, with its first and its last version.
pub(crate) const PROMISED: &[(ApiKey, i16, i16)] = &[
    (Produce, 3, 13),
    (Fetch, 4, 18),
    (ListOffsets, 1, 10),
    (Metadata, 0, 13),
    (OffsetCommit, 2, 9),
    (OffsetFetch, 1, 9),
    (FindCoordinator, 0, 6),
    (JoinGroup, 0, 9),
    (Heartbeat, 0, 4),
    (LeaveGroup, 0, 5),
    (SyncGroup, 0, 5),
    (DescribeGroups, 0, 6),
    (ListGroups, 0, 5),
    (ApiVersions, 0, 4),
    (CreateTopics, 2, 7),
    (DeleteTopics, 1, 6),
    (DeleteRecords, 0, 2),
    (InitProducerId, 0, 5),
    (OffsetForLeaderEpoch, 2, 4),
    (DescribeConfigs, 1, 4),
    (AlterConfigs, 0, 2),
    (DescribeLogDirs, 1, 4),
    (CreatePartitions, 0, 3),
    (DeleteGroups, 0, 2),
    (IncrementalAlterConfigs, 0, 1),
    (OffsetDelete, 0, 0),
    (UpdateFeatures, 0, 2),
    (DescribeCluster, 0, 2),
    (SaslHandshake, 0, 1),
    (DescribeAcls, 1, 3),
    (CreateAcls, 1, 3),
    (DeleteAcls, 1, 3),
    (AlterReplicaLogDirs, 1, 2),
    (CreateDelegationToken, 1, 3),
    (RenewDelegationToken, 1, 2),
    (ExpireDelegationToken, 1, 2),
    (DescribeDelegationToken, 1, 3),
    (ElectLeaders, 0, 2),
    (AlterPartitionReassignments, 0, 1),
    (ListPartitionReassignments, 0, 0),
    (DescribeClientQuotas, 0, 1),
    (DescribeUserScramCredentials, 0, 0),
    (DescribeQuorum, 0, 2),
    (DescribeProducers, 0, 0),
    (DescribeTransactions, 0, 0),
    (ListTransactions, 0, 2),
    (ListConfigResources, 0, 1),
    (DescribeTopicPartitions, 0, 0),
    (SaslAuthenticate, 0, 2),
    (AlterClientQuotas, 0, 1),
    (AlterUserScramCredentials, 0, 0),
    (AddPartitionsToTxn, 0, 3),
    (AddOffsetsToTxn, 0, 4),
    (EndTxn, 0, 5),
    (WriteTxnMarkers, 1, 1),
    (TxnOffsetCommit, 0, 5),
    (ConsumerGroupHeartbeat, 0, 1),
    (ConsumerGroupDescribe, 0, 1),
    (ShareGroupHeartbeat, 1, 1),
    (ShareGroupDescribe, 1, 1),
    (ShareFetch, 1, 1),
    (ShareAcknowledge, 1, 1),
    (DescribeShareGroupOffsets, 0, 0),
    (AlterShareGroupOffsets, 0, 0),
    (DeleteShareGroupOffsets, 0, 0),
];

/// APIs with one more version, which the other implementation does not have. The tests `newer_versions_*` check it.
pub(crate) const NEWER: [ApiKey; 8] = [
    ListOffsets,
    OffsetCommit,
    OffsetFetch,
    WriteTxnMarkers,
    DescribeLogDirs,
    ShareFetch,
    ShareAcknowledge,
    DescribeShareGroupOffsets,
];

/// The last version that both implementations have.
pub(crate) fn last_version(key: ApiKey) -> i16 {
    PROMISED
        .iter()
        .find(|it| it.0 == key)
        .expect("it is promised")
        .2
}

/// Each API in each version.
pub(crate) fn every_version() -> impl Iterator<Item = (ApiKey, i16)> {
    PROMISED
        .iter()
        .flat_map(|&(key, first, last)| (first..=last).map(move |version| (key, version)))
}
