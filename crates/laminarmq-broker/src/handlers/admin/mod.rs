//! Administrative requests other than the creation and deletion of topics, one file per API.
//!
//! Changes of the metadata run in the order of the requests, like changes of topics. Requests to partitions
//! run in the order of the responses.

mod alter_configs;
mod create_partitions;
mod deferred;
mod delete_records;
mod describe_cluster;
mod describe_configs;
mod describe_log_dirs;
mod list_config_resources;
mod node_settings;
mod offset_for_leader_epoch;
mod resources;
mod update_features;

use super::{Peer, Started, encode, ready, security};
use crate::context::Context;
use bytes::Bytes;
pub(crate) use deferred::Deferred;
use laminarmq_kafka::{AnyRequest, EncodeError, RequestHeader};
use resources::{CLIENT_METRICS, GROUP, LOGGER, NODE, Refused, TOPIC, resource_of};

/// See [`super::start`].
pub(super) async fn start(
    context: &Context,
    peer: &Peer,
    header: RequestHeader,
    request: AnyRequest,
) -> Started {
    match request {
        AnyRequest::DescribeConfigs(request) => ready(
            context,
            &header,
            &describe_configs::handle(context, peer, request),
        ),
        AnyRequest::AlterConfigs(request) => ready(
            context,
            &header,
            &alter_configs::replace(context, request).await,
        ),
        AnyRequest::IncrementalAlterConfigs(request) => ready(
            context,
            &header,
            &alter_configs::edit(context, request).await,
        ),
        AnyRequest::CreatePartitions(request) => ready(
            context,
            &header,
            &create_partitions::handle(context, request).await,
        ),
        AnyRequest::UpdateFeatures(request) => ready(
            context,
            &header,
            &update_features::handle(context, request).await,
        ),
        AnyRequest::DescribeCluster(request) => ready(
            context,
            &header,
            &describe_cluster::handle(context, peer, &request),
        ),
        AnyRequest::DeleteRecords(request) => {
            Started::Admin(header, Deferred::DeleteRecords(request))
        }
        AnyRequest::OffsetForLeaderEpoch(request) => {
            Started::Admin(header, Deferred::Epochs(request))
        }
        AnyRequest::DescribeLogDirs(request) => Started::Admin(header, Deferred::LogDirs(request)),
        AnyRequest::ListConfigResources(request) => ready(
            context,
            &header,
            &list_config_resources::handle(context, peer, &request, header.api_version),
        ),
        other => security::start(context, header, other).await,
    }
}

/// See [`super::finish`].
pub(super) async fn finish(
    context: &Context,
    header: &RequestHeader,
    request: Deferred,
) -> Result<Vec<Bytes>, EncodeError> {
    match request {
        Deferred::DeleteRecords(request) => encode(
            context,
            header,
            &delete_records::handle(context, request).await,
        ),
        Deferred::Epochs(request) => {
            let response = offset_for_leader_epoch::handle(context, request).await;
            encode(context, header, &response)
        }
        Deferred::LogDirs(request) => encode(
            context,
            header,
            &describe_log_dirs::handle(context, request).await,
        ),
    }
}
