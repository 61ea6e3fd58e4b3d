//! Nodes in this process. A secured one has a listener with TLS beside the plaintext one that the tests use.

use crate::common::pause;
use crate::common::{self, Client, batch, in_time};
use laminarmq_broker::control::tokens::{
    Adoption, PublicKey, TokenInfo, TokenRequest, TokenVerifier,
};
use laminarmq_broker::control::{self, ControlError, Request};
use laminarmq_broker::{
    Broker, BrokerConfig, Certificates, ClusterConfig, HostPort, JoinConfig, ListenerConfig,
    Member, NodeId, Running, SecurityProtocol,
};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::MetadataRequest;
use laminarmq_security::Secret;
use laminarmq_security::node::Pass;
use laminarmq_security::tls::testing::Ca;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use tempfile::TempDir;
use tokio::task::JoinSet;

const NODES_MAX: usize = 5;

/// What a node starts with.
#[derive(Clone, Copy)]
pub(super) enum With<'a> {
    Plaintext,
    NoPass,
    Token(&'a Secret),
    Secret(&'a str),
}

pub(super) const SECRET: With<'_> = With::Secret("a secret of at least 24 characters");

pub(super) struct Nodes {
    pub(super) home: TempDir,
    /// For each node: for nodes, for clients, and for clients with TLS.
    addresses: Vec<SocketAddr>,
    certificates: Certificates,
    /// Those with the ids up to this one have `--cluster`, and the others `--join`. A sole founder needs neither.
    founders: i32,
    pub(super) cluster_id: String,
    pub(super) running: BTreeMap<i32, Running>,
}

pub(super) fn host_port(address: SocketAddr) -> HostPort {
    address.to_string().parse().unwrap()
}

impl Nodes {
    pub(super) fn new(founders: i32) -> Self {
        let home = tempfile::tempdir().unwrap();
        let (cert, key) = Ca::new("test")
            .server(&["127.0.0.1"])
            .write(home.path(), "server");
        let addresses = laminarmq_testkit::free_addresses(3 * NODES_MAX);
        Self {
            cluster_id: format!("nodes-{}", addresses[0].port()),
            certificates: Certificates::Files { cert, key },
            running: BTreeMap::new(),
            home,
            addresses,
            founders,
        }
    }

    pub(super) async fn founded(founders: i32, with: With<'_>) -> Self {
        let mut nodes = Self::new(founders);
        nodes.start(&Vec::from_iter(1..=founders), with).await;
        nodes
    }

    fn address(&self, node: i32, kind: usize) -> SocketAddr {
        self.addresses[usize::try_from(node - 1).unwrap() * 3 + kind]
    }

    pub(super) fn node_port(&self, node: i32) -> SocketAddr {
        self.address(node, 0)
    }

    pub(super) fn client_port(&self, node: i32) -> SocketAddr {
        self.address(node, 1)
    }

    pub(super) fn tls_port(&self, node: i32) -> SocketAddr {
        self.address(node, 2)
    }

    pub(super) fn directory(&self, node: i32) -> PathBuf {
        self.home.path().join(node.to_string())
    }

    pub(super) fn config(&self, node: i32, with: With<'_>) -> BrokerConfig {
        let mut config = common::config(&self.directory(node));
        config.listen = host_port(self.client_port(node));
        (config.shards, config.listener_name) = (1, "plain".to_owned());
        config.leader_rebalance_delay = None;
        config.placement.rebalance_delay = None;
        let member = |node| Member {
            node: NodeId::new(node).unwrap(),
            peer: host_port(self.node_port(node)),
        };
        if node <= self.founders && self.founders > 1 {
            config.cluster = Some(ClusterConfig {
                node: member(node).node,
                members: (1..=self.founders).map(member).collect(),
                listen: None,
                default_replication: self.founders.try_into().unwrap(),
                cluster_id: Some(self.cluster_id.clone()),
            });
        } else {
            config.join = Some(JoinConfig {
                contacts: Vec::from_iter((node > 1).then(|| member(1).peer)),
                listen: Some(member(node).peer),
                ..JoinConfig::default()
            });
        }
        self.secure(node, with, &mut config);
        config
    }

    fn secure(&self, node: i32, with: With<'_>, config: &mut BrokerConfig) {
        let security = &mut config.security;
        security.protocol = Some(SecurityProtocol::Plaintext);
        let file = |text: &str| {
            let path = self.home.path().join(format!("pass-{node}"));
            fs::write(&path, format!("{text}\r\n")).unwrap();
            Some(path)
        };
        match with {
            With::Plaintext => return,
            With::NoPass => {}
            With::Token(token) => security.join_token_file = file(token.expose()),
            With::Secret(secret) => security.cluster_secret_file = file(secret),
        }
        security.certificates = Some(self.certificates.clone());
        security.listener_protocols = [("tls".to_owned(), SecurityProtocol::Ssl)].into();
        config.more_listeners.push(ListenerConfig {
            name: "tls".to_owned(),
            listen: host_port(self.tls_port(node)),
            advertise: None,
        });
    }

    pub(super) async fn start(&mut self, nodes: &[i32], with: With<'_>) {
        let configs: Vec<_> = nodes.iter().map(|it| self.config(*it, with)).collect();
        self.start_configs(configs).await;
    }

    pub(super) async fn start_configs(&mut self, configs: Vec<BrokerConfig>) {
        let mut starting: JoinSet<_> = configs.into_iter().map(Broker::start).collect();
        while let Some(started) = in_time("the start", starting.join_next()).await {
            let broker = started.unwrap().unwrap_or_else(|error| panic!("{error}"));
            self.running.insert(broker.node_id(), broker);
        }
    }

    pub(super) async fn stop(&mut self, nodes: &[i32]) {
        let stop = |node| common::stop(self.running.remove(node).unwrap());
        nodes
            .iter()
            .map(stop)
            .collect::<JoinSet<_>>()
            .join_all()
            .await;
    }

    pub(super) async fn stop_all(&mut self) {
        self.stop(&Vec::from_iter(self.running.keys().copied()))
            .await;
    }

    /// Sends a request to the first running node, until that can respond.
    pub(super) async fn call<T: DeserializeOwned>(&self, request: Request) -> T {
        let address = host_port(self.running.values().next().unwrap().kafka_addr());
        in_time("a control request", async {
            loop {
                match control::call(&address, &request).await {
                    Ok((response, _)) => return response,
                    Err(ControlError::Unavailable(_)) => pause().await,
                    Err(error) => panic!("{error}"),
                }
            }
        })
        .await
    }

    pub(super) async fn metadata_leader(&self) -> i32 {
        let mut client = Client::connect(self.running.values().next().unwrap().kafka_addr()).await;
        let metadata = client.ask(9, &MetadataRequest::default()).await;
        metadata.controller_id
    }

    /// Returns the token and its id.
    pub(super) async fn token_for(&self, lifetime_ms: u64) -> (Secret, String) {
        let (pass, token) = Pass::generate();
        let verifier = TokenVerifier {
            public: PublicKey(pass.verifier().public),
            confirmation_key: pass.verifier().confirmation_key,
        };
        let request = TokenRequest::Add {
            verifier,
            lifetime_ms,
        };
        (
            token,
            self.call::<TokenInfo>(Request::Token(request)).await.id,
        )
    }

    pub(super) async fn token(&self) -> Secret {
        self.token_for(3_600_000).await.0
    }

    pub(super) async fn revoke(&self, id: String) {
        self.call::<TokenInfo>(Request::Token(TokenRequest::Revoke { id }))
            .await;
    }

    pub(super) async fn until_adoption(&self, wanted: Adoption) {
        let request = Request::Token(TokenRequest::Adoption);
        in_time("the adoption", async {
            while self.call::<Adoption>(request.clone()).await != wanted {
                pause().await;
            }
        })
        .await;
    }

    /// Creates a topic with a replica on each running node, and waits until all are in sync.
    pub(super) async fn assert_linked(&self, topic: &str) {
        let count = self.running.len();
        let mut client = Client::connect(self.running.values().next().unwrap().kafka_addr()).await;
        let mut request = common::create_request(topic, count.try_into().unwrap(), &[]);
        request.topics[0].replication_factor = count.try_into().unwrap();
        let all = MetadataRequest {
            topics: None,
            ..MetadataRequest::default()
        };
        in_time("a topic on all nodes", async {
            loop {
                client.ask(5, &request).await;
                let mut topics = client.ask(9, &all).await.topics.into_iter();
                let found = topics.find(|it| it.name.as_deref() == Some(topic));
                if found
                    .is_some_and(|it| it.partitions.iter().all(|it| it.isr_nodes.len() == count))
                {
                    return;
                }
                pause().await;
            }
        })
        .await;
    }
}

/// Returns the error of a start that must fail.
pub(super) async fn refusal(config: BrokerConfig) -> String {
    let started = in_time("the refusal", Broker::start(config)).await;
    started.expect_err("the node has started").to_string()
}

/// Sends a record to partition 0 of `t`. Returns whether it was acknowledged.
pub(super) async fn try_produce(address: SocketAddr, value: String) -> bool {
    // The client panics if the node stops.
    let producing = async move {
        let mut client = Client::connect(address).await;
        client.produce("t", 0, batch(&[&value])).await.error_code
    };
    tokio::spawn(producing)
        .await
        .is_ok_and(|it| it == ErrorCode::NONE)
}
