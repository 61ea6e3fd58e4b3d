//! The keys that this node has and knows.

use super::messages::KnownKeys;
use crate::base::env::Env;
use laminarmq_metadata::{FormerKey, KeyBook, NodeKeys, PassVerifier};
use laminarmq_security::node::{NodeKey, Pass};
use laminarmq_types::access::PublicKey;
use laminarmq_types::ids::NodeId;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use tokio::sync::watch;

/// The error that a node without a key receives. It is the same for every cluster.
pub(crate) const ONLY_WITH_KEY: &str = "the cluster is secured, and its nodes need keys: run `laminarmq cluster token > token` on \
    one of them, and start this node with --secure and --join-token-file token";

#[derive(Debug)]
pub struct Trust {
    pub(super) env: Env,
    /// `None`: this node is not secured.
    pub(super) key: Option<NodeKey>,
    /// Lets a node without a key check the token of another one.
    pub(super) stand_in: OnceLock<NodeKey>,
    pub(super) token: Option<Pass>,
    pub(super) secret: Option<Pass>,
    pub(super) state: watch::Sender<State>,
    /// `None` until the metadata is replayed.
    pub(super) passes: Mutex<Option<Arc<NodeKeys>>>,
    /// Why the key of this node cannot be registered.
    failure: OnceLock<String>,
    /// Whether this process has got beyond its start with a registered key.
    has_served: AtomicBool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct State {
    pub(super) known: KnownKeys,
    /// Another node has reported that the key of this one is replaced at this revision.
    pub(super) replaced_at: u64,
    /// Another node has reported that this one was removed.
    pub(super) is_removed: bool,
}

/// Whether the cluster knows the key of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    Registered,
    Unregistered,
    Removed,
}

/// What the other end of a link has shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Credential {
    None,
    Key(PublicKey),
    /// A key, and the cluster secret.
    Founder(PublicKey),
}

impl KnownKeys {
    pub(crate) fn requires_tls(&self) -> bool {
        self.book.is_required || self.began_secured
    }

    pub(super) fn is_founding(&self) -> bool {
        self.began_secured && !self.book.is_required
    }

    /// Whether a link between these nodes is authenticated.
    pub fn secures(&self, one: NodeId, other: NodeId) -> bool {
        let has_key = |node| self.book.keys.contains_key(node);
        self.requires_tls() || (has_key(&one) && has_key(&other))
    }

    pub(super) fn admits(&self, me: NodeId, node: NodeId, credential: Credential) -> bool {
        let (Credential::Key(key) | Credential::Founder(key)) = credential else {
            return !self.secures(me, node);
        };
        if let Some(registered) = self.book.keys.get(&node) {
            return *registered == key;
        }
        let is_new = self.book.node_of(&key).is_none() && self.book.fate_of(&key).is_none();
        let is_founder = self.is_founding() && credential == Credential::Founder(key);
        is_new && (is_founder || !self.requires_tls())
    }
}

impl Trust {
    /// That of a node that is not secured.
    pub fn plain(env: Env) -> Self {
        Self {
            env,
            key: None,
            stand_in: OnceLock::new(),
            token: None,
            secret: None,
            state: watch::Sender::default(),
            passes: Mutex::default(),
            failure: OnceLock::new(),
            has_served: AtomicBool::new(false),
        }
    }

    pub fn own_key(&self) -> Option<PublicKey> {
        self.key.as_ref().map(|it| PublicKey(it.public()))
    }

    /// The token and the secret of this node's settings.
    pub fn own_passes(&self) -> impl Iterator<Item = &Pass> {
        self.token.iter().chain(&self.secret)
    }

    pub fn own_secret(&self) -> Option<PassVerifier> {
        self.secret.as_ref().map(verifier_of)
    }

    /// Calls `read` under a lock.
    pub fn with<T>(&self, read: impl FnOnce(&KnownKeys) -> T) -> T {
        read(&self.state.borrow().known)
    }

    pub fn standing(&self) -> Standing {
        let state = self.state.borrow();
        let book = &state.known.book;
        let key = self.own_key();
        if state.is_removed || key.and_then(|it| book.fate_of(&it)) == Some(FormerKey::Removed) {
            Standing::Removed
        } else if key.and_then(|it| book.node_of(&it)).is_some()
            && book.revision >= state.replaced_at
        {
            Standing::Registered
        } else {
            Standing::Unregistered
        }
    }

    /// Whether node `me` may have a link with `node`, whose end has shown this.
    pub fn admits(&self, me: NodeId, node: NodeId, credential: Credential) -> bool {
        self.with(|it| it.admits(me, node, credential))
    }

    /// Resolves once such a link must be closed.
    pub(crate) async fn distrusts(&self, me: NodeId, node: NodeId, credential: Credential) {
        self.until(|it| !it.admits(me, node, credential)).await;
    }

    pub async fn until(&self, is_reached: impl Fn(&KnownKeys) -> bool) {
        let mut changes = self.state.subscribe();
        let reached = changes.wait_for(|it| is_reached(&it.known)).await;
        drop(reached.expect("`self` has the sender"));
    }

    /// Takes keys from an authenticated node, if they are newer.
    pub fn learn(&self, book: &KeyBook) {
        self.take(book, |known| book.revision > known.revision);
    }

    /// Takes what a node that knows a pass of this one has said about its cluster.
    pub fn adopt(&self, keys: &KnownKeys) {
        self.learn(&keys.book);
        let state = &self.state;
        state.send_modify(|it| it.known.began_secured = keys.requires_tls());
    }

    /// Takes the state of the metadata.
    pub fn follow(&self, keys: &Arc<NodeKeys>) {
        let book = keys.book();
        self.take(book, |known| {
            book.revision >= known.revision && book != known
        });
        *self.passes.lock().expect("no holder panics") = Some(Arc::clone(keys));
    }

    fn take(&self, book: &KeyBook, replaces: impl FnOnce(&KeyBook) -> bool) {
        self.state.send_if_modified(|state| {
            let known = &mut state.known.book;
            if !book.is_valid() || !replaces(known) {
                return false;
            }
            let was_required = std::mem::replace(known, book.clone()).is_required;
            if book.is_required && !was_required {
                tracing::info!("all nodes have keys: links between nodes require TLS from now on");
            }
            known.is_required |= was_required;
            true
        });
    }

    pub fn begin_to_serve(&self) {
        self.has_served.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_served(&self) -> bool {
        self.has_served.load(Ordering::Relaxed)
    }

    /// Why this node has to stop.
    pub fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    pub fn fail(&self, reason: String) {
        let _ = self.failure.set(reason);
    }
}

fn verifier_of(pass: &Pass) -> PassVerifier {
    PassVerifier {
        public: PublicKey(pass.verifier().public),
        confirmation_key: pass.verifier().confirmation_key,
    }
}
