//! Requests about the certificate authority of the cluster.
//!
//! - The key of an authority is durable on one node before its certificate is proposed.
//! - A key is sent only to a node that has proved its registered key, so only within TLS.
//! - An authority is activated once all reachable nodes have its key, and the old one is retired once they all serve certificates of
//!   the new one. Nodes that were down catch up before they serve.

use super::access::{Cluster, Permit, op};
use super::audit::{self, Event, Outcome};
use crate::security::limits::certificates::{
    AUTHORITY_CALL_WAIT_MAX, AUTHORITY_LIFETIME_SECONDS, DAY_SECONDS, FOLLOW_INTERVAL,
    FOLLOW_WAIT_MAX,
};
use crate::{NodeContext, RequestContext};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::supervisor::{blocking, propagate};
use laminarmq_broker_node::cluster::control::authorities::{
    AuthorityRequest, AuthorityState, ListedAuthority,
};
use laminarmq_broker_node::cluster::control::{ControlError, Request};
use laminarmq_broker_node::disk::authority_files::{AuthorityFiles, certificate_of};
use laminarmq_metadata::{
    Applied, Authorities, AuthorityCommand, Command, SecurityCommand, SecurityRejection,
    StoredAuthority,
};
use laminarmq_security::tls::Authority;
use laminarmq_types::access::Principal;
use laminarmq_types::ids::NodeId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::task::JoinSet;
use tokio::time::timeout;

type Handled<T> = Result<T, ControlError>;

/// How far a node has followed an authority.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Progress {
    Behind,
    /// It has the key, and lists the certificate in `ca.pem`.
    Ready,
    Serving,
    /// It has no managed certificate, so nothing waits for it.
    Unconcerned,
}

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: AuthorityRequest,
) -> Handled<Value> {
    let node = context.node;
    let permit = |what, number| {
        context.permit_for(
            op::Alter,
            Cluster,
            &format!("{what} certificate authority {number}"),
        )
    };
    match request {
        AuthorityRequest::List => {}
        AuthorityRequest::Rotate { number } => rotate(node, permit("add", number)?, number).await?,
        AuthorityRequest::Activate { number } => {
            activate(node, permit("activate", number)?, number).await?;
        }
        AuthorityRequest::Key { number } => return key(context, number).await,
        AuthorityRequest::Progress { number } => {
            require_node(context)?;
            return Ok(json!(progress(node, number).await?));
        }
    }
    Ok(json!(list(node)?))
}

pub(crate) fn current(node: &NodeContext) -> Arc<Authorities> {
    Arc::clone(&node.image().security().authorities)
}

fn list(node: &NodeContext) -> Handled<Vec<ListedAuthority>> {
    let state = current(node);
    if state.active().is_none() {
        return Err(ControlError::refused(
            "the cluster has no certificate authority of its own; `laminarmq serve --secure` makes one, unless it is given --tls-cert",
        ));
    }
    let all = [
        (AuthorityState::Active, state.active()),
        (AuthorityState::Next, state.next()),
        (AuthorityState::Previous, state.previous()),
    ];
    let listed = all.into_iter().filter_map(|(state, stored)| {
        let certificate = certificate_of(stored?).ok()?;
        Some(ListedAuthority {
            number: stored?.number,
            state,
            expires: certificate.not_after,
            certificate: certificate.pem(),
            subject: certificate.subject,
        })
    });
    Ok(listed.collect())
}

async fn rotate(node: &NodeContext, _: Permit<op::Alter, Cluster>, number: u32) -> Handled<()> {
    list(node)?;
    require_managed(node)?;
    let state = current(node);
    if state.next().is_none_or(|it| it.number != number) {
        if state.highest_number().checked_add(1) != Some(number) {
            return Err(changed());
        }
        add(node, number).await?;
    }
    // The activation insists on it. Here it only makes `ca.pem` current when the command returns.
    let _ = wait_for(node, number, Progress::Ready).await;
    Ok(())
}

async fn activate(node: &NodeContext, _: Permit<op::Alter, Cluster>, number: u32) -> Handled<()> {
    require_managed(node)?;
    let is =
        |slot: Option<&StoredAuthority>| slot.is_some_and(|authority| authority.number == number);
    if is(current(node).next()) {
        wait_for(node, number, Progress::Ready).await?;
        commit(node, AuthorityCommand::Activate(number)).await?;
    }
    let state = current(node);
    if !is(state.active()) {
        return Err(changed());
    }
    if let Some(previous) = state.previous() {
        wait_for(node, number, Progress::Serving).await?;
        commit(node, AuthorityCommand::Retire(previous.number)).await?;
    }
    Ok(())
}

fn changed() -> ControlError {
    ControlError::unavailable(
        "the certificate authorities have changed meanwhile; see `laminarmq cluster ca list`",
    )
}

fn is_managed(node: &NodeContext) -> bool {
    node.security.tls.connect_ca().is_some()
}

/// Another node would not hand the key on, or keep it current.
fn require_managed(node: &NodeContext) -> Handled<()> {
    if is_managed(node) {
        Ok(())
    } else {
        Err(ControlError::unavailable(format_args!(
            "node {} does not use the cluster's certificate authority; connect to one that runs with --secure and without --tls-cert",
            node.node_id
        )))
    }
}

fn require_node(context: RequestContext<'_>) -> Handled<()> {
    if matches!(context.caller.principal, Principal::Node(_)) {
        return Ok(());
    }
    const REASON: &str =
        "only the nodes of the cluster may ask about the key of its certificate authority";
    record(context, Outcome::Denied, REASON);
    Err(ControlError::Denied(REASON.to_owned()))
}

