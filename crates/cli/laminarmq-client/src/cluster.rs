//! Cluster metadata (brokers and partition leaders) and connections to brokers.
//!
//! The metadata is cached. An error response or a lost connection causes a refresh, so outdated metadata costs only a
//! failed attempt.
//!
//! An unreachable or hanging broker causes little delay: other brokers are tried before its timeout, and it is not
//! tried again for a while.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::BrokerAddress;
use laminarmq_kafka::messages::metadata::{MetadataRequestTopic, MetadataResponseTopic};
use laminarmq_kafka::messages::{MetadataRequest, MetadataResponse};
use laminarmq_kafka::{ErrorCode, Request, Uuid};

use tokio::task::JoinSet;

use super::connection::Connection;
use super::retry::Attempts;
use super::{ClientError, ClientOptions, Right};
use crate::clock;

/// Kafka reports a topic as unknown while it creates it, like one that it will never create.
const CREATION_WAIT: Duration = Duration::from_secs(2);

/// Time to wait for a broker before the next one is tried concurrently.
const HEAD_START: Duration = Duration::from_millis(250);
/// Interval of metadata requests to other brokers while a leader does not respond.
const METADATA_REFRESH_INTERVAL: Duration = Duration::from_secs(3);
/// Time during which a broker that did not respond is not tried again.
const SILENT_FOR: Duration = Duration::from_secs(5);

/// Brokers with an earlier version of Metadata name outdated leader epochs during a reassignment (KAFKA-9212).
const RELIABLE_EPOCHS_VERSION: i16 = 9;

/// What to do if a topic does not exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Missing {
    /// Ask the broker to create it, if auto-creation is enabled.
    Create,
    Refuse,
}

/// A topic, as in the latest metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    pub name: String,
    pub id: Uuid,
    pub internal: bool,
    /// By ascending index, without gaps from 0.
    pub partitions: Vec<Partition>,
}

/// A partition of a [`Topic`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partition {
    pub index: i32,
    /// `None`: there is no leader at the moment.
    pub leader: Option<i32>,
    /// -1: unknown.
    pub leader_epoch: i32,
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
    /// Replicas on nodes that are offline.
    offline: Vec<i32>,
    /// Nodes that are missing the data directory with the partition's data. Not empty: the partition is offline until it
    /// returns.
    pub without_directory: Vec<i32>,
}

/// Purpose of a connection. Responses arrive in the order of the requests, so a delayed response (a fetch that waits
/// for records, a produce request that waits for replicas) must not block queries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Purpose {
    Queries,
    Records,
    Groups,
}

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

#[derive(Debug, Default)]
struct Routes {
    brokers: HashMap<i32, BrokerAddress>,
    topics: HashMap<String, Topic>,
}

/// A client of one cluster. Clones share connections and metadata.
#[derive(Debug, Clone)]
pub struct Client {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    /// Bootstrap brokers; never empty.
    seeds: Vec<BrokerAddress>,
    options: ClientOptions,
    /// Never locked across an await.
    connections: Mutex<HashMap<(BrokerAddress, Purpose), Slot>>,
    /// Never locked across an await.
    routes: Mutex<Routes>,
    connections_opened: AtomicU64,
}

impl Client {
    /// Connects to the cluster of these brokers. At least one of them must respond.
    pub async fn connect(
        brokers: &[BrokerAddress],
        options: ClientOptions,
    ) -> Result<Self, ClientError> {
        assert!(
            !brokers.is_empty(),
            "the command line asks for one at least"
        );
        let client = Self {
            inner: Arc::new(Inner {
                seeds: brokers.to_vec(),
                options,
                connections: Mutex::default(),
                routes: Mutex::default(),
                connections_opened: AtomicU64::new(0),
            }),
        };
        client.any().await?;
        Ok(client)
    }

    /// The bootstrap brokers.
    pub fn seeds(&self) -> &[BrokerAddress] {
        &self.inner.seeds
    }

    pub fn options(&self) -> &ClientOptions {
        &self.inner.options
    }

