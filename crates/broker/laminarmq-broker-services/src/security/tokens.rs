//! Requests about join tokens and the keys of nodes.

use super::access::{self, Permit, op};
use crate::{NodeContext, RequestContext};
use laminarmq_broker_node::cluster::Cluster;
use laminarmq_broker_node::cluster::control::ControlError;
use laminarmq_broker_node::cluster::control::tokens::{
    Adoption, TOKEN_LIFETIME_MAX, TokenInfo, TokenRequest, TokenVerifier,
};
use laminarmq_broker_node::cluster::trust::{KnownKeys, Registered, Registration};
use laminarmq_metadata::{
    Applied, Command, JoinToken, NodeKeyCommand, NodeKeys, PassVerifier, SecurityCommand,
};
use laminarmq_security::node::pass_id;
use laminarmq_types::access::PublicKey;
use laminarmq_types::ids::METADATA_GROUP;
use laminarmq_types::time::millis;
use serde_json::{Value, json};

type Handled<T> = Result<T, ControlError>;
type MayAlter = Permit<op::Alter, access::Cluster>;
type MayDescribe = Permit<op::Describe, access::Cluster>;

pub(crate) async fn handle(context: RequestContext<'_>, request: TokenRequest) -> Handled<Value> {
    let node = context.node;
    let may_alter = |detail: String| context.permit_for(op::Alter, access::Cluster, &detail);
    let may_describe = || context.permit(op::Describe, access::Cluster);
    Ok(match request {
        TokenRequest::Add {
            verifier,
            lifetime_ms,
        } => {
            let permit = may_alter(format!("add the token {}", pass_id(&verifier.public.0)))?;
            json!(add(node, permit, &verifier, lifetime_ms).await?)
        }
        TokenRequest::List => json!(list(node, may_describe()?)),
        TokenRequest::Revoke { id } => {
            let id = Some(id).filter(|it| it.len() == pass_id(&[0; 32]).len());
            let id = id.unwrap_or_default().to_ascii_lowercase();
            let permit = may_alter(format!("revoke the token {}", id.escape_debug()))?;
            json!(revoke(node, permit, &id).await?)
        }
        TokenRequest::Adoption => json!(adoption(node, may_describe()?)),
    })
}

fn now_ms(node: &NodeContext) -> u64 {
    u64::try_from(node.env.now_ms()).unwrap_or(0)
}

/// The tokens that have not expired, and then the secret.
fn passes(keys: &NodeKeys, now_ms: u64) -> Vec<(PublicKey, TokenInfo)> {
    let tokens = keys.tokens().filter(|it| it.expires_ms > now_ms);
    let mut passes: Vec<_> = tokens
        .map(|it| (it.verifier.public, Some(it.expires_ms - now_ms)))
        .collect();
    passes.sort_by_key(|it| it.1);
    passes.extend(keys.secret().map(|it| (it.public, None)));
    let describe = |(public, expires_in_ms): (PublicKey, _)| {
        let id = pass_id(&public.0);
        (public, TokenInfo { id, expires_in_ms })
    };
    passes.into_iter().map(describe).collect()
}

async fn add(
    node: &NodeContext,
    _: MayAlter,
    verifier: &TokenVerifier,
    lifetime_ms: u64,
) -> Handled<TokenInfo> {
    if !node.cluster.has_port {
        return Err(ControlError::refused(
            "the broker is a single node; restart it with --cluster-listen HOST:PORT, so that others can join it",
        ));
    }
    if !(1..=millis(TOKEN_LIFETIME_MAX)).contains(&lifetime_ms) {
        return Err(ControlError::refused(
            "a token must expire after more than 0 seconds and at most 30 days",
        ));
    }
    let now_ms = now_ms(node);
    let token = JoinToken {
        verifier: PassVerifier {
            public: verifier.public,
            confirmation_key: verifier.confirmation_key,
        },
        expires_ms: now_ms + lifetime_ms,
    };
    commit(node, NodeKeyCommand::AddToken { token, now_ms }).await?;
    Ok(TokenInfo {
        id: pass_id(&verifier.public.0),
        expires_in_ms: Some(lifetime_ms),
    })
}

fn list(node: &NodeContext, _: MayDescribe) -> Vec<TokenInfo> {
    let passes = passes(&node.image().security().node_keys, now_ms(node));
    passes.into_iter().map(|it| it.1).collect()
}

