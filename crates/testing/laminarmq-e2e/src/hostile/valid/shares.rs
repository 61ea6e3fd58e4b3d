//! Requests about share groups.

use super::ABSENT;
use laminarmq_kafka::messages::share_acknowledge::{
    ACCEPT, AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, RELEASE,
};
use laminarmq_kafka::messages::share_fetch::{FetchPartition, FetchTopic, ForgottenTopic};
use laminarmq_kafka::messages::{
    ShareAcknowledgeRequest, ShareFetchRequest, ShareGroupDescribeRequest,
    ShareGroupHeartbeatRequest, alter_share_group_offsets as alter,
    delete_share_group_offsets as delete, describe_share_group_offsets as offsets,
};
use laminarmq_kafka::{AnyRequest, ApiKey, Uuid};

const GROUP: &str = "hostile-share";
const TOPIC_ID: Uuid = Uuid([1; 16]);

pub(super) fn requests(api: ApiKey, version: i16, topic: &str) -> Vec<AnyRequest> {
    match api {
        ApiKey::ShareGroupHeartbeat => heartbeat(topic),
        ApiKey::ShareGroupDescribe => describe(),
        ApiKey::ShareFetch => fetch(version),
        ApiKey::ShareAcknowledge => acknowledge(version),
        ApiKey::DescribeShareGroupOffsets => describe_offsets(topic),
        ApiKey::AlterShareGroupOffsets => alter_offsets(),
        ApiKey::DeleteShareGroupOffsets => delete_offsets(topic),
        other => panic!("no valid requests are defined for {}", other.name()),
    }
}

fn heartbeat(topic: &str) -> Vec<AnyRequest> {
    let plain = ShareGroupHeartbeatRequest {
        group_id: GROUP.to_owned(),
        member_id: ABSENT.to_owned(),
        member_epoch: 1,
        ..Default::default()
    };
    let full = ShareGroupHeartbeatRequest {
        rack_id: Some("rack".to_owned()),
        subscribed_topic_names: Some(vec![topic.to_owned()]),
        ..plain.clone()
    };
    vec![plain.into(), full.into()]
}

fn describe() -> Vec<AnyRequest> {
    let request = ShareGroupDescribeRequest {
        group_ids: vec![GROUP.to_owned()],
        include_authorized_operations: true,
    };
    vec![request.into()]
}

fn acknowledgements() -> Vec<AcknowledgementBatch> {
    vec![AcknowledgementBatch {
        first_offset: 0,
        last_offset: 1,
        acknowledge_types: vec![ACCEPT, RELEASE],
    }]
}

fn fetch(version: i16) -> Vec<AnyRequest> {
    let request = |share_session_epoch, acknowledgement_batches| ShareFetchRequest {
        group_id: Some(GROUP.to_owned()),
        member_id: Some(ABSENT.to_owned()),
        share_session_epoch,
        min_bytes: 1,
        max_records: 10,
        batch_size: 10,
        share_acquire_mode: (version >= 2).into(),
        topics: vec![FetchTopic {
            topic_id: TOPIC_ID,
            partitions: vec![FetchPartition {
                partition_index: 0,
                acknowledgement_batches,
            }],
        }],
        forgotten_topics_data: vec![ForgottenTopic {
            topic_id: TOPIC_ID,
            partitions: vec![1],
        }],
        ..Default::default()
    };
    vec![
        request(0, Vec::new()).into(),
        request(1, acknowledgements()).into(),
    ]
}

fn acknowledge(version: i16) -> Vec<AnyRequest> {
    let request = ShareAcknowledgeRequest {
        group_id: Some(GROUP.to_owned()),
        member_id: Some(ABSENT.to_owned()),
        share_session_epoch: -1,
        is_renew_ack: version >= 2,
        topics: vec![AcknowledgeTopic {
            topic_id: TOPIC_ID,
            partitions: vec![AcknowledgePartition {
                partition_index: 0,
                acknowledgement_batches: acknowledgements(),
            }],
        }],
    };
    vec![request.into()]
}

fn describe_offsets(topic: &str) -> Vec<AnyRequest> {
    let request = |topics| offsets::DescribeShareGroupOffsetsRequest {
        groups: vec![offsets::DescribeShareGroupOffsetsRequestGroup {
            group_id: GROUP.to_owned(),
            topics,
        }],
    };
    let topic = offsets::DescribeShareGroupOffsetsRequestTopic {
        topic_name: topic.to_owned(),
        partitions: vec![0, 7],
    };
    vec![request(None).into(), request(Some(vec![topic])).into()]
}

fn alter_offsets() -> Vec<AnyRequest> {
    let partition = alter::AlterShareGroupOffsetsRequestPartition {
        partition_index: 0,
        start_offset: 1,
    };
    let request = alter::AlterShareGroupOffsetsRequest {
        group_id: GROUP.to_owned(),
        topics: vec![alter::AlterShareGroupOffsetsRequestTopic {
            topic_name: ABSENT.to_owned(),
            partitions: vec![partition],
        }],
    };
    vec![request.into()]
}

fn delete_offsets(topic: &str) -> Vec<AnyRequest> {
    let request = delete::DeleteShareGroupOffsetsRequest {
        group_id: GROUP.to_owned(),
        topics: vec![delete::DeleteShareGroupOffsetsRequestTopic {
            topic_name: topic.to_owned(),
        }],
    };
    vec![request.into()]
}