    /// Returns a connection to any broker: an open one, or the first that responds. Brokers are tried in order, each a
    /// moment after the previous one.
    pub async fn any(&self) -> Result<Arc<Connection>, ClientError> {
        let mut candidates = self.inner.seeds.clone();
        let known = self.with_routes(|routes| {
            let brokers: BTreeMap<_, _> = routes.brokers.iter().collect();
            brokers.into_values().cloned().collect::<Vec<_>>()
        });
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
                let client = self.clone();
                dialling.spawn(async move { (at, client.to(&broker, Purpose::Queries).await) });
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
    pub(super) async fn to(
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

    /// While this number stays the same, no response comes from a broker that has restarted.
    pub fn connections_opened(&self) -> u64 {
        self.inner.connections_opened.load(Ordering::SeqCst)
    }

    fn slot(&self, broker: &BrokerAddress, purpose: Purpose) -> Slot {
        let mut slots = lock(&self.inner.connections);
        Arc::clone(slots.entry((broker.clone(), purpose)).or_default())
    }

    /// Sends a request to any broker, and retries while that may help.
    pub async fn ask<R: Request>(&self, request: &R) -> Result<R::Response, ClientError> {
        self.ask_with(|connection| async move { connection.call(request).await })
            .await
    }

    async fn ask_with<T, F>(&self, call: impl Fn(Arc<Connection>) -> F) -> Result<T, ClientError>
    where
        F: Future<Output = Result<T, ClientError>>,
    {
        let mut attempts = Attempts::within(self.inner.options.delivery_timeout);
        loop {
            let answer = match self.any().await {
                Ok(connection) => call(connection).await,
                Err(error) => Err(error),
            };
            match answer {
                Ok(response) => return Ok(response),
                // If no broker can be reached, the caller is notified immediately.
                Err(error @ ClientError::Unreachable { .. }) => return Err(error),
                Err(error) => attempts.after(error).await?,
            }
        }
    }

    pub(super) async fn metadata(
        &self,
        request: &MetadataRequest,
    ) -> Result<MetadataResponse, ClientError> {
        self.ask_with(|connection| async move { connection.metadata(request).await })
            .await
    }

    /// Fetches the metadata of all topics.
    pub async fn topics(&self) -> Result<Vec<Topic>, ClientError> {
        let request = MetadataRequest {
            topics: None,
            allow_auto_topic_creation: false,
            ..MetadataRequest::default()
        };
        let response = self.metadata(&request).await?;
        let mut topics = Vec::new();
        for topic in &response.topics {
            if topic.error_code.is_none() {
                topics.push(Topic::of(topic));
            }
        }
        topics.sort_by(|a, b| a.name.cmp(&b.name));
        self.learn(&response);
        Ok(topics)
    }

    /// Fetches the metadata of one topic. Waits while the topic is being created.
    pub async fn topic(&self, name: &str, missing: Missing) -> Result<Topic, ClientError> {
        let request = MetadataRequest {
            topics: Some(vec![MetadataRequestTopic {
                name: Some(name.to_owned()),
                ..MetadataRequestTopic::default()
            }]),
            allow_auto_topic_creation: missing == Missing::Create,
            ..MetadataRequest::default()
        };
        let mut attempts = Attempts::within(self.inner.options.delivery_timeout);
        let mut creation = Attempts::quietly_within(match missing {
            Missing::Create => CREATION_WAIT,
            Missing::Refuse => Duration::ZERO,
        });
        loop {
            let response = self.metadata(&request).await?;
            self.learn(&response);
            let reported = response
                .topics
                .iter()
                .find(|t| t.name.as_deref() == Some(name));
            let code = reported.map_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, |t| t.error_code);
            match (reported, code) {
                (Some(topic), ErrorCode::NONE) => return Ok(Topic::of(topic)),
                (_, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
                    creation
                        .again(ClientError::NoSuchTopic(name.to_owned()))
                        .await?;
                }
                _ => {
                    let what = format!("cannot use topic `{name}`");
                    let right = match missing {
                        Missing::Create => Right::Produce { topic: name },
                        Missing::Refuse => Right::OnTopic("describe", name),
                    };
                    let error = ClientError::refused(what, code, None);
                    attempts.after(error.needing(right, self.options())).await?;
                }
            }
        }
    }

    /// Returns the connection for records to the leader of a partition. Fetches metadata if the leader is unknown.
    pub async fn leader(
        &self,
        topic: &str,
        partition: i32,
    ) -> Result<Arc<Connection>, ClientError> {
        let node = self.leader_node(topic, partition).await?;
        self.node(node, topic, partition, Purpose::Records).await
    }

    /// Returns the leader of a partition.
    pub async fn leader_node(&self, topic: &str, partition: i32) -> Result<i32, ClientError> {
        let known = self.with_routes(|routes| {
            let topic = routes.topics.get(topic)?;
            topic.partition(partition)?.leader
        });
        if let Some(node) = known {
            return Ok(node);
        }
        let reported = self.topic(topic, Missing::Refuse).await?;
        let found = reported
            .partition(partition)
            .ok_or_else(|| ClientError::NoSuchPartition {
                topic: topic.to_owned(),
                partition,
                count: reported.partitions.len(),
            })?;
        found.leader.ok_or_else(|| ClientError::NoLeader {
            topic: topic.to_owned(),
            partition,
        })
    }

    /// Returns a connection to a node. `topic` and `partition` are only used in the error.
    pub(super) async fn node(
        &self,
        node: i32,
        topic: &str,
        partition: i32,
        purpose: Purpose,
    ) -> Result<Arc<Connection>, ClientError> {
        let address = self.with_routes(|routes| routes.brokers.get(&node).cloned());
        let address = address.ok_or_else(|| ClientError::NoLeader {
            topic: topic.to_owned(),
            partition,
        })?;
        self.to(&address, purpose).await
    }

    /// Returns the partitions for records that may go to any: those whose leader responds, or all if none does.
    /// Metadata names a failed leader until another is elected; a single replica has no other.
    pub(super) async fn writable(&self, topic: &Topic) -> Vec<usize> {
        let mut asking = JoinSet::new();
        for (node, partition) in topic.leaders() {
            let client = self.clone();
            let name = topic.name.clone();
            asking.spawn(async move {
                let connected = client.node(node, &name, partition, Purpose::Records);
                connected.await.ok().map(|_| node)
            });
        }
        let answering: Vec<i32> = asking.join_all().await.into_iter().flatten().collect();
        let leader = |at: &usize| topic.partitions[*at].leader;
        let all = 0..topic.partitions.len();
        let led = all
            .clone()
            .filter(|at| leader(at).is_some_and(|node| answering.contains(&node)));
        let led: Vec<usize> = led.collect();
        if led.is_empty() { all.collect() } else { led }
    }

    /// Sends a request for records to the leader of `partition`. If the leader hangs, another is elected before the
    /// request times out. So other brokers are asked for the current leader while no response arrives.
    pub(super) async fn call_leader<R: Request>(
        &self,
        client_id: &str,
        leader: i32,
        topic: &str,
        partition: i32,
        request: &R,
    ) -> Result<R::Response, ClientError> {
        let connection = self
            .node(leader, topic, partition, Purpose::Records)
            .await?;
        let watching = async {
            loop {
                clock::pause(METADATA_REFRESH_INTERVAL).await;
                let reported = self.topic(topic, Missing::Refuse).await;
                let now = reported
                    .ok()
                    .and_then(|topic| topic.partition(partition)?.leader);
                if now.is_some_and(|now| now != leader) {
                    return;
                }
            }
        };
        tokio::select! {
            biased;
            answered = connection.call_as(client_id, request) => answered,
            () = watching => {
                connection.give_up();
                Err(ClientError::lost(connection.broker(), "another node is the leader of the partition now"))
            }
        }
    }

    /// The nodes in the latest metadata.
    pub fn known_nodes(&self) -> BTreeMap<i32, BrokerAddress> {
        self.with_routes(|routes| routes.brokers.clone().into_iter().collect())
    }

    /// Opens a connection that no other caller uses.
    pub async fn open_connection(&self, broker: &BrokerAddress) -> Result<Connection, ClientError> {
        Connection::open(broker, self.options()).await
    }

    /// Invalidates the cached metadata of a topic.
    pub fn forget(&self, topic: &str) {
        self.with_routes(|routes| routes.topics.remove(topic));
    }

    fn learn(&self, response: &MetadataResponse) {
        self.with_routes(|routes| {
            routes.brokers = response
                .brokers
                .iter()
                .filter_map(|broker| {
                    let address = BrokerAddress {
                        host: broker.host.clone(),
                        port: u16::try_from(broker.port).ok()?,
                    };
                    Some((broker.node_id, address))
                })
                .collect();
            for topic in &response.topics {
                let Some(name) = &topic.name else { continue };
                if topic.error_code.is_none() {
                    routes.topics.insert(name.clone(), Topic::of(topic));
                } else {
                    routes.topics.remove(name);
                }
            }
        });
    }

    fn with_routes<T>(&self, work: impl FnOnce(&mut Routes) -> T) -> T {
        work(&mut lock(&self.inner.routes))
    }
}

impl Connection {
    /// Fails with a retriable error while the broker knows no cluster, as Kafka with ZooKeeper after each start. Leaves out leader
    /// epochs that may be outdated.
    pub async fn metadata(
        &self,
        request: &MetadataRequest,
    ) -> Result<MetadataResponse, ClientError> {
        let mut response = self.call(request).await?;
        if response.brokers.is_empty() {
            let what = format!("{} is starting, and has no metadata yet", self.broker());
            return Err(ClientError::refused(
                what,
                ErrorCode::LEADER_NOT_AVAILABLE,
                None,
            ));
        }
        if self.versions().pick::<MetadataRequest>(self.broker())? < RELIABLE_EPOCHS_VERSION {
            for partition in response
                .topics
                .iter_mut()
                .flat_map(|topic| &mut topic.partitions)
            {
                partition.leader_epoch = -1;
            }
        }
        Ok(response)
    }
}

/// Every change of the maps is complete when the lock is released, so a poisoned lock is safe to use.
fn lock<T>(map: &Mutex<T>) -> MutexGuard<'_, T> {
    map.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Topic {
    fn of(reported: &MetadataResponseTopic) -> Self {
        let mut partitions: Vec<_> = reported
            .partitions
            .iter()
            .map(|partition| Partition {
                index: partition.partition_index,
                leader: Some(partition.leader_id).filter(|leader| *leader >= 0),
                leader_epoch: partition.leader_epoch,
                replicas: partition.replica_nodes.clone(),
                in_sync: partition.isr_nodes.clone(),
                offline: partition.offline_replicas.clone(),
                without_directory: match partition.error_code {
                    ErrorCode::KAFKA_STORAGE_ERROR => partition.offline_replicas.clone(),
                    _ => Vec::new(),
                },
            })
            .collect();
        partitions.sort_by_key(|partition| partition.index);
        partitions.dedup_by_key(|partition| partition.index);
        Self {
            name: reported.name.clone().unwrap_or_default(),
            id: reported.topic_id,
            internal: reported.is_internal,
            partitions,
        }
    }

    /// The leaders of the topic that are online, each with one of its partitions.
    fn leaders(&self) -> BTreeMap<i32, i32> {
        let led = self.partitions.iter().filter_map(|partition| {
            let leader = partition.leader?;
            (!partition.offline.contains(&leader)).then_some((leader, partition.index))
        });
        led.collect()
    }

    /// The indexes of all partitions.
    pub fn numbers(&self) -> Vec<i32> {
        let numbers = self.partitions.iter().map(|partition| partition.index);
        numbers.collect()
    }

    pub fn partition(&self, index: i32) -> Option<&Partition> {
        self.partitions
            .iter()
            .find(|partition| partition.index == index)
    }
}
