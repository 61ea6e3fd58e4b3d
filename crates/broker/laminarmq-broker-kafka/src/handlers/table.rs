//! The table of requests: one row per API, with the turn in which it runs and its handler. It is an exhaustive match, so an API
//! without a row does not compile.
//!
//! Two kinds of frames are recognised before they are decoded, and have the same [`RequestContext`]: a produce request with one
//! batch ([`super::produce_single`]), and a [control request](laminarmq_broker_node::cluster::control).

use super::admin::{
    alter_configs, create_partitions, delete_records, describe_cluster, describe_configs,
    describe_log_dirs, list_config_resources, offset_for_leader_epoch, update_features,
};
use super::groups::{
    consumer_group_describe, consumer_group_heartbeat, delete_groups, describe_groups, heartbeat,
    join_group, leave_group, list_groups, offset_commit, offset_delete, offset_fetch, sync_group,
};
use super::queues::{share_group_describe, share_group_heartbeat, share_group_offsets};
use super::replicas::{
    alter_log_dirs, elect_leaders, producers, quorum, reassignments, topic_partitions,
};
use super::response::{Respond, Response};
use super::security::{self, acls, client_quotas, delegation_tokens, scram_credentials};
use super::transactions::txn_offset_commit;
use super::{
    FrameMemory, Peer, api_versions, create_topics, delete_topics, fetch, find_coordinator,
    init_producer_id, list_offsets, metadata, produce, queues, transactions,
};
use futures_util::future::BoxFuture;
use laminarmq_broker_services::RequestContext;
use laminarmq_kafka::{AnyRequest, RequestHeader};

/// When a request runs, relative to the other requests of its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    /// Before the next request is read. For appends and changes of the metadata, which later requests must see.
    Request,
    /// After all earlier responses. For requests that wait, which must not delay later appends, and for those that must see the
    /// results of earlier ones, such as an offset fetch after a commit.
    Response,
}

/// Defines `turn` and `run` from the same rows. The names in the bars are what a handler can use besides its request.
macro_rules! requests {
    (|$context:ident, $peer:ident, $version:ident, $memory:ident| $($api:ident($request:pat), $turn:ident => $handler:expr;)+) => {
        pub(super) fn turn(request: &AnyRequest) -> Turn {
            match request {
                $(AnyRequest::$api(_) => Turn::$turn,)+
            }
        }

        /// Each handler has a future of its own size, and is compiled once for all callers.
        pub(super) fn run<'a>(
            $context: RequestContext<'a>,
            $peer: &'a Peer,
            header: &'a RequestHeader,
            request: AnyRequest,
            $memory: FrameMemory,
        ) -> BoxFuture<'a, Response> {
            let $version = header.api_version;
            match request {
                $(AnyRequest::$api($request) => Box::pin(async move {
                    // The future owns the memory of the request until the response is encoded.
                    let _ = &$memory;
                    let $context = $context.with_request(stringify!($api));
                    $handler.throttled($context, $peer, header).respond($context, header)
                }),)+
            }
        }
    };
}