async fn revoke(node: &NodeContext, _: MayAlter, id: &str) -> Handled<TokenInfo> {
    let passes = passes(&node.image().security().node_keys, now_ms(node));
    let Some((public, info)) = passes.into_iter().find(|it| it.1.id == id) else {
        return Err(ControlError::refused(
            "no token has this id, or it has expired or was revoked; see `laminarmq cluster token list`",
        ));
    };
    commit(node, NodeKeyCommand::Revoke(public)).await?;
    Ok(info)
}

fn adoption(node: &NodeContext, _: MayDescribe) -> Adoption {
    let image = node.image();
    match image.security().node_keys.book() {
        book if book.is_required => Adoption::Complete,
        book if book.keys.is_empty() => Adoption::Plaintext,
        book => Adoption::Incomplete(book.missing(image.registry())),
    }
}

/// A command that does not fit the state is `Refused`.
pub async fn commit(node: &NodeContext, command: NodeKeyCommand) -> Handled<()> {
    let command = Command::Security(SecurityCommand::NodeKeys(command));
    match node.controller.propose(command).await {
        Ok(Applied::Security(result)) => result.map_err(ControlError::refused),
        // Another node returned a wrong log index.
        Ok(_) => Err(ControlError::unavailable("the metadata has changed")),
        Err(error) => Err(ControlError::unavailable(format_args!(
            "cannot change the metadata: {error}; see `laminarmq cluster health`"
        ))),
    }
}

/// Whether this node can propose a key now.
pub fn registers_keys(node: &NodeContext) -> bool {
    let route = node.router.route(METADATA_GROUP);
    let image = node.image();
    route.is_some_and(|it| it.watch.status().leads) && image.registry().is_founded()
}

/// Registers the key of a node that has proved a pass to this one.
pub(crate) async fn register(
    context: RequestContext<'_>,
    registration: &Registration,
) -> Handled<Registered> {
    let Registration {
        node, key, pass, ..
    } = *registration;
    let cluster = &context.node.cluster;
    // A process does not ask the node whose id it has. If that is the leader, the others must tell it.
    let claims_leader = cluster.leaders.node(METADATA_GROUP) == Some(node);
    if claims_leader && is_in_use(cluster, registration) {
        return Ok(Registered::InUse);
    }
    if !cluster.has_port || !registers_keys(context.node) {
        let reason = "waiting for the leader of the metadata".to_owned();
        return Ok(Registered::Later(reason));
    }
    let image = context.node.image();
    if image.registry().removed.contains(&node) {
        return Err(ControlError::refused(format_args!(
            "node {node} was removed from the cluster, and ids are not used again; join with an empty data directory and without \
             --node-id, or with a new one"
        )));
    }
    if !image.registry().nodes.contains_key(&node) {
        return Err(ControlError::refused(format_args!(
            "the cluster has no node {node}; start this one with --join and an empty data directory"
        )));
    }
    if is_in_use(cluster, registration) {
        return Ok(Registered::InUse);
    }
    let pass_id = pass_id(&pass.0);
    let detail =
        format!("register the key {key} of node {node}, with the token or secret {pass_id}");
    context.permit_for(op::ClusterAction, access::Cluster, &detail)?;
    let pass = Some(pass);
    match commit(context.node, NodeKeyCommand::Register { node, key, pass }).await {
        Ok(()) => {
            tracing::info!(%node, %key, token = pass_id, "registered the key of a node");
            Ok(Registered::Yes(cluster.trust.with(KnownKeys::clone)))
        }
        // If the pass was revoked meanwhile, the next attempt fails at its proof.
        Err(error) => Ok(Registered::Later(error.to_string())),
    }
}

/// Whether another process runs as the node. A token must not take its id, for example after a service file was copied.
fn is_in_use(
    cluster: &Cluster,
    Registration {
        node, directory, ..
    }: &Registration,
) -> bool {
    let is_pinned =
        |it: &KnownKeys| it.book.keys.contains_key(node) && it.secures(cluster.me, *node);
    let is_other =
        cluster.trust.with(is_pinned) || !cluster.directories.is_registered(*node, directory);
    *node == cluster.me || (is_other && !cluster.liveness.unreachable_nodes().contains(node))
}
