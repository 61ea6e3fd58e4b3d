//! Registers the key of this node with the leader of the metadata, and keeps the keys of the others up to date on the disk.
//!
//! It runs from the start of the node on: once TLS is required, a node without a registered key reaches no other one.

use super::Cluster;
use super::control::{ControlError, Request};
use super::nodes::Contacts;
use super::trust::{KnownKeys, NodeRequest, Registered, Standing};
use crate::base::env::{Env, pause};
use crate::base::supervisor::blocking;
use crate::config::HostPort;
use crate::limits::security::nodes::{KEY_RETRY_WAIT, KEY_SEARCH_INTERVAL, PASS_REJECTED_WAIT};
use crate::limits::{EPOCH_LENGTH, REJECTED_WAIT_MAX};
use laminarmq_types::ids::NodeId;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

const REPLACED: &str = "the cluster has registered another key for this node, so another process has its id or has had it; to \
    return to this data directory, stop that process, and start this one with --join-token-file and the output of `laminarmq \
    cluster token`";

impl Cluster {
    /// Sends a control request to another node, over TLS with the registered keys of both nodes. It never uses plaintext.
    pub async fn call_secure<T: DeserializeOwned>(
        &self,
        node: NodeId,
        request: &Request,
    ) -> Result<T, ControlError> {
        let has_key = self.trust.with(|it| it.book.keys.contains_key(&node));
        let address = self.nodes.addresses().remove(&node);
        match address.filter(|_| has_key && self.trust.standing() == Standing::Registered) {
            Some(address) => self.trust.ask_node(node, &address, request).await,
            None => Err(ControlError::unavailable(format_args!(
                "node {node} or this node has not registered its key yet"
            ))),
        }
    }

    /// Makes the known keys durable, and returns them.
    pub async fn save_keys(&self) -> Result<KnownKeys, String> {
        let files = Arc::clone(&self.key_files);
        let trust = Arc::clone(&self.trust);
        let saved = blocking(move || files.save(&trust)).await;
        saved.unwrap_or_else(|| Err("the runtime ended".to_owned()))
    }
}

/// Runs until `stopping`, and until the keys are saved.
pub(super) async fn save(cluster: Cluster, mut stopping: watch::Receiver<bool>) {
    loop {
        let is_last = *stopping.borrow();
        let saved = cluster.save_keys().await;
        if is_last {
            return;
        }
        let due = async {
            match saved {
                Ok(saved) => cluster.trust.until(|it| *it != saved).await,
                Err(error) => {
                    tracing::warn!(error, "cannot save the keys of the nodes, retrying");
                    pause(EPOCH_LENGTH).await;
                }
            }
        };
        tokio::select! {
            () = due => {}
            is_dropped = async { stopping.wait_for(|stop| *stop).await.is_err() } => if is_dropped {
                return;
            },
        }
    }
}

/// What the other nodes have responded in one round.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Registered,
    /// An error, unless it ends within this time.
    Rejected(String, Duration),
    Waiting(String),
}

struct Enrollment {
    cluster: Cluster,
    contacts: Vec<HostPort>,
}

/// Runs until the key cannot be registered; the reason is then in the trust of `cluster`.
pub(super) async fn run(cluster: Cluster, contacts: Option<Contacts>, env: Env) {
    let contacts = contacts.map(|it| it.0).unwrap_or_default();
    let trust = Arc::clone(&cluster.trust);
    let enrollment = Enrollment { cluster, contacts };
    let mut rejected_since = None;
    let mut logged = String::new();
    let mut search_at = env.monotonic() + KEY_SEARCH_INTERVAL;
    loop {
        let began = env.monotonic();
        let outcome = match trust.standing() {
            Standing::Removed => return,
            Standing::Registered if began >= search_at => {
                enrollment.search_keys().await;
                search_at = env.monotonic() + KEY_SEARCH_INTERVAL;
                Outcome::Registered
            }
            Standing::Registered => Outcome::Registered,
            Standing::Unregistered => enrollment.register().await,
        };
        let since = rejected_since.take().unwrap_or(began);
        match outcome {
            _ if trust.standing() != Standing::Unregistered => {}
            Outcome::Rejected(reason, wait) if began.saturating_sub(since) >= wait => {
                return trust.fail(reason);
            }
            Outcome::Rejected(..) => rejected_since = Some(since),
            Outcome::Waiting(reason) if reason != logged => {
                tracing::info!(
                    reason,
                    "the key of this node is not registered yet, retrying"
                );
                logged = reason;
            }
            Outcome::Waiting(_) | Outcome::Registered => {}
        }
        pause(KEY_RETRY_WAIT).await;
    }
}

