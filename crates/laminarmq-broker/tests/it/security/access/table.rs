//! For each API, requests and the rights that they need.

use super::{Right, commit_request, metadata_request, new};
use crate::common::{batch, create_request, fetch_request, offsets_request, produce_request};
use crate::consumer_groups::joining;
use crate::share_consumers::membership as shares;
use bytes::Bytes;
use laminarmq_kafka::messages::*;
use laminarmq_kafka::{
    AnyRequest, ApiKey, ErrorCode, Float64, Message, Request, decode_response, encode_request,
};
use laminarmq_types::access::Operation::{
    Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, IdempotentWrite, Read, Write,
};
use laminarmq_types::access::ResourceType::{Cluster, Group, Topic, TransactionalId};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Without {
    /// The response has the error code for the type of the resource.
    Error,
    /// The response leaves out what the caller may not see.
    Hidden,
    /// The version has no error code for it.
    Empty,
}

pub(super) struct Row {
    pub(super) frame: Bytes,
    pub(super) rights: &'static [Right],
    pub(super) without: Without,
    pub(super) codes: Box<dyn Fn(Bytes) -> Vec<ErrorCode>>,
}

fn codes(response: &impl Message) -> Vec<ErrorCode> {
    let mut codes = Vec::new();
    response.error_codes(&mut |code| codes.push(code));
    codes
}

impl Row {
    fn new<R: Request + 'static>(version: i16, request: &R, rights: &'static [Right]) -> Self {
        let pieces = encode_request(version, 1, Some("test"), request).unwrap();
        Self {
            frame: pieces.concat().into(),
            rights,
            without: Without::Error,
            codes: Box::new(move |it| codes(&decode_response::<R>(it, version).unwrap().1)),
        }
    }
}

macro_rules! table {
    (|$name:ident, $version:ident| $($api:ident: $($request:expr => $rights:tt $(else $without:expr)?),+;)+) => {
        /// Does not compile if an API has no row.
        const _: fn(&AnyRequest) = |request| match request {
            $(AnyRequest::$api(_))|+ => {}
        };

        /// The requests are about the topic, group, user or transaction with this name.
        pub(super) fn rows(api: ApiKey, $version: i16, $name: &str) -> Vec<Row> {
            match api {
                $(ApiKey::$api => vec![$({
                    let row = Row::new($version, &$request, &$rights);
                    $(let row = Row { without: $without, ..row };)?
                    row
                }),+],)+
                other => unreachable!("{other:?} is not served"),
            }
        }
    };
}

