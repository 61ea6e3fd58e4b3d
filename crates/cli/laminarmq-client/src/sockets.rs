//! The connections of a client to the brokers.
//!
//! An unreachable or hanging broker causes little delay: other brokers are tried before its timeout, and it is not
//! tried again for a while.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use laminarmq_admin::{Channel, Link as _, Purpose, Reply, Transport};
use laminarmq_control::messages::Request;
use tokio::task::JoinSet;

use crate::connection::Connection;
use crate::{BrokerAddress, ClientError, ClientOptions, Node, clock, control};

/// Time to wait for a broker before the next one is tried concurrently.
const HEAD_START: Duration = Duration::from_millis(250);
/// Time during which a broker that did not respond is not tried again.
const SILENT_FOR: Duration = Duration::from_secs(5);

/// State of one connection to a broker. Locked during connection attempts, so that concurrent callers share one.
type Slot = Arc<tokio::sync::Mutex<Dialled>>;

#[derive(Debug, Default)]
enum Dialled {
    #[default]
    Never,
    Open(Arc<Connection>),
    /// Time of the failed attempt, and its error.
    Silent(Instant, ClientError),
}

/// Clones share the connections.
#[derive(Debug, Clone)]
pub(super) struct Sockets {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    /// Bootstrap brokers; never empty.
    seeds: Vec<BrokerAddress>,
    options: ClientOptions,
    /// Never locked across an await.
    connections: Mutex<HashMap<(BrokerAddress, Purpose), Slot>>,
    connections_opened: AtomicU64,
}

impl Sockets {
    pub(super) fn new(seeds: &[BrokerAddress], options: ClientOptions) -> Self {
        assert!(!seeds.is_empty(), "the command line asks for one at least");
        Self {
            inner: Arc::new(Inner {
                seeds: seeds.to_vec(),
                options,
                connections: Mutex::default(),
                connections_opened: AtomicU64::new(0),
            }),
        }
    }

    pub(super) fn seeds(&self) -> &[BrokerAddress] {
        &self.inner.seeds
    }

    /// Returns a connection to any broker: an open one, or the first that responds. Brokers are tried in order, each a
    /// moment after the previous one.
    async fn first(&self, known: Vec<BrokerAddress>) -> Result<Arc<Connection>, ClientError> {
        let mut candidates = self.inner.seeds.clone();
        for broker in known {
            if !candidates.contains(&broker) {
                candidates.push(broker);
            }
        }
        for broker in &candidates {
            let slot = self.slot(broker, Purpose::Queries);
            if let Ok(known) = slot.try_lock()
                && let Dialled::Open(connection) = &*known
                && connection.is_alive()
            {
                return Ok(Arc::clone(connection));
            }
        }
        let mut errors = BTreeMap::new();
        let mut dialling = JoinSet::new();
        let mut waiting = candidates.into_iter().enumerate();
        loop {
            let next = waiting.next();
            let more = next.is_some();
            if let Some((at, broker)) = next {
                let sockets = self.clone();
                dialling
                    .spawn(async move { (at, sockets.shared(&broker, Purpose::Queries).await) });
            }
            let answered = tokio::select! {
                answered = dialling.join_next() => answered,
                () = clock::pause(HEAD_START), if more => continue,
            };
            match answered {
                Some(Ok((_, Ok(connection)))) => return Ok(connection),
                // The other brokers have the same users, and would count more failed logins.
                Some(Ok((_, Err(error)))) if error.is_rejected_login() => return Err(error),
                Some(Ok((at, Err(error)))) => {
                    errors.insert(at, error);
                }
                Some(Err(error)) => panic!("dialling neither panics nor is it aborted: {error}"),
                None => break,
            }
        }
        // A broker that is down says less than one that expects other settings.
        let first = errors.into_values().min_by_key(ClientError::retriable);
        Err(first.expect("there is a seed, and each candidate connects or fails"))
    }

    /// Returns the shared connection to this broker.
    pub(super) async fn shared(
        &self,
        broker: &BrokerAddress,
        purpose: Purpose,
    ) -> Result<Arc<Connection>, ClientError> {
        let slot = self.slot(broker, purpose);
        let mut dialled = slot.lock().await;
        let start = clock::now();
        match &*dialled {
            Dialled::Open(connection) if connection.is_alive() => {
                return Ok(Arc::clone(connection));
            }
            Dialled::Silent(since, error) if start < *since + SILENT_FOR => {
                return Err(error.clone());
            }
            _ => {}
        }
        let options = &self.inner.options;
        let opened = Connection::open(broker, options).await.map(Arc::new);
        let end = clock::now();
        *dialled = match &opened {
            Ok(connection) => {
                self.inner.connections_opened.fetch_add(1, Ordering::SeqCst);
                Dialled::Open(Arc::clone(connection))
            }
            Err(error) if end >= start + options.connect_timeout => {
                Dialled::Silent(end, error.clone())
            }
            Err(_) => Dialled::Never,
        };
        opened
    }

    pub(super) fn connections_opened(&self) -> u64 {
        self.inner.connections_opened.load(Ordering::SeqCst)
    }

    fn slot(&self, broker: &BrokerAddress, purpose: Purpose) -> Slot {
        // Every change of the map is complete when the lock is released, so a poisoned lock is safe to use.
        let mut slots = self
            .inner
            .connections
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        Arc::clone(slots.entry((broker.clone(), purpose)).or_default())
    }
}

impl Transport for Sockets {
    fn any(&self, known: Vec<BrokerAddress>) -> Reply<'_, Channel> {
        Box::pin(async move { self.first(known).await.map(Channel::new) })
    }

    fn to<'a>(&'a self, node: &'a Node, purpose: Purpose) -> Reply<'a, Channel> {
        Box::pin(async move { self.shared(&node.address, purpose).await.map(Channel::new) })
    }

    fn open<'a>(&'a self, node: &'a Node, options: &'a ClientOptions) -> Reply<'a, Channel> {
        Box::pin(Connection::open_channel(&node.address, options))
    }

    fn control<'a>(
        &'a self,
        _: Option<i32>,
        address: &'a BrokerAddress,
        request: &'a Request,
    ) -> Reply<'a, Bytes> {
        Box::pin(async move { Ok(control::exchange(&self.inner.options, address, request).await?) })
    }

    fn is_in_node(&self) -> bool {
        false
    }
}
