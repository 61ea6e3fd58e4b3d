//! What a service knows about its node, and about the request that it serves.

use super::backup::Backup;
use super::mirrors::MirrorReports;
use super::monitoring::Monitoring;
use super::queues::Queues;
use super::schemas::Schemas;
use super::security::Security;
use super::tiering::Tiering;
use super::topic_restore::TopicRestores;
use super::topics::InternalTopics;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use laminarmq_broker_engine::controller::{ControllerHandle, ProducerIds};
use laminarmq_broker_engine::coordinators::GroupsHandle;
use laminarmq_broker_node::base::budget::{Account, Accounts, Budget, Turns, byte_budget};
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::base::failure::FailStop;
use laminarmq_broker_node::base::routing::{Router, ShardInput};
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::cluster::{Cluster, RelayError};
use laminarmq_broker_node::config::{BrokerConfig, Memory};
use laminarmq_broker_node::disk::budget::DiskBudget;
use laminarmq_broker_node::disk::data_dir::{MajorityLosses, Restore};
use laminarmq_broker_node::disk::space::Space;
use laminarmq_broker_node::disk::timekeeping::Timekeeper;
use laminarmq_broker_node::limits::Limits;
use laminarmq_broker_node::limits::api::ADMINISTRATION_MAX;
use laminarmq_broker_node::metrics::Metrics;
use laminarmq_broker_node::net::listeners::{Listener, Listeners};
use laminarmq_broker_node::net::{Activity, Admission, ClientInfo};
use laminarmq_control::messages::{ConnectionLimit, Resource};
use laminarmq_kafka::Uuid;
use laminarmq_kafka::messages::produce::{PartitionProduceData, ProduceResponse};
use laminarmq_metadata::Image;
use laminarmq_metadata::access::Enforcement;
use laminarmq_replica::{GroupId, ReplicaDescription};
use laminarmq_shard::Input;
use laminarmq_shard::space::{DiskSpace, Level};
use laminarmq_types::ShardError;
use laminarmq_types::access::Principal;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::sync::{Semaphore, oneshot, watch};

/// The handlers of Kafka's protocol, for the [internal client](crate::client). They import the services, so the services get them
/// at the start of the node.
pub trait KafkaHandlers: fmt::Debug + Send + Sync {
    /// Takes a request without its length, and returns the response with it. That is charged to the accounts, or else to the node.
    fn serve<'a>(
        &self,
        node: &'a NodeContext,
        caller: Caller,
        accounts: Option<Accounts>,
        frame: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, RelayError>>;

    /// Serves the only batch of a produce request with `acks=all`, without encoding it.
    fn serve_batch<'a>(
        &self,
        context: RequestContext<'a>,
        topic_id: Uuid,
        batch: &'a PartitionProduceData,
        timeout_ms: i32,
    ) -> BoxFuture<'a, Result<ProduceResponse, RelayError>>;
}

/// State that all connections, services and tasks of a node share.
#[derive(Debug)]
pub struct NodeContext {
    // The node, and what all features use.
    pub config: BrokerConfig,
    pub memory: Memory,
    pub env: Env,
    pub time: Arc<Timekeeper>,
    pub cluster_id: String,
    pub node_id: i32,
    /// The latest metadata.
    pub image: watch::Receiver<Arc<Image>>,
    pub router: Arc<Router>,
    pub controller: ControllerHandle,
    pub cluster: Cluster,
    pub clients: Clients,
    pub budgets: RequestBudgets,
    pub disk: Disk,
    /// Becomes true when the broker shuts down.
    pub stopping: watch::Receiver<bool>,
    pub failure: FailStop,
    pub metrics: Arc<Metrics>,
    pub handlers: &'static dyn KafkaHandlers,

    // One field for each feature that has state.
    pub backup: Option<Arc<Backup>>,
    pub founding: crate::founding::Founding,
    pub groups: GroupsHandle,
    pub internal_topics: InternalTopics,
    pub monitoring: Arc<Monitoring>,
    pub producer_ids: Arc<ProducerIds>,
    pub queues: Arc<Queues>,
    /// The steps that remain after the data directory was restored.
    pub reconciliation: Arc<Restore>,
    pub schemas: Schemas,
    pub security: Security,
    pub tiering: Tiering,
    pub topic_restores: TopicRestores,
    pub mirrors: MirrorReports,
}