fn record(context: RequestContext<'_>, outcome: Outcome, detail: &str) {
    let event = Event {
        request: context.request,
        operation: "ClusterAction",
        resource: "Cluster:kafka-cluster",
        outcome,
        detail,
    };
    audit::record(context, event);
}

fn find(node: &NodeContext, number: u32) -> Option<StoredAuthority> {
    current(node).all().find(|it| it.number == number).cloned()
}

async fn key(context: RequestContext<'_>, number: u32) -> Handled<Value> {
    require_node(context)?;
    let stored = find(context.node, number).ok_or_else(changed)?;
    let read = with_files(context.node, move |files| Ok(files.read_key(&stored).ok())).await?;
    let Some(authority) = read else {
        return Ok(Value::Null);
    };
    let detail = format!("get the key of certificate authority {number}");
    record(context, Outcome::Allowed, &detail);
    Ok(json!(authority.key().expose()))
}

async fn progress(node: &NodeContext, number: u32) -> Handled<Progress> {
    if !is_managed(node) {
        return Ok(Progress::Unconcerned);
    }
    let Some(stored) = find(node, number) else {
        return Ok(Progress::Behind);
    };
    let identity = node.security.tls.identity();
    let check = move |files: &AuthorityFiles| {
        let authority = files.read_key(&stored).ok();
        Ok(match authority.filter(|_| files.bundle_has(&stored)) {
            None => Progress::Behind,
            Some(it)
                if identity.is_some_and(|own| own.leaf().names_as_issuer(it.certificate())) =>
            {
                Progress::Serving
            }
            Some(_) => Progress::Ready,
        })
    };
    with_files(node, check).await
}

/// Waits for this node, and for the others that respond.
async fn wait_for(node: &NodeContext, number: u32, wanted: Progress) -> Handled<()> {
    let deadline = node.env.monotonic() + FOLLOW_WAIT_MAX;
    loop {
        let others = ask_others::<Progress>(node, AuthorityRequest::Progress { number }).await;
        let others = (others.into_iter()).filter_map(|(id, it)| Some((id.get(), it.ok()?)));
        let mut all = others.chain([(node.node_id, progress(node, number).await?)]);
        let Some((late, _)) = all.find(|(_, progress)| *progress < wanted) else {
            return Ok(());
        };
        if node.env.monotonic() >= deadline {
            return Err(ControlError::unavailable(format_args!(
                "node {late} has not taken over certificate authority {number} yet; see its log, and repeat the command"
            )));
        }
        pause(FOLLOW_INTERVAL).await;
    }
}

/// Asks all other nodes at the same time.
pub(crate) async fn ask_others<T: DeserializeOwned + Send + 'static>(
    node: &NodeContext,
    request: AuthorityRequest,
) -> Vec<(NodeId, Handled<T>)> {
    let cluster = &node.cluster;
    let mut calls = JoinSet::new();
    for other in cluster.others() {
        let cluster = cluster.clone();
        let request = Request::Authority(request.clone());
        calls.spawn(async move {
            let response = timeout(
                AUTHORITY_CALL_WAIT_MAX,
                cluster.call_secure(other, &request),
            )
            .await;
            let late = |_| Err(ControlError::unavailable("no response"));
            (other, response.unwrap_or_else(late))
        });
    }
    let mut responses = Vec::new();
    while let Some(joined) = calls.join_next().await {
        responses.extend(propagate(joined));
    }
    responses.sort_by_key(|(other, _)| *other);
    responses
}

/// Makes an authority and proposes it. Afterwards one has this number, but it may be that of another node.
pub(crate) async fn add(node: &NodeContext, number: u32) -> Handled<()> {
    let now = node.security.tls.now();
    let create = move |files: &AuthorityFiles| {
        let authority = Authority::generate(now - DAY_SECONDS..=now + AUTHORITY_LIFETIME_SECONDS);
        let authority = authority.map_err(|error| error.to_string())?;
        let certificate = authority.certificate().der().to_vec();
        let stored = StoredAuthority {
            number,
            certificate,
        };
        files.write_key(&stored, &authority.key()).map(|()| stored)
    };
    let stored = with_files(node, create).await?;
    commit(node, AuthorityCommand::Add(stored)).await
}

/// A conflict is no error: the callers look at the state afterwards.
async fn commit(node: &NodeContext, command: AuthorityCommand) -> Handled<()> {
    let command = Command::Security(SecurityCommand::Authorities(command));
    match node.controller.propose(command).await {
        Ok(Applied::Security(Ok(()) | Err(SecurityRejection::Conflict(_)))) => Ok(()),
        Ok(Applied::Security(Err(rejection))) => Err(ControlError::refused(rejection)),
        Ok(_) => Err(changed()),
        Err(error) => Err(ControlError::unavailable(format_args!(
            "cannot change the certificate authorities: {error}; check that a majority of the nodes is running"
        ))),
    }
}

/// Runs `work` on a thread that may block. Its error becomes [`ControlError::Refused`].
pub(crate) async fn with_files<T: Send + 'static>(
    node: &NodeContext,
    work: impl FnOnce(&AuthorityFiles) -> Result<T, String> + Send + 'static,
) -> Handled<T> {
    let files = AuthorityFiles::of(&node.config.data_dir);
    let done = blocking(move || work(&files).map_err(ControlError::Refused)).await;
    done.unwrap_or_else(|| Err(ControlError::unavailable("the node is stopping")))
}
