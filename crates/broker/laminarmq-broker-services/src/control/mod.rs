//! The table of [control requests](laminarmq_broker_node::cluster::control): the right that each needs, and its service.

pub mod node_port;

use crate::configs::chosen;
use crate::membership::{Consent, replication};
use crate::monitoring::{self, connections, usage};
use crate::queues::{declared, leaders};
use crate::security::access::{Cluster, Denied, Permit, Topic, op};
use crate::security::audit::Outcome;
use crate::security::logins::sessions;
use crate::security::{authorities, explain, passwords, tokens};
use crate::{
    Origin, Principal, RequestContext, backup, clock_checks, disks, founding, membership, mirrors,
    topic_restore,
};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use laminarmq_broker_node::cluster::control::{self, ControlError, NodeId, NodeState, Request};
use laminarmq_control::queues::share_response;
use laminarmq_control::queues::shares::ShareRequest;
use laminarmq_metadata::access::Resource;
use laminarmq_metadata::balance::Scope;
use laminarmq_types::access::Operation;
use laminarmq_types::loss::Loss;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Returns the response to a request without its length.
// An `async fn` is compiled in each crate that awaits it. This one reaches most services.
#[inline(never)]
pub fn respond<'a>(context: RequestContext<'a>, request: &'a [u8]) -> BoxFuture<'a, Bytes> {
    Box::pin(decode_and_handle(context, request))
}

async fn decode_and_handle(context: RequestContext<'_>, request: &[u8]) -> Bytes {
    let response = async {
        let (request, attachment) = Request::decode_with(request).ok_or_else(|| {
            ControlError::refused("the node does not understand the request; check the versions")
        })?;
        let context = context.with_request(name(&request));
        tracing::debug!(caller = %context.caller, request = context.request, "received a control request");
        admit(context, &request)?;
        handle(context, request, attachment).await
    };
    response
        .await
        .unwrap_or_else(|error| control::frame(&[], &Err::<(), ControlError>(error)))
}

fn name(request: &Request) -> &'static str {
    match request {
        Request::Describe => "DescribeNodes",
        Request::Locate => "LocateNodes",
        Request::ApiAddress => "LocateApi",
        Request::EndSession { .. } => "EndSession",
        Request::Join { .. } => "JoinNode",
        Request::SetState { .. } | Request::Shrink { .. } => "SetNodeState",
        Request::Progress(_) => "DescribeMoves",
        Request::Rebalance { .. } => "Rebalance",
        Request::AlterReplication { .. } => "AlterReplication",
        Request::Health => "DescribeDisk",
        Request::Discard { .. } => "DiscardCorrupt",
        Request::DiscardLost { .. } => "DiscardLost",
        Request::ConfirmTime => "ConfirmTime",
        Request::ConfirmNew => "ConfirmNewCluster",
        Request::Connections { .. } => "ListConnections",
        Request::ChosenConfigs { .. } => "DescribeChosenConfigs",
        Request::Token(_) => "Token",
        Request::Authority(_) => "Authority",
        Request::Explain(_) => "ExplainAcl",
        Request::Passwords(_) => "ComparePasswords",
        Request::Usage(_) => "DescribeUsage",
        Request::Queue(request) => declared::name(request),
        Request::Share(_) => "SharePartition",
        Request::Backup(request) => backup::name(request),
        Request::Restore(_) => "RestoreTopic",
        Request::Mirror(_) => "Mirror",
    }
}

/// Whether the caller is on the port for nodes of a secured node without a registered key: a node that is joining, or one that is
/// not secured yet. ACLs and their mode are for clients, and do not apply to it.
fn is_unregistered(context: RequestContext<'_>) -> bool {
    match (&context.caller.principal, context.caller.origin) {
        (Principal::Candidate, _) => true,
        (Principal::Anonymous, Origin::NodePort { .. }) => context.node.config.is_secured(),
        _ => false,
    }
}

/// Limits unregistered nodes to what they need.
fn admit(context: RequestContext<'_>, request: &Request) -> Result<(), ControlError> {
    let principal = &context.caller.principal;
    let is_needed = match request {
        Request::Describe | Request::Locate => true,
        Request::Join { .. } | Request::Token(_) => *principal == Principal::Candidate,
        _ => false,
    };
    if is_needed || !is_unregistered(context) {
        return Ok(());
    }
    let denied = cluster_action_denied(principal);
    context.record_denial(&denied, Outcome::Denied, "no registered key");
    Err(ControlError::Denied(
        "the node is secured, and serves this request on its port for nodes only to nodes with a registered key; \
         to join, use --secure and --join-token-file; for commands, use the port for clients"
            .to_owned(),
    ))
}

fn permit_to_find_nodes(
    context: RequestContext<'_>,
) -> Result<Permit<op::Describe, Cluster>, Denied> {
    if is_unregistered(context) {
        RequestContext::internal(context.node).permit(op::Describe, Cluster)
    } else {
        context.permit(op::Describe, Cluster)
    }
}

