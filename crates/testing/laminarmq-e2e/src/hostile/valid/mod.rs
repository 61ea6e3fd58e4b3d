//! Valid requests: several for each API and version, which together use every field.

mod cluster;
mod groups;
mod records;
mod replicas;
mod security;
mod shares;
mod transactions;

use bytes::Bytes;
use laminarmq_kafka::{AnyRequest, ApiKey, RequestHeader, Writer};

/// The client id of every request.
const CLIENT_ID: &str = "hostile";

/// The name of a topic and a group that never exist.
const ABSENT: &str = "absent";

/// Returns frames (with their length) of valid requests for this API and version. `topic` must exist, with
/// partitions 0 and 1, and records from offset 0 on in partition 0. The requests do not create, change or
/// delete topics, and delete no records.
///
/// # Panics
/// For an API without requests in this list: add them here with the API.
#[must_use]
pub fn valid_requests(api: ApiKey, version: i16, topic: &str) -> Vec<Bytes> {
    let requests: Vec<AnyRequest> = match api {
        ApiKey::Produce => records::produce(version, topic),
        ApiKey::Fetch => records::fetch(version, topic),
        ApiKey::ListOffsets => records::list_offsets(version, topic),
        ApiKey::InitProducerId => records::init_producer_id(version),
        ApiKey::OffsetForLeaderEpoch => records::offset_for_leader_epoch(version, topic),
        ApiKey::DeleteRecords => records::delete_records(topic),
        ApiKey::ApiVersions => cluster::api_versions(version),
        ApiKey::Metadata => cluster::metadata(version, topic),
        ApiKey::DescribeCluster => cluster::describe_cluster(version),
        ApiKey::CreateTopics => cluster::create_topics(),
        ApiKey::DeleteTopics => cluster::delete_topics(version),
        ApiKey::CreatePartitions => cluster::create_partitions(topic),
        ApiKey::DescribeConfigs => cluster::describe_configs(version, topic),
        ApiKey::AlterConfigs => cluster::alter_configs(topic),
        ApiKey::IncrementalAlterConfigs => cluster::incremental_alter_configs(topic),
        ApiKey::UpdateFeatures => cluster::update_features(version),
        ApiKey::DescribeLogDirs => cluster::describe_log_dirs(topic),
        ApiKey::FindCoordinator => groups::find_coordinator(version),
        ApiKey::OffsetCommit => groups::offset_commit(version, topic),
        ApiKey::OffsetFetch => groups::offset_fetch(version, topic),
        ApiKey::JoinGroup => groups::join_group(version),
        ApiKey::SyncGroup => groups::sync_group(version),
        ApiKey::Heartbeat => groups::heartbeat(version),
        ApiKey::LeaveGroup => groups::leave_group(version),
        ApiKey::DescribeGroups => groups::describe_groups(version),
        ApiKey::ListGroups => groups::list_groups(version),
        ApiKey::DeleteGroups => groups::delete_groups(),
        ApiKey::ConsumerGroupHeartbeat => groups::consumer_group_heartbeat(version, topic),
        ApiKey::ConsumerGroupDescribe => groups::consumer_group_describe(),
        ApiKey::OffsetDelete => groups::offset_delete(topic),
        ApiKey::SaslHandshake => security::sasl_handshake(),
        ApiKey::SaslAuthenticate => security::sasl_authenticate(),
        ApiKey::DescribeAcls => security::describe_acls(topic),
        ApiKey::CreateAcls => security::create_acls(topic),
        ApiKey::DeleteAcls => security::delete_acls(topic),
        ApiKey::CreateDelegationToken => security::create_delegation_token(version),
        ApiKey::RenewDelegationToken => security::renew_delegation_token(),
        ApiKey::ExpireDelegationToken => security::expire_delegation_token(),
        ApiKey::DescribeDelegationToken => security::describe_delegation_token(),
        ApiKey::DescribeClientQuotas => security::describe_client_quotas(),
        ApiKey::DescribeUserScramCredentials => security::describe_user_scram_credentials(),
        ApiKey::AlterClientQuotas => security::alter_client_quotas(),
        ApiKey::AlterUserScramCredentials => security::alter_user_scram_credentials(),
        ApiKey::AlterReplicaLogDirs => replicas::alter_replica_log_dirs(topic),
        ApiKey::ElectLeaders => replicas::elect_leaders(version, topic),
        ApiKey::AlterPartitionReassignments => {
            replicas::alter_partition_reassignments(version, topic)
        }
        ApiKey::ListPartitionReassignments => replicas::list_partition_reassignments(topic),
        ApiKey::DescribeQuorum => replicas::describe_quorum(),
        ApiKey::DescribeProducers => replicas::describe_producers(topic),
        ApiKey::AddPartitionsToTxn => transactions::add_partitions(topic),
        ApiKey::AddOffsetsToTxn => transactions::add_offsets(),
        ApiKey::EndTxn => transactions::end(),
        ApiKey::WriteTxnMarkers => transactions::write_markers(topic),
        ApiKey::TxnOffsetCommit => transactions::commit_offsets(version, topic),
        ApiKey::DescribeTransactions => replicas::describe_transactions(),
        ApiKey::ListTransactions => replicas::list_transactions(version),
        ApiKey::ListConfigResources => replicas::list_config_resources(version),
        ApiKey::DescribeTopicPartitions => replicas::describe_topic_partitions(topic),
        other => shares::requests(other, version, topic),
    };
    requests
        .iter()
        .map(|request| frame(api, version, request))
        .collect()
}

fn frame(api: ApiKey, version: i16, request: &AnyRequest) -> Bytes {
    let header = RequestHeader {
        api_key: api,
        api_version: version,
        correlation_id: 0,
        client_id: Some(CLIENT_ID.to_owned()),
    };
    let mut writer = Writer::frame();
    header.encode(&mut writer).expect("a short client id");
    request
        .encode(&mut writer, version)
        .unwrap_or_else(|error| panic!("{} {version}: {error}", api.name()));
    writer
        .finish_frame()
        .expect("a short frame")
        .concat()
        .into()
}

#[cfg(test)]
mod tests {
    use laminarmq_kafka::{AnyRequest, Reader, api};

    use super::*;

    /// Covers every API of the codec, so that a new API needs its valid requests before it can be supported.
    #[test]
    fn every_api_and_version_has_valid_requests_that_decode() {
        let mut apis = 0;
        for &key in ApiKey::ALL {
            let Some(versions) = api::codec_versions(key) else {
                continue;
            };
            apis += 1;
            for version in versions.min..=versions.max {
                let frames = valid_requests(key, version, "topic");
                assert!(!frames.is_empty());
                for frame in frames {
                    let mut reader = Reader::new(frame.slice(4..));
                    let header = RequestHeader::decode(&mut reader).expect("a header");
                    assert_eq!((header.api_key, header.api_version), (key, version));
                    AnyRequest::decode(&header, &mut reader).expect("a body");
                }
            }
        }
        assert!(apis >= api::supported_apis().len());
    }
}
