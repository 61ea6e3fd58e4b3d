//! Requests of transactional producers. Their producer id is that of no transactional id, so they open no transaction.

use super::ABSENT;
use laminarmq_kafka::AnyRequest;
use laminarmq_kafka::messages::add_partitions_to_txn::AddPartitionsToTxnTopic;
use laminarmq_kafka::messages::txn_offset_commit::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use laminarmq_kafka::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic};
use laminarmq_kafka::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, TxnOffsetCommitRequest,
    WriteTxnMarkersRequest,
};

const PRODUCER_ID: i64 = 1 << 40;

pub(super) fn add_partitions(topic: &str) -> Vec<AnyRequest> {
    let request = |name: &str| AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: ABSENT.to_owned(),
        v3_and_below_producer_id: PRODUCER_ID,
        v3_and_below_producer_epoch: 1,
        v3_and_below_topics: vec![AddPartitionsToTxnTopic {
            name: name.to_owned(),
            partitions: vec![0, 1],
        }],
    };
    vec![request(topic).into(), request(ABSENT).into()]
}

pub(super) fn add_offsets() -> Vec<AnyRequest> {
    let request = AddOffsetsToTxnRequest {
        transactional_id: ABSENT.to_owned(),
        producer_id: PRODUCER_ID,
        producer_epoch: 1,
        group_id: ABSENT.to_owned(),
    };
    vec![request.into()]
}

pub(super) fn end() -> Vec<AnyRequest> {
    let request = |committed| EndTxnRequest {
        transactional_id: ABSENT.to_owned(),
        producer_id: PRODUCER_ID,
        producer_epoch: 1,
        committed,
    };
    vec![request(true).into(), request(false).into()]
}

pub(super) fn write_markers(topic: &str) -> Vec<AnyRequest> {
    let marker = |(transaction_result, name): (bool, &str)| WritableTxnMarker {
        producer_id: PRODUCER_ID,
        producer_epoch: 1,
        transaction_result,
        topics: vec![WritableTxnMarkerTopic {
            name: name.to_owned(),
            partition_indexes: vec![0, 1],
        }],
        coordinator_epoch: 1,
        ..WritableTxnMarker::default()
    };
    let markers = [(false, topic), (false, ABSENT), (true, topic)]
        .map(marker)
        .into();
    vec![WriteTxnMarkersRequest { markers }.into()]
}

pub(super) fn commit_offsets(version: i16, topic: &str) -> Vec<AnyRequest> {
    let partition = TxnOffsetCommitRequestPartition {
        partition_index: 1,
        committed_offset: 1,
        committed_leader_epoch: 1,
        committed_metadata: Some("metadata".to_owned()),
    };
    let mut request = TxnOffsetCommitRequest {
        transactional_id: ABSENT.to_owned(),
        group_id: ABSENT.to_owned(),
        producer_id: PRODUCER_ID,
        producer_epoch: 1,
        topics: vec![TxnOffsetCommitRequestTopic {
            name: topic.to_owned(),
            partitions: vec![partition],
        }],
        ..TxnOffsetCommitRequest::default()
    };
    if version >= 3 {
        (request.generation_id, request.member_id) = (1, ABSENT.to_owned());
        request.group_instance_id = Some(ABSENT.to_owned());
    }
    vec![request.into()]
}
