//! Peers with later versions: fields that this codec does not have, and messages as such peers may write
//! them.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::{RequestKind, ResponseKind};

/// Fields of the other implementation from versions that this codec does not support.
pub(crate) const FIELDS: &[&str] = &[
    "AddPartitionsToTxnRequest.transactions",
    "AddPartitionsToTxnResponse.error_code",
    "AddPartitionsToTxnResponse.results_by_transaction",
    "ApiVersionsRequest.cluster_id",
    "ApiVersionsRequest.node_id",
    "DeletableGroupResult.error_message",
    "FetchPartition.partition_max_bytes",
    "InitProducerIdRequest.enable_2_pc",
    "InitProducerIdRequest.keep_prepared_txn",
    "InitProducerIdResponse.ongoing_txn_producer_epoch",
    "InitProducerIdResponse.ongoing_txn_producer_id",
    "TxnOffsetCommitRequestTopic.topic_id",
    "TxnOffsetCommitResponseTopic.topic_id",
];

/// Fields of this codec that are not compared: those of the versions after the compared ones, and our own tagged one.
pub(crate) const OWN_FIELDS: [&str; 12] = [
    "PartitionProduceResponse.duplicate_jobs",
    "OffsetCommitRequestTopic.topic_id",
    "OffsetCommitResponseTopic.topic_id",
    "OffsetFetchRequestTopics.topic_id",
    "OffsetFetchResponseTopics.topic_id",
    "WritableTxnMarker.transaction_version",
    "DescribeLogDirsResult.is_cordoned",
    "ShareFetchRequest.share_acquire_mode",
    "ShareFetchRequest.is_renew_ack",
    "ShareAcknowledgeRequest.is_renew_ack",
    "ShareAcknowledgeResponse.acquisition_lock_timeout_ms",
    "DescribeShareGroupOffsetsResponsePartition.lag",
];

/// Tagged fields that no version has: an empty one, and one whose number and size take two bytes.
pub(crate) fn unknown_tags() -> BTreeMap<i32, Bytes> {
    [(99, Bytes::new()), (300, Bytes::from(vec![7; 200]))].into()
}

/// Adds unknown tagged fields to the message and encodes it. Versions without tagged fields omit them.
macro_rules! with_unknown_tags {
    ($kind:ident, $message:expr, $version:expr, $($api:ident)+) => {{
        let mut message = $message;
        match &mut message {
            $( $kind::$api(body) => body.unknown_tagged_fields = unknown_tags(), )+
            // These have no version with tagged fields.
            $kind::OffsetDelete(_) | $kind::SaslHandshake(_) => {}
            other => panic!("{other:?} is not promised"),
        }
        let mut out = BytesMut::new();
        message.encode(&mut out, $version).expect("it came from bytes");
        out.freeze()
    }};
}

/// The request as a later client may encode it in this version.
pub(crate) fn request(request: RequestKind, version: i16) -> Bytes {
    with_unknown_tags!(
        RequestKind, request, version,
        Produce Fetch ListOffsets Metadata OffsetCommit OffsetFetch
        FindCoordinator JoinGroup Heartbeat LeaveGroup SyncGroup DescribeGroups
        ListGroups ApiVersions CreateTopics DeleteTopics DeleteRecords InitProducerId
        OffsetForLeaderEpoch DescribeConfigs AlterConfigs DescribeLogDirs CreatePartitions DeleteGroups
        IncrementalAlterConfigs UpdateFeatures DescribeCluster
        DescribeAcls CreateAcls DeleteAcls AlterReplicaLogDirs CreateDelegationToken
        RenewDelegationToken ExpireDelegationToken DescribeDelegationToken ElectLeaders
        AlterPartitionReassignments ListPartitionReassignments DescribeClientQuotas
        DescribeUserScramCredentials DescribeQuorum DescribeProducers DescribeTransactions
        ListTransactions ListConfigResources DescribeTopicPartitions
        SaslAuthenticate AlterClientQuotas AlterUserScramCredentials
        AddPartitionsToTxn AddOffsetsToTxn EndTxn WriteTxnMarkers TxnOffsetCommit
        ConsumerGroupHeartbeat ConsumerGroupDescribe
        ShareGroupHeartbeat ShareGroupDescribe ShareFetch ShareAcknowledge
        DescribeShareGroupOffsets AlterShareGroupOffsets DeleteShareGroupOffsets
    )
}

/// The response as a later broker may encode it in this version.
pub(crate) fn response(response: ResponseKind, version: i16) -> Bytes {
    with_unknown_tags!(
        ResponseKind, response, version,
        Produce Fetch ListOffsets Metadata OffsetCommit OffsetFetch
        FindCoordinator JoinGroup Heartbeat LeaveGroup SyncGroup DescribeGroups
        ListGroups ApiVersions CreateTopics DeleteTopics DeleteRecords InitProducerId
        OffsetForLeaderEpoch DescribeConfigs AlterConfigs DescribeLogDirs CreatePartitions DeleteGroups
        IncrementalAlterConfigs UpdateFeatures DescribeCluster
        DescribeAcls CreateAcls DeleteAcls AlterReplicaLogDirs CreateDelegationToken
        RenewDelegationToken ExpireDelegationToken DescribeDelegationToken ElectLeaders
        AlterPartitionReassignments ListPartitionReassignments DescribeClientQuotas
        DescribeUserScramCredentials DescribeQuorum DescribeProducers DescribeTransactions
        ListTransactions ListConfigResources DescribeTopicPartitions
        SaslAuthenticate AlterClientQuotas AlterUserScramCredentials
        AddPartitionsToTxn AddOffsetsToTxn EndTxn WriteTxnMarkers TxnOffsetCommit
        ConsumerGroupHeartbeat ConsumerGroupDescribe
        ShareGroupHeartbeat ShareGroupDescribe ShareFetch ShareAcknowledge
        DescribeShareGroupOffsets AlterShareGroupOffsets DeleteShareGroupOffsets
    )
}