/// Where clients connect, and their connections.
#[derive(Debug)]
pub struct Clients {
    pub listeners: Listeners,
    /// Where the HTTP API and the schema registry listen, if they are on.
    pub api_address: Option<SocketAddr>,
    pub admission: Arc<Admission>,
    pub limit: ConnectionLimit,
}

/// What requests take while they are served. At a limit, they wait.
#[derive(Debug)]
pub struct RequestBudgets {
    /// It has `limits.bytes_in_flight`.
    pub requests: Arc<Budget>,
    /// It has `limits.fetch_bytes_in_flight`.
    pub responses: Arc<Budget>,
    /// The unused part of the memory for fetch sessions, in bytes.
    pub session_bytes: Arc<Semaphore>,
    /// For jobs that take long and much memory: searches by timestamp, conversions to another codec, and patterns of topics.
    pub(crate) batch_jobs: Turns,
    /// For the work on bodies of HTTP requests.
    pub decompressions: Turns,
    /// For HTTP requests that take no memory from the budgets while they run.
    pub administration: Turns,
}

impl RequestBudgets {
    pub fn new(limits: &Limits, memory: &Memory) -> Self {
        Self {
            requests: Budget::new(Resource::RequestMemory, limits.bytes_in_flight),
            responses: Budget::new(Resource::ResponseMemory, limits.fetch_bytes_in_flight),
            session_bytes: byte_budget(memory.session_bytes),
            batch_jobs: Turns::new(memory.searches),
            decompressions: Turns::new(memory.searches),
            administration: Turns::new(ADMINISTRATION_MAX),
        }
    }

    /// Opens the accounts of a connection; without one, those for work of the node.
    pub fn open(&self, connection: Option<&Arc<Activity>>) -> Accounts {
        let client = || connection.map(|activity| Arc::clone(activity) as _);
        Accounts {
            requests: Account::open(&self.requests, client()),
            responses: Account::open(&self.responses, client()),
        }
    }
}

/// The disk of the data directory.
#[derive(Debug)]
pub struct Disk {
    /// The directory that has those of the partitions.
    pub topics: std::path::PathBuf,
    pub space: Arc<Space>,
    /// The time of the disk that background work may use.
    pub budget: Arc<DiskBudget>,
    pub majority_losses: Arc<MajorityLosses>,
}

impl NodeContext {
    /// The error for a partition that is in the metadata but not open on this node.
    pub fn elsewhere(&self) -> ShardError {
        if self.cluster.is_alone() && self.cluster.leaders.offline.own_count() == 0 {
            // The partition is being deleted.
            ShardError::NoPartition
        } else {
            ShardError::NotLeader
        }
    }

    /// Whether queues reject jobs although the disk is not full, because its free space is needed to finish those that they have.
    pub(crate) fn is_disk_kept_for_jobs(&self) -> bool {
        self.disk.space.level() == Level::Open
            && self
                .queues
                .budget
                .needs_all_of(self.disk.space.spare_bytes())
    }

    /// Describes the local replica of a group.
    pub(crate) async fn describe_replica(
        &self,
        group: GroupId,
    ) -> Result<ReplicaDescription, ShardError> {
        self.ask_shard(group, |reply| Input::Describe { group, reply })
            .await
    }

    /// Sends an input to the shard of a local partition, and waits for the reply.
    pub(crate) async fn ask_shard<T: Send + 'static>(
        &self,
        group: GroupId,
        input: impl FnOnce(Box<dyn FnOnce(Result<T, ShardError>) + Send>) -> ShardInput,
    ) -> Result<T, ShardError> {
        let route = self.router.route(group).ok_or_else(|| self.elsewhere())?;
        let (reply, answer) = oneshot::channel();
        let reply = Box::new(|result| drop(reply.send(result)));
        self.router.send(route.shard, input(reply)).await?;
        answer.await.unwrap_or(Err(ShardError::Closing))
    }

    /// Runs work that decompresses batches on another thread. The budget of requests does not cover their records, which may be
    /// much larger.
    pub async fn run_batch_job<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ShardError> {
        let permit = self.budgets.batch_jobs.take().await;
        let running = blocking(move || {
            // The thread holds the permit, because it goes on if the client disconnects.
            let _permit = permit;
            work()
        });
        running.await.ok_or(ShardError::Closing)
    }

    /// The latest metadata.
    pub fn image(&self) -> Arc<Image> {
        Arc::clone(&self.image.borrow())
    }
}