requests! {
    |context, peer, version, memory|

    // Records
    Produce(it), Request => produce::start(context, peer, it, version, memory).await;
    Fetch(it), Response => fetch::handle(context, peer, it, version).await;
    ListOffsets(it), Response => list_offsets::handle(context, it, version).await;
    OffsetForLeaderEpoch(it), Response => offset_for_leader_epoch::handle(context, it).await;
    DeleteRecords(it), Response => delete_records::handle(context, it).await;
    InitProducerId(it), Response => init_producer_id::handle(context, &it, version).await;
    DescribeProducers(it), Request => producers::describe(context, it).await;

    // Cluster
    ApiVersions(it), Request => api_versions::handle(context, peer, &it);
    Metadata(it), Request => metadata::handle(context, it, version).await;
    DescribeCluster(it), Request => describe_cluster::handle(context, &it);
    DescribeQuorum(it), Request => quorum::describe(context, it).await;
    UpdateFeatures(it), Request => update_features::handle(context, it).await;

    // Topics and replicas
    CreateTopics(it), Request => create_topics::handle(context, it).await;
    DeleteTopics(it), Request => delete_topics::handle(context, it, version).await;
    CreatePartitions(it), Request => create_partitions::handle(context, it).await;
    DescribeTopicPartitions(it), Request => topic_partitions::describe(context, &it);
    ElectLeaders(it), Request => elect_leaders::handle(context, it, version).await;
    AlterPartitionReassignments(it), Request => reassignments::alter(context, it).await;
    ListPartitionReassignments(it), Request => reassignments::list(context, it);
    DescribeLogDirs(it), Response => describe_log_dirs::handle(context, it).await;
    AlterReplicaLogDirs(it), Request => alter_log_dirs::handle(context, it);

    // Configs
    DescribeConfigs(it), Request => describe_configs::handle(context, it);
    AlterConfigs(it), Request => alter_configs::replace(context, it).await;
    IncrementalAlterConfigs(it), Request => alter_configs::edit(context, it).await;
    ListConfigResources(it), Request => list_config_resources::handle(context, &it, version);

    // Consumer groups
    FindCoordinator(it), Request => find_coordinator::handle(context, it, version).await;
    JoinGroup(it), Response => join_group::handle(context, peer, it, version).await;
    SyncGroup(it), Response => sync_group::handle(context, peer, it).await;
    Heartbeat(it), Response => heartbeat::handle(context, it).await;
    LeaveGroup(it), Response => leave_group::handle(context, it, version).await;
    OffsetCommit(it), Response => offset_commit::handle(context, it).await;
    ConsumerGroupHeartbeat(it), Response => consumer_group_heartbeat::handle(context, it).await;
    ConsumerGroupDescribe(it), Response => consumer_group_describe::handle(context, it).await;
    OffsetFetch(it), Response => offset_fetch::handle(context, it, version).await;
    OffsetDelete(it), Response => offset_delete::handle(context, it).await;
    DescribeGroups(it), Response => describe_groups::handle(context, it, version).await;
    ListGroups(it), Response => list_groups::handle(context, &it).await;
    DeleteGroups(it), Response => delete_groups::handle(context, it).await;

    // Share groups
    ShareGroupHeartbeat(it), Response => share_group_heartbeat::handle(context, it).await;
    ShareGroupDescribe(it), Response => share_group_describe::handle(context, it).await;
    ShareFetch(it), Response => queues::fetch::handle(context, peer, it).await;
    ShareAcknowledge(it), Response => queues::acknowledge::handle(context, peer, it).await;
    DescribeShareGroupOffsets(it), Response => share_group_offsets::describe(context, it).await;
    AlterShareGroupOffsets(it), Response => share_group_offsets::alter(context, it).await;
    DeleteShareGroupOffsets(it), Response => share_group_offsets::delete(context, it).await;

    // Transactions
    AddPartitionsToTxn(it), Response => transactions::add_partitions(context, it, version).await;
    AddOffsetsToTxn(it), Response => transactions::add_offsets(context, &it, version).await;
    TxnOffsetCommit(it), Response => txn_offset_commit::handle(context, it, version).await;
    EndTxn(it), Response => transactions::end(context, &it, version).await;
    WriteTxnMarkers(it), Response => transactions::admin::write_markers(context, it).await;
    DescribeTransactions(it), Response => transactions::admin::describe(context, it).await;
    ListTransactions(it), Response => transactions::admin::list(context, it).await;

    // Security
    DescribeAcls(it), Request => acls::describe(context, it);
    CreateAcls(it), Request => acls::create(context, it).await;
    DeleteAcls(it), Request => acls::delete(context, it).await;
    DescribeUserScramCredentials(it), Request => scram_credentials::describe(context, it);
    AlterUserScramCredentials(it), Request => scram_credentials::alter(context, it).await;
    SaslHandshake(_), Request => security::misplaced_handshake();
    SaslAuthenticate(_), Request => security::misplaced_token();
    DescribeClientQuotas(it), Request => client_quotas::describe(context, &it);
    AlterClientQuotas(it), Request => client_quotas::alter(context, it).await;
    CreateDelegationToken(_), Request => delegation_tokens::create();
    RenewDelegationToken(_), Request => delegation_tokens::renew();
    ExpireDelegationToken(_), Request => delegation_tokens::expire();
    DescribeDelegationToken(_), Request => delegation_tokens::describe();
}
