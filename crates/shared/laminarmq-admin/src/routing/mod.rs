//! Finds the node for a request: any node, the leader of a partition, or a coordinator.
//!
//! The metadata is cached. An error response or a lost connection causes a refresh, so outdated metadata costs only a
//! failed attempt.

pub(crate) mod coordinator;
pub(crate) mod leaders;
pub(crate) mod listing;
pub(crate) mod nodes;
pub(crate) mod retry;

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use laminarmq_kafka::messages::metadata::{MetadataRequestTopic, MetadataResponseTopic};
use laminarmq_kafka::messages::{MetadataRequest, MetadataResponse};
use laminarmq_kafka::{ErrorCode, Request, Uuid};

use crate::{
    Attempts, BrokerAddress, Channel, ClientError, ClientOptions, Isolation, NewTopic, Node,
    Purpose, Right, Transport,
};

/// Kafka reports a topic as unknown while it creates it, like one that it will never create.
const CREATION_WAIT: Duration = Duration::from_secs(2);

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

#[derive(Debug, Default)]
struct Routes {
    brokers: HashMap<i32, BrokerAddress>,
    topics: HashMap<String, Topic>,
}

/// Administers one cluster. Clones share connections and metadata.
#[derive(Clone)]
pub struct Admin {
    inner: Arc<Inner>,
}

struct Inner {
    transport: Arc<dyn Transport>,
    options: ClientOptions,
    /// Never locked across an await.
    routes: Mutex<Routes>,
    /// Set once the cluster has shown that it takes control requests.
    has_control: OnceLock<()>,
}

impl fmt::Debug for Admin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Admin").finish_non_exhaustive()
    }
}

impl Admin {
    pub fn new(transport: Arc<dyn Transport>, options: ClientOptions) -> Self {
        Self {
            inner: Arc::new(Inner {
                transport,
                options,
                routes: Mutex::default(),
                has_control: OnceLock::new(),
            }),
        }
    }

    /// Shares the connections, but not the metadata.
    #[must_use]
    pub fn with_isolation(&self, isolation: Isolation) -> Self {
        let options = ClientOptions {
            isolation,
            ..self.options().clone()
        };
        Self::new(Arc::clone(&self.inner.transport), options)
    }

    pub fn options(&self) -> &ClientOptions {
        &self.inner.options
    }

    pub(crate) fn transport(&self) -> &dyn Transport {
        &*self.inner.transport
    }

    pub(crate) fn control_check(&self) -> &OnceLock<()> {
        &self.inner.has_control
    }

    /// Allows retries for the duration `budget`. A command warns if they take long, and a node does not.
    pub fn attempts(&self, budget: Duration) -> Attempts {
        if self.transport().is_in_node() {
            Attempts::quietly_within(budget)
        } else {
            Attempts::within(budget)
        }
    }

    /// Returns a channel to any node that responds.
    pub async fn any(&self) -> Result<Channel, ClientError> {
        let known = self.known_nodes().into_values().collect();
        self.transport().any(known).await
    }

    /// Returns the shared channel to this node.
    pub(crate) async fn to(&self, node: &Node, purpose: Purpose) -> Result<Channel, ClientError> {
        self.transport().to(node, purpose).await
    }

    /// Returns the shared channel to the leader of a partition. `topic` and `partition` are only used in the error.
    pub(crate) async fn node(
        &self,
        id: i32,
        topic: &str,
        partition: i32,
        purpose: Purpose,
    ) -> Result<Channel, ClientError> {
        let node = Node {
            id,
            address: self.leader_address(id, topic, partition)?,
            rack: None,
        };
        self.to(&node, purpose).await
    }

    /// The address of a leader in the latest metadata. `topic` and `partition` are only used in the error.
    pub fn leader_address(
        &self,
        node: i32,
        topic: &str,
        partition: i32,
    ) -> Result<BrokerAddress, ClientError> {
        let address = self.with_routes(|routes| routes.brokers.get(&node).cloned());
        address.ok_or_else(|| ClientError::NoLeader {
            topic: topic.to_owned(),
            partition,
        })
    }

    /// Sends a request to this node, once.
    pub async fn ask_node<R: Request>(
        &self,
        node: &Node,
        request: &R,
    ) -> Result<R::Response, ClientError> {
        self.to(node, Purpose::Queries).await?.call(request).await
    }

    /// Sends a request to any broker, and retries while that may help.
    pub async fn ask<R: Request>(&self, request: &R) -> Result<R::Response, ClientError> {
        self.ask_with(|channel| async move { channel.call(request).await })
            .await
    }

    async fn ask_with<T, F>(&self, call: impl Fn(Channel) -> F) -> Result<T, ClientError>
    where
        F: Future<Output = Result<T, ClientError>>,
    {
        let mut attempts = self.attempts(self.inner.options.delivery_timeout);
        loop {
            let answer = match self.any().await {
                Ok(channel) => call(channel).await,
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

    pub(crate) async fn metadata(
        &self,
        request: &MetadataRequest,
    ) -> Result<MetadataResponse, ClientError> {
        self.ask_with(|channel| async move { channel.metadata(request).await })
            .await
    }

    /// Fetches the metadata of all topics.
    pub async fn topics(&self) -> Result<Vec<Topic>, ClientError> {
        self.existing_topics(None).await
    }

    /// Fetches those of these topics that exist and that the user may describe, with one request.
    pub async fn topics_named(&self, names: &[String]) -> Result<Vec<Topic>, ClientError> {
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let topics = Vec::from_iter(names.iter().map(|name| MetadataRequestTopic {
            name: Some(name.clone()),
            ..MetadataRequestTopic::default()
        }));
        self.existing_topics(Some(topics)).await
    }

    async fn existing_topics(
        &self,
        topics: Option<Vec<MetadataRequestTopic>>,
    ) -> Result<Vec<Topic>, ClientError> {
        let request = MetadataRequest {
            topics,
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
        let mut attempts = self.attempts(self.inner.options.delivery_timeout);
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
                    let mut error = ClientError::refused(what, code, None);
                    if missing == Missing::Create && !error.retriable() && !error.is_denied() {
                        error = Box::pin(self.why_not_created(name, error)).await;
                    }
                    attempts.after(error.needing(right, self.options())).await?;
                }
            }
        }
    }

    /// Metadata has only the code of an error. The validation of the same creation has the cause too.
    async fn why_not_created(&self, name: &str, error: ClientError) -> ClientError {
        let topic = NewTopic {
            name: name.to_owned(),
            ..NewTopic::default()
        };
        match self.create_topic(&topic, true).await {
            Err(explained) if explained.code() == error.code() => explained,
            _ => error,
        }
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

    /// The nodes in the latest metadata.
    pub fn known_nodes(&self) -> BTreeMap<i32, BrokerAddress> {
        self.with_routes(|routes| routes.brokers.clone().into_iter().collect())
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
        // Every change of the maps is complete when the lock is released, so a poisoned lock is safe to use.
        work(
            &mut self
                .inner
                .routes
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        )
    }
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
    pub fn leaders(&self) -> BTreeMap<i32, i32> {
        let led = self.partitions.iter().filter_map(|partition| {
            let leader = partition.leader?;
            (!partition.offline.contains(&leader)).then_some((leader, partition.index))
        });
        led.collect()
    }

    /// Fails if another topic has had this name when a plan was made.
    pub(crate) fn check_id(&self, planned: &str) -> Result<(), ClientError> {
        if self.id.to_string() == planned {
            return Ok(());
        }
        let what = format!("topic `{}` was deleted and created again", self.name);
        Err(ClientError::PlanOutdated { what })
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