/// Returns the response with its length.
async fn handle(
    context: RequestContext<'_>,
    request: Request,
    attachment: &[u8],
) -> Result<Bytes, ControlError> {
    let describe = || context.permit(op::Describe, Cluster);
    let find_nodes = || permit_to_find_nodes(context);
    let alter = |detail: String| context.permit_for(op::Alter, Cluster, &detail);
    let value = match request {
        Request::Describe => json!(membership::describe(context, find_nodes()?)?),
        // A single node responds too, so that a node of a cluster notices that --join names it.
        Request::Locate => json!(membership::locate(context, find_nodes()?)),
        Request::Join {
            node,
            address,
            directory,
            level,
        } => {
            let permit = context.permit_for(op::ClusterAction, Cluster, &address)?;
            json!(membership::join(context, permit, node, address, directory, level).await?)
        }
        Request::SetState { node, state } => {
            let permit = alter(format!("node={node} state={state:?}"))?;
            membership::set_state(context, permit, (node, state), Consent::KeepReplicas).await?;
            Value::Null
        }
        Request::Shrink {
            node,
            state,
            dry_run,
        } => shrink(context, node, state, dry_run).await?,
        Request::Progress(it) => json!(membership::remaining(context, describe()?, &it).await?),
        Request::Rebalance {
            dry_run,
            includes_pinned,
        } => {
            let permit = alter(format!("dry_run={dry_run}"))?;
            let scope = scope_of_rebalance(includes_pinned);
            json!(membership::rebalance(context, permit, scope, dry_run).await?)
        }
        Request::AlterReplication {
            topic,
            replicas,
            dry_run,
        } => alter_replication(context, &topic, replicas.into(), dry_run).await?,
        Request::ApiAddress => json!(context.node.clients.api_address),
        Request::EndSession { expires_ms } => end_session(context, expires_ms)?,
        Request::Health => json!(monitoring::report(context, describe()?).await),
        Request::Discard {
            topic,
            partition,
            fingerprint,
        } => discard_corrupt(context, &topic, partition, fingerprint).await?,
        Request::DiscardLost {
            topic,
            partitions,
            loss,
        } => discard_lost(context, topic, partitions, loss).await?,
        Request::ConfirmTime => json!(clock_checks::confirm(context, alter(String::new())?).await?),
        Request::ConfirmNew => json!(founding::confirm(context.node, alter(String::new())?).await?),
        Request::Connections { before } => json!(connections::list(context, describe()?, before)),
        Request::ChosenConfigs { after } => json!(chosen::page(context, after.as_deref())),
        Request::Token(request) => tokens::handle(context, request).await?,
        Request::Authority(request) => authorities::handle(context, request).await?,
        Request::Explain(request) => explain::handle(context, request)?,
        Request::Passwords(it) => passwords::handle(context, it)?,
        Request::Usage(request) => usage::handle(context, request).await?,
        Request::Queue(request) => Box::pin(declared::handle(context, request)).await?,
        Request::Share(request) => return Box::pin(serve_other_node(context, request)).await,
        Request::Backup(request) => Box::pin(backup::handle(context, request)).await?,
        Request::Mirror(request) => Box::pin(mirrors::handle(context, request, attachment)).await?,
        Request::Restore(request) => Box::pin(topic_restore::handle(context, request)).await?,
    };
    Ok(control::frame(&[], &Ok::<_, ControlError>(value)))
}

fn end_session(context: RequestContext<'_>, expires_ms: i64) -> Result<Value, ControlError> {
    let ended = sessions::end(context, expires_ms);
    Ok(json!(ended.map_err(|error| ControlError::Unavailable(
        error.to_string()
    ))?))
}

async fn alter_replication(
    context: RequestContext<'_>,
    topic: &str,
    replicas: usize,
    dry_run: bool,
) -> Result<Value, ControlError> {
    let detail = format!("topic={topic} replicas={replicas} dry_run={dry_run}");
    let permit = context.permit_for(op::Alter, Cluster, &detail)?;
    let moves = replication::alter(context, permit, topic, replicas, dry_run).await?;
    Ok(json!(moves))
}

async fn shrink(
    context: RequestContext<'_>,
    node: NodeId,
    state: NodeState,
    dry_run: bool,
) -> Result<Value, ControlError> {
    let detail = format!("node={node} state={state:?} lower_replication=true dry_run={dry_run}");
    let permit = context.permit_for(op::Alter, Cluster, &detail)?;
    let consent = if dry_run {
        Consent::DryRun
    } else {
        Consent::LowerReplicas
    };
    Ok(json!(
        membership::set_state(context, permit, (node, state), consent).await?
    ))
}

async fn discard_corrupt(
    context: RequestContext<'_>,
    topic: &str,
    partition: i32,
    fingerprint: u64,
) -> Result<Value, ControlError> {
    let detail = format!("partition={partition}");
    let permit = context.permit_for(op::DeleteRecords, Topic(topic), &detail)?;
    disks::discard(context, permit, partition, fingerprint).await?;
    Ok(Value::Null)
}

async fn discard_lost(
    context: RequestContext<'_>,
    topic: String,
    partitions: BTreeSet<u32>,
    loss: Option<Loss>,
) -> Result<Value, ControlError> {
    let detail = format!("topic={topic} partitions={}", partitions.len());
    let permit = context.permit_for(op::Alter, Cluster, &detail)?;
    disks::discard_partitions(context, permit, topic, partitions, loss).await?;
    Ok(Value::Null)
}

/// The asking node has authorized its client. No ACL allows a client to send the request itself.
async fn serve_other_node(
    context: RequestContext<'_>,
    request: ShareRequest,
) -> Result<Bytes, ControlError> {
    let principal = &context.caller.principal;
    if *principal != Principal::Broker {
        let denied = cluster_action_denied(principal);
        context.record_denial(&denied, Outcome::Denied, "only for nodes");
        return Err(ControlError::Denied(
            "only the nodes of the cluster send this request".to_owned(),
        ));
    }
    let result = leaders::serve(context.node, request).await;
    Ok(share_response::encode(result))
}

fn scope_of_rebalance(includes_pinned: bool) -> Scope {
    if includes_pinned {
        Scope::All
    } else {
        Scope::Balance
    }
}

fn cluster_action_denied(principal: &Principal) -> Denied {
    Denied::new(
        principal,
        Operation::ClusterAction,
        Cluster::TYPE,
        Cluster.name(),
    )
}