/// Where a request comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A listener for Kafka clients. `local` is the address that the client connected to.
    Listener {
        remote: SocketAddr,
        local: SocketAddr,
    },
    /// The port for other nodes.
    NodePort { remote: SocketAddr },
    /// The HTTP port.
    Http { remote: SocketAddr },
    /// The HTTP port of another node, which applies the ACLs to the caller in this way.
    Relayed {
        remote: SocketAddr,
        enforcement: Enforcement,
    },
    /// This process.
    Internal,
}

impl Origin {
    /// Whether the ACLs are enforced even if this node only logs denials.
    pub(crate) fn enforces(self) -> bool {
        matches!(
            self,
            Self::Relayed {
                enforcement: Enforcement::Enforce,
                ..
            }
        )
    }
}

/// What all requests of a connection have in common.
#[derive(Debug, Clone)]
pub struct Caller {
    pub principal: Principal,
    pub origin: Origin,
}

impl Caller {
    /// The broker itself.
    pub(crate) const BROKER: Self = Self {
        principal: Principal::Broker,
        origin: Origin::Internal,
    };

    /// The same with an address, which a request to another node needs.
    pub const RELAYED_BROKER: Self = Self {
        principal: Principal::Broker,
        origin: Origin::Http {
            remote: SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0),
        },
    };

    pub(crate) fn anonymous(origin: Origin) -> Self {
        let principal = Principal::Anonymous;
        Self { principal, origin }
    }

    /// The address of the client, unless it is this process.
    pub fn address(&self) -> Option<SocketAddr> {
        match self.origin {
            Origin::Listener { remote, .. }
            | Origin::NodePort { remote }
            | Origin::Http { remote }
            | Origin::Relayed { remote, .. } => Some(remote),
            Origin::Internal => None,
        }
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.principal)?;
        self.address()
            .map_or(Ok(()), |address| write!(f, " at {address}"))
    }
}

/// The context of one request, which every handler and service takes. It only borrows, so it costs a request nothing.
#[derive(Debug, Clone, Copy)]
pub struct RequestContext<'a> {
    pub node: &'a NodeContext,
    pub caller: &'a Caller,
    /// The name that the client gives itself; empty if it has none. It is not verified.
    pub client_id: &'a str,
    /// The name of the request in the audit log.
    pub request: &'a str,
    /// What the client has said about itself, if the request has come over a connection of a client.
    pub client: Option<&'a ClientInfo>,
    /// Those of the client's connection, if the request has come over HTTP.
    pub accounts: Option<&'a Accounts>,
    /// Whether the broker has built the batch of this request, to replace a job or a letter. No client can set it.
    pub is_replacement: bool,
}

impl<'a> RequestContext<'a> {
    /// The context of a request without a client id.
    pub fn new(node: &'a NodeContext, caller: &'a Caller) -> Self {
        Self {
            node,
            caller,
            client_id: "",
            request: "",
            client: None,
            accounts: None,
            is_replacement: false,
        }
    }

    /// The context of what a task of the broker does.
    pub fn internal(node: &'a NodeContext) -> Self {
        Self::new(node, &Caller::BROKER)
    }

    pub fn with_client_id(self, client_id: Option<&'a str>) -> Self {
        let client_id = client_id.unwrap_or_default();
        Self { client_id, ..self }
    }

    pub fn with_client(self, client: &'a ClientInfo) -> Self {
        Self {
            client: Some(client),
            ..self
        }
    }

    pub fn with_accounts(self, accounts: &'a Accounts) -> Self {
        Self {
            accounts: Some(accounts),
            ..self
        }
    }

    pub fn with_request(self, request: &'a str) -> Self {
        Self { request, ..self }
    }

    /// The listener whose addresses the caller gets: the one that it connected to, or else the first.
    pub fn listener(self) -> &'a Listener {
        match self.caller.origin {
            Origin::Listener { local, .. } => self.node.clients.listeners.of(local),
            Origin::NodePort { .. }
            | Origin::Http { .. }
            | Origin::Relayed { .. }
            | Origin::Internal => &self.node.clients.listeners.all()[0],
        }
    }
}