table! {
    |name, version|

    // The first request takes the path for single batches.
    Produce:
        produce_request(name, &[(0, batch(&["x"]))], -1) => [(Write, Topic)],
        produce_request(name, &[(0, batch(&["x"])), (1, batch(&["y"]))], -1) => [(Write, Topic)],
        ProduceRequest { transactional_id: Some(name.to_owned()), ..produce_request(name, &[(0, batch(&["x"]))], -1) }
            => [(Write, TransactionalId), (Write, Topic)];
    Fetch: fetch_request(name, &[(0, 0)]) => [(Read, Topic)];
    ListOffsets: offsets_request(name, 0, -1) => [(Describe, Topic)];
    OffsetForLeaderEpoch: end_of_epoch(name) => [(Describe, Topic)];
    DeleteRecords: trim(name) => [(Delete, Topic)];
    InitProducerId:
        InitProducerIdRequest::default() => [(IdempotentWrite, Cluster)],
        new!(InitProducerIdRequest { transactional_id: name.to_owned() }) => [(Write, TransactionalId)];
    DescribeProducers: new!(DescribeProducersRequest {
        topics: [new!(describe_producers::TopicRequest { name: name, partition_indexes: [0] })],
    }) => [(Read, Topic)];

    ApiVersions: new!(ApiVersionsRequest { client_software_name: "a", client_software_version: "1" }) => [];
    Metadata:
        metadata_request(Some(name), version) => [(Describe, Topic)],
        metadata_request(None, version) => [(Describe, Topic)] else Without::Hidden;
    DescribeCluster: DescribeClusterRequest::default() => [];
    DescribeQuorum: DescribeQuorumRequest::default() => [(Describe, Cluster)];
    UpdateFeatures: UpdateFeaturesRequest::default() => [(Alter, Cluster)];

    CreateTopics: create_request(name, 1, &[]) => [(Create, Topic)];
    DeleteTopics: delete_topic(name, version) => [(Delete, Topic)];
    CreatePartitions: new!(CreatePartitionsRequest {
        topics: [new!(create_partitions::CreatePartitionsTopic { name: name, count: 3, assignments: None })],
    }) => [(Alter, Topic)];
    DescribeTopicPartitions:
        new!(DescribeTopicPartitionsRequest {
            topics: [new!(describe_topic_partitions::TopicRequest { name: name })],
            response_partition_limit: 1,
        }) => [(Describe, Topic)],
        DescribeTopicPartitionsRequest::default() => [(Describe, Topic)] else Without::Hidden;
    ElectLeaders: new!(ElectLeadersRequest {
        topic_partitions: vec![new!(elect_leaders::TopicPartitions { topic: name, partitions: [0] })],
    }) => [(Alter, Cluster)];
    AlterPartitionReassignments: AlterPartitionReassignmentsRequest::default() => [(Alter, Cluster)];
    ListPartitionReassignments: ListPartitionReassignmentsRequest::default() => [(Describe, Cluster)];
    DescribeLogDirs: DescribeLogDirsRequest { topics: None } => [(Describe, Cluster)]
        else if version < 3 { Without::Empty } else { Without::Error };
    AlterReplicaLogDirs: move_to_directory(name) => [(Alter, Cluster)];

    DescribeConfigs:
        describe_configs(2, name) => [(DescribeConfigs, Topic)],
        describe_configs(32, name) => [(DescribeConfigs, Group)],
        describe_configs(4, "") => [(DescribeConfigs, Cluster)],
        describe_configs(8, "1") => [(DescribeConfigs, Cluster)];
    AlterConfigs:
        replace_config(2, name, "retention.ms") => [(AlterConfigs, Topic)],
        replace_config(4, "", "log.retention.ms") => [(AlterConfigs, Cluster)];
    IncrementalAlterConfigs:
        edit_config(2, name, "retention.ms") => [(AlterConfigs, Topic)],
        edit_config(32, name, "consumer.session.timeout.ms") => [(AlterConfigs, Group)],
        edit_config(4, "", "log.retention.ms") => [(AlterConfigs, Cluster)],
        edit_config(8, "1", "root") => [(AlterConfigs, Cluster)];
    ListConfigResources: ListConfigResourcesRequest::default() => [(DescribeConfigs, Cluster)];

    FindCoordinator: find_coordinator(name, 0, version) => [(Describe, Group)];
    JoinGroup: new!(JoinGroupRequest { group_id: name }) => [(Read, Group)];
    SyncGroup: new!(SyncGroupRequest { group_id: name }) => [(Read, Group)];
    Heartbeat: new!(HeartbeatRequest { group_id: name }) => [(Read, Group)];
    LeaveGroup: new!(LeaveGroupRequest { group_id: name }) => [(Read, Group)];
    OffsetCommit: commit_request(name, name, 7) => [(Read, Group), (Read, Topic)];
    OffsetFetch: fetch_offset(name, version) => [(Describe, Group), (Describe, Topic)];
    OffsetDelete: delete_offset(name) => [(Delete, Group), (Read, Topic)];
    DescribeGroups: new!(DescribeGroupsRequest { groups: [name.to_owned()] }) => [(Describe, Group)];
    ListGroups: ListGroupsRequest::default() => [(Describe, Group)] else Without::Hidden;
    ConsumerGroupHeartbeat: ConsumerGroupHeartbeatRequest { member_epoch: 1, ..joining(name, &[name], None) } => [(Read, Group), (Describe, Topic)];
    ConsumerGroupDescribe: new!(ConsumerGroupDescribeRequest { group_ids: [name.to_owned()] }) => [(Describe, Group)];
    DeleteGroups: new!(DeleteGroupsRequest { groups_names: [name.to_owned()] }) => [(Delete, Group)];

    // The module `share_consumers` has the rights for the topics.
    ShareGroupHeartbeat: shares::heartbeat(name, 1) => [(Read, Group), (Describe, Topic)];
    ShareGroupDescribe: new!(ShareGroupDescribeRequest { group_ids: [name.to_owned()] }) => [(Describe, Group)];
    ShareFetch: new!(ShareFetchRequest { group_id: name.to_owned(), member_id: "a".to_owned() }) => [(Read, Group)];
    ShareAcknowledge: new!(ShareAcknowledgeRequest { group_id: name.to_owned(), member_id: "a".to_owned() }) => [(Read, Group)];
    DescribeShareGroupOffsets: new!(DescribeShareGroupOffsetsRequest {
        groups: [new!(describe_share_group_offsets::DescribeShareGroupOffsetsRequestGroup { group_id: name })],
    }) => [(Describe, Group)];
    AlterShareGroupOffsets: new!(AlterShareGroupOffsetsRequest { group_id: name }) => [(Read, Group)];
    DeleteShareGroupOffsets: new!(DeleteShareGroupOffsetsRequest { group_id: name }) => [(Delete, Group)];

    AddPartitionsToTxn: new!(AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: name,
        v3_and_below_topics: [new!(add_partitions_to_txn::AddPartitionsToTxnTopic { name: name, partitions: [0] })],
    }) => [(Write, TransactionalId), (Write, Topic)];
    AddOffsetsToTxn:
        new!(AddOffsetsToTxnRequest { transactional_id: name, group_id: name }) => [(Write, TransactionalId), (Read, Group)];
    TxnOffsetCommit: new!(TxnOffsetCommitRequest {
        transactional_id: name,
        group_id: name,
        topics: [new!(txn_offset_commit::TxnOffsetCommitRequestTopic { name: name, partitions: [Default::default()] })],
    }) => [(Write, TransactionalId), (Read, Group), (Read, Topic)];
    EndTxn: new!(EndTxnRequest { transactional_id: name }) => [(Write, TransactionalId)];
    WriteTxnMarkers: new!(WriteTxnMarkersRequest {
        markers: [new!(write_txn_markers::WritableTxnMarker {
            topics: [new!(write_txn_markers::WritableTxnMarkerTopic { name: name, partition_indexes: [0] })],
        })],
    }) => [(Alter, Cluster)];
    DescribeTransactions:
        new!(DescribeTransactionsRequest { transactional_ids: [name.to_owned()] }) => [(Describe, TransactionalId)];
    ListTransactions: ListTransactionsRequest::default() => [];

    SaslHandshake: new!(SaslHandshakeRequest { mechanism: "NONE" }) => [];
    SaslAuthenticate: SaslAuthenticateRequest::default() => [];
    DescribeAcls: all_acls() => [(Describe, Cluster)];
    CreateAcls: new!(CreateAclsRequest { creations: [super::allow((Read, Topic), name)] }) => [(Alter, Cluster)];
    DeleteAcls: delete_acls() => [(Alter, Cluster)];
    DescribeUserScramCredentials: DescribeUserScramCredentialsRequest { users: None } => [(Describe, Cluster)];
    AlterUserScramCredentials: new!(AlterUserScramCredentialsRequest {
        deletions: [new!(alter_user_scram_credentials::ScramCredentialDeletion { name: name, mechanism: 2_i8 })],
    }) => [(Alter, Cluster)];
    DescribeClientQuotas: DescribeClientQuotasRequest::default() => [(DescribeConfigs, Cluster)];
    AlterClientQuotas: set_quota(name) => [(AlterConfigs, Cluster)];

    // Delegation tokens are not supported.
    CreateDelegationToken: CreateDelegationTokenRequest::default() => [];
    RenewDelegationToken: RenewDelegationTokenRequest::default() => [];
    ExpireDelegationToken: ExpireDelegationTokenRequest::default() => [];
    DescribeDelegationToken: DescribeDelegationTokenRequest::default() => [];
}

