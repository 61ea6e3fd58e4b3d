//! The client of a cluster, and the way of records to their leaders.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use laminarmq_admin::{Admin, Channel, Isolation, Purpose};
use laminarmq_kafka::Request;
use tokio::task::JoinSet;

use crate::connection::Connection;
use crate::sockets::Sockets;
use crate::{BrokerAddress, ClientError, ClientOptions, Missing, Topic, clock};

/// Interval of metadata requests to other brokers while a leader does not respond.
const METADATA_REFRESH_INTERVAL: Duration = Duration::from_secs(3);

/// An [`Admin`] over sockets, which also writes and reads records. Clones share connections and metadata.
#[derive(Debug, Clone)]
pub struct Client {
    admin: Admin,
    /// The transport of `admin`. Requests for records use it directly, without boxed futures.
    sockets: Sockets,
}

impl Deref for Client {
    type Target = Admin;

    fn deref(&self) -> &Admin {
        &self.admin
    }
}

impl Client {
    /// Connects to the cluster of these brokers. At least one of them must respond.
    pub async fn connect(
        brokers: &[BrokerAddress],
        options: ClientOptions,
    ) -> Result<Self, ClientError> {
        let sockets = Sockets::new(brokers, options.clone());
        let admin = Admin::new(Arc::new(sockets.clone()), options);
        admin.any().await?;
        Ok(Self { admin, sockets })
    }

    /// Shares the connections, but not the metadata.
    #[must_use]
    pub fn with_isolation(&self, isolation: Isolation) -> Self {
        Self {
            admin: self.admin.with_isolation(isolation),
            sockets: self.sockets.clone(),
        }
    }

    /// The bootstrap brokers.
    pub fn seeds(&self) -> &[BrokerAddress] {
        self.sockets.seeds()
    }

    /// While this number stays the same, no response comes from a broker that has restarted.
    pub fn connections_opened(&self) -> u64 {
        self.sockets.connections_opened()
    }

    /// Opens a connection that no other caller uses.
    pub async fn open_connection(&self, broker: &BrokerAddress) -> Result<Channel, ClientError> {
        Connection::open_channel(broker, self.options()).await
    }

    /// Returns the connection for records to the leader of a partition. Fetches metadata if the leader is unknown.
    pub async fn leader(
        &self,
        topic: &str,
        partition: i32,
    ) -> Result<Arc<Connection>, ClientError> {
        let node = self.leader_node(topic, partition).await?;
        self.for_records(node, topic, partition).await
    }

    /// `topic` and `partition` are only used in the error.
    async fn for_records(
        &self,
        node: i32,
        topic: &str,
        partition: i32,
    ) -> Result<Arc<Connection>, ClientError> {
        let address = self.leader_address(node, topic, partition)?;
        self.sockets.shared(&address, Purpose::Records).await
    }

    /// Returns the partitions for records that may go to any: those whose leader responds, or all if none does.
    /// Metadata names a failed leader until another is elected; a single replica has no other.
    pub(super) async fn writable(&self, topic: &Topic) -> Vec<usize> {
        let mut asking = JoinSet::new();
        for (node, partition) in topic.leaders() {
            let client = self.clone();
            let name = topic.name.clone();
            asking.spawn(async move {
                let connected = client.for_records(node, &name, partition);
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
        let connection = self.for_records(leader, topic, partition).await?;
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
}