impl Enrollment {
    /// Sends a request to all other nodes and to `contacts` at the same time.
    fn ask_all<T: DeserializeOwned + Send + 'static>(
        &self,
        contacts: &[HostPort],
        request: NodeRequest,
    ) -> JoinSet<Result<T, ControlError>> {
        let mut addresses = self.cluster.nodes.addresses();
        addresses.remove(&self.cluster.me);
        let mut addresses: Vec<_> = addresses.into_values().collect();
        let more = contacts.iter().filter(|it| !addresses.contains(it));
        addresses.extend(more.cloned().collect::<Vec<_>>());
        let request = Arc::new(request);
        let ask = |address: HostPort| {
            let trust = Arc::clone(&self.cluster.trust);
            let request = Arc::clone(&request);
            async move { Ok(trust.ask(&address, &request).await?.0) }
        };
        addresses.into_iter().map(ask).collect()
    }

    async fn register(&self) -> Outcome {
        let Cluster { trust, me, .. } = &self.cluster;
        let is_alone = self.cluster.others().len() == 0;
        if is_alone {
            return Outcome::Waiting("the cluster is starting".to_owned());
        }
        // Such a node has had a registered key. One that is running must not take its id back from its successor.
        if trust.own_passes().next().is_none() || trust.has_served() {
            return Outcome::Rejected(REPLACED.to_owned(), Duration::ZERO);
        }
        let mut asking = self.ask_all(
            &[],
            NodeRequest::Register {
                node: *me,
                directory: self.cluster.directories.own(),
            },
        );
        let asked = asking.len();
        let mut denials = Vec::new();
        let mut later = Vec::new();
        let mut silent = Vec::new();
        while let Some(Ok(response)) = asking.join_next().await {
            match response {
                Ok(Registered::Yes(keys)) => {
                    trust.adopt(&keys);
                    return Outcome::Registered;
                }
                Ok(Registered::InUse) => {
                    let reason = format!(
                        "another process is running as node {me}: stop it, or start this one with its own --node-id and data directory"
                    );
                    return Outcome::Rejected(reason, REJECTED_WAIT_MAX);
                }
                Ok(Registered::Later(reason)) => later.push(reason),
                Err(ControlError::Refused(reason)) => {
                    return Outcome::Rejected(reason, Duration::ZERO);
                }
                Err(ControlError::Denied(reason)) => denials.push(reason),
                Err(ControlError::Unavailable(reason)) => silent.push(reason),
            }
        }
        // All nodes know a token. A founder may have a wrong secret itself, and a cluster without TLS gets the secret from this node.
        let is_wrong = match trust.own_secret() {
            None => later.is_empty(),
            Some(_) => denials.len() == asked && trust.with(KnownKeys::requires_tls),
        };
        match denials.into_iter().min() {
            Some(reason) if is_wrong => Outcome::Rejected(reason, PASS_REJECTED_WAIT),
            denial => {
                let reason = later
                    .into_iter()
                    .min()
                    .or(denial)
                    .or(silent.into_iter().min());
                Outcome::Waiting(reason.unwrap_or_default())
            }
        }
    }

    /// A node that was down for long may know the key of no present node. It then believes one that knows its pass.
    async fn search_keys(&self) {
        let Cluster { trust, peers, .. } = &self.cluster;
        let is_missing = |node| !peers.is_connected(node);
        let is_isolated = self.cluster.others().len() > 0 && self.cluster.others().all(is_missing);
        if !is_isolated || trust.own_passes().next().is_none() {
            return;
        }
        let mut asking = self.ask_all::<KnownKeys>(&self.contacts, NodeRequest::Keys);
        while let Some(Ok(response)) = asking.join_next().await {
            // A contact may belong to another cluster with the same secret.
            let knows_me =
                |it: &KnownKeys| it.book.keys.get(&self.cluster.me).copied() == trust.own_key();
            if let Some(keys) = response.ok().filter(knows_me) {
                trust.learn(&keys.book);
            }
        }
    }
}