fn end_of_epoch(name: &str) -> OffsetForLeaderEpochRequest {
    use offset_for_leader_epoch::{OffsetForLeaderPartition, OffsetForLeaderTopic};
    let partitions = [OffsetForLeaderPartition::default()];
    let topic = new!(OffsetForLeaderTopic {
        topic: name,
        partitions: partitions
    });
    new!(OffsetForLeaderEpochRequest { topics: [topic] })
}

pub(super) fn trim(name: &str) -> DeleteRecordsRequest {
    let partition = new!(delete_records::DeleteRecordsPartition { offset: -1 });
    let topic = new!(delete_records::DeleteRecordsTopic {
        name: name,
        partitions: [partition]
    });
    new!(DeleteRecordsRequest {
        topics: [topic],
        timeout_ms: 30_000
    })
}

fn delete_topic(name: &str, version: i16) -> DeleteTopicsRequest {
    let topic = new!(delete_topics::DeleteTopicState {
        name: name.to_owned()
    });
    new!(DeleteTopicsRequest {
        topics: Vec::from_iter((version >= 6).then_some(topic)),
        topic_names: [name.to_owned()],
        timeout_ms: 30_000,
    })
}

fn move_to_directory(name: &str) -> AlterReplicaLogDirsRequest {
    use alter_replica_log_dirs::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
    let topic = new!(AlterReplicaLogDirTopic {
        name: name,
        partitions: [0]
    });
    let directory = new!(AlterReplicaLogDir {
        path: "/other",
        topics: [topic]
    });
    new!(AlterReplicaLogDirsRequest { dirs: [directory] })
}

pub(super) fn describe_configs(kind: i8, name: &str) -> DescribeConfigsRequest {
    let resource = new!(describe_configs::DescribeConfigsResource {
        resource_type: kind,
        resource_name: name
    });
    new!(DescribeConfigsRequest {
        resources: [resource]
    })
}

fn replace_config(kind: i8, name: &str, config: &str) -> AlterConfigsRequest {
    let config = new!(alter_configs::AlterableConfig {
        name: config,
        value: "-1".to_owned()
    });
    let resource = new!(alter_configs::AlterConfigsResource {
        resource_type: kind,
        resource_name: name,
        configs: [config]
    });
    new!(AlterConfigsRequest {
        resources: [resource]
    })
}

fn edit_config(kind: i8, name: &str, config: &str) -> IncrementalAlterConfigsRequest {
    use incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
    let config = new!(AlterableConfig {
        name: config,
        value: "-1".to_owned()
    });
    let resource = new!(AlterConfigsResource {
        resource_type: kind,
        resource_name: name,
        configs: [config]
    });
    new!(IncrementalAlterConfigsRequest {
        resources: [resource]
    })
}

pub(super) fn find_coordinator(name: &str, kind: i8, version: i16) -> FindCoordinatorRequest {
    match version {
        ..4 => new!(FindCoordinatorRequest {
            key: name,
            key_type: kind
        }),
        _ => new!(FindCoordinatorRequest {
            coordinator_keys: [name.to_owned()],
            key_type: kind
        }),
    }
}

pub(super) fn fetch_offset(name: &str, version: i16) -> OffsetFetchRequest {
    use offset_fetch::{
        OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
    };
    if version < 8 {
        let topic = new!(OffsetFetchRequestTopic {
            name: name,
            partition_indexes: [0]
        });
        return new!(OffsetFetchRequest {
            group_id: name,
            topics: vec![topic]
        });
    }
    let topic = new!(OffsetFetchRequestTopics {
        name: name,
        partition_indexes: [0]
    });
    let group = new!(OffsetFetchRequestGroup {
        group_id: name,
        topics: vec![topic]
    });
    new!(OffsetFetchRequest { groups: [group] })
}

fn delete_offset(name: &str) -> OffsetDeleteRequest {
    let partition = offset_delete::OffsetDeleteRequestPartition::default();
    let topic = new!(offset_delete::OffsetDeleteRequestTopic {
        name: name,
        partitions: [partition]
    });
    new!(OffsetDeleteRequest {
        group_id: name,
        topics: [topic]
    })
}

pub(super) fn all_acls() -> DescribeAclsRequest {
    new!(DescribeAclsRequest {
        resource_type_filter: 1_i8,
        resource_name_filter: None,
        pattern_type_filter: 1_i8,
        principal_filter: None,
        host_filter: None,
        operation: 1_i8,
        permission_type: 1_i8,
    })
}

fn delete_acls() -> DeleteAclsRequest {
    let filter = new!(delete_acls::DeleteAclsFilter {
        resource_type_filter: 1_i8,
        resource_name_filter: None,
        principal_filter: None,
        host_filter: None,
        operation: 1_i8,
        permission_type: 1_i8,
    });
    new!(DeleteAclsRequest { filters: [filter] })
}

pub(super) fn set_quota(name: &str) -> AlterClientQuotasRequest {
    use alter_client_quotas::{EntityData, EntryData, OpData};
    let entity = new!(EntityData {
        entity_type: "user",
        entity_name: name.to_owned()
    });
    let op = new!(OpData {
        key: "producer_byte_rate",
        value: Float64(1e9)
    });
    let entry = new!(EntryData {
        entity: [entity],
        ops: [op]
    });
    new!(AlterClientQuotasRequest { entries: [entry] })
}
