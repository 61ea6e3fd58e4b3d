//! Secured brokers in this process, and clients that log in.

use crate::common::{self, Client, in_time};
use laminarmq_broker::{
    Broker, BrokerConfig, Certificates, ClusterConfig, FlushMode, HostPort, Member, NodeId,
    Running, SecurityProtocol,
};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::alter_user_scram_credentials::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use laminarmq_kafka::messages::{
    AlterUserScramCredentialsRequest, SaslAuthenticateRequest, SaslAuthenticateResponse,
    SaslHandshakeRequest, SaslHandshakeResponse,
};
use laminarmq_security::sasl::scram::{Hash, generate_salt, salted_password};
use laminarmq_security::sasl::{self, Mechanism};
use laminarmq_security::tls::testing::{Ca, Issued, connector};
use laminarmq_security::tls::{Connector, TlsError};
use laminarmq_security::{Secret, Stream};
use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

pub(crate) const ADMIN_PASSWORD: &str = "the password of admin";
pub(crate) const SCRAM: Mechanism = Mechanism::Scram(Hash::Sha512);

/// A secured node. With TLS its certificate is signed by `ca`, unless the test changes `security.certificates`.
pub(crate) struct Secured {
    pub(crate) broker: Running,
    pub(crate) config: BrokerConfig,
    /// Its certificate is `ca.pem`, beside the data directory.
    pub(crate) ca: Arc<Ca>,
    /// Has the data directory `data`, and the files of the settings.
    pub(crate) dir: TempDir,
}

fn prepare(protocol: SecurityProtocol, ca: &Ca) -> (TempDir, BrokerConfig) {
    let dir = tempfile::tempdir().unwrap();
    let mut config = common::config(&dir.path().join("data"));
    config.default_flush = FlushMode::Os;
    config.security.protocol = Some(protocol);
    ca.write(dir.path(), "ca");
    if protocol.has_tls() {
        let (cert, key) = ca.server(&["127.0.0.1"]).write(dir.path(), "server");
        config.security.certificates = Some(Certificates::Files { cert, key });
    }
    if protocol.has_sasl() {
        let file = dir.path().join("password");
        fs::write(&file, ADMIN_PASSWORD).unwrap();
        config.security.admin_password_file = Some(file);
    }
    (dir, config)
}

impl Secured {
    /// With SASL within TLS.
    pub(crate) async fn start() -> Self {
        Self::start_with(SecurityProtocol::SaslSsl, |_| {}).await
    }

    pub(crate) async fn start_with(
        protocol: SecurityProtocol,
        change: impl FnOnce(&mut BrokerConfig),
    ) -> Self {
        let ca = Ca::new("test");
        let (dir, mut config) = prepare(protocol, &ca);
        change(&mut config);
        Self::run(config, ca.into(), dir).await
    }

    async fn run(config: BrokerConfig, ca: Arc<Ca>, dir: TempDir) -> Self {
        let started = in_time("the start", Broker::start(config.clone())).await;
        Self {
            broker: started.unwrap_or_else(|error| panic!("{error}")),
            config,
            ca,
            dir,
        }
    }

    /// The nodes 1, 2 and 3 of a cluster with a shared secret.
    pub(crate) async fn trio(
        protocol: SecurityProtocol,
        change: impl Fn(&mut BrokerConfig),
    ) -> Vec<Self> {
        let free = laminarmq_testkit::free_addresses(6).into_iter();
        let addresses: Vec<HostPort> = free.map(|it| it.to_string().parse().unwrap()).collect();
        let member = |(node, peer): (i32, &HostPort)| Member {
            node: NodeId::new(node).unwrap(),
            peer: peer.clone(),
        };
        let members: Vec<_> = (1..=3).zip(&addresses).map(member).collect();
        let (ca, secret) = (Arc::new(Ca::new("test")), Secret::generate());
        let mut starting = JoinSet::new();
        for (member, listen) in members.iter().zip(&addresses[3..]) {
            let (dir, mut config) = prepare(protocol, &ca);
            let file = dir.path().join("secret");
            fs::write(&file, secret.expose().repeat(2)).unwrap();
            config.security.cluster_secret_file = Some(file);
            config.listen = listen.clone();
            config.cluster = Some(ClusterConfig {
                node: member.node,
                members: members.clone(),
                listen: None,
                default_replication: 3,
                cluster_id: Some(format!("secured-{}", addresses[0].port)),
            });
            config.leader_rebalance_delay = None;
            config.placement.rebalance_delay = None;
            change(&mut config);
            starting.spawn(Self::run(config, ca.clone(), dir));
        }
        let mut nodes = starting.join_all().await;
        nodes.sort_by_key(|it| it.broker.node_id());
        nodes
    }

    pub(crate) async fn stop(self) {
        common::stop(self.broker).await;
    }

    /// If they stopped one after another, the last one would have no quorum to finish with.
    pub(crate) async fn stop_all(nodes: Vec<Self>) {
        let stopping: JoinSet<()> = nodes.into_iter().map(Self::stop).collect();
        stopping.join_all().await;
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.broker.kafka_addr()
    }

    /// Trusts this node, and presents `certificate`.
    pub(crate) fn connector(&self, certificate: Option<&Issued>) -> Connector {
        let managed = fs::read_to_string(self.config.security_dir().join("ca.pem"));
        connector(&managed.unwrap_or_else(|_| self.ca.pem()), certificate)
    }

    /// A connection to the first listener, with TLS if that has it, and without a login.
    pub(crate) async fn connect(&self) -> Client {
        let protocol = self.config.security.protocol_of(&self.config.listener_name);
        if protocol.has_tls() {
            (connect_tls(self.address(), &self.connector(None)).await).unwrap()
        } else {
            Client::connect(self.address()).await
        }
    }

    pub(crate) async fn admin(&self) -> Client {
        self.log_in("admin", ADMIN_PASSWORD).await
    }

    /// Tries until this node knows the password.
    pub(crate) async fn log_in(&self, user: &str, password: &str) -> Client {
        let trying = async {
            loop {
                let mut client = self.connect().await;
                if client.log_in(SCRAM, user, password).await.is_ok() {
                    return client;
                }
            }
        };
        in_time("a login", trying).await
    }

    /// Creates a user whose password is its name, and logs in.
    pub(crate) async fn user(&self, name: &str) -> Client {
        self.admin().await.set_password(name, name).await;
        self.log_in(name, name).await
    }
}

pub(crate) async fn connect_tls(
    address: SocketAddr,
    connector: &Connector,
) -> Result<Client, TlsError> {
    let socket = TcpStream::connect(address).await.unwrap();
    let stream: Result<Stream, _> = in_time("TLS", connector.connect("127.0.0.1", socket)).await;
    stream.map(Client::over)
}

/// Lets some time pass between two looks at a condition.
impl Client {
    pub(crate) async fn handshake(&mut self, version: i16, name: &str) -> SaslHandshakeResponse {
        let mechanism = name.to_owned();
        self.ask(version, &SaslHandshakeRequest { mechanism }).await
    }

    pub(crate) async fn authenticate(&mut self, message: Vec<u8>) -> SaslAuthenticateResponse {
        let auth_bytes = message.into();
        self.ask(2, &SaslAuthenticateRequest { auth_bytes }).await
    }

    /// Logs in, for the first time or again. Returns the lifetime of the session in milliseconds, or the error and its message.
    pub(crate) async fn log_in(
        &mut self,
        mechanism: Mechanism,
        user: &str,
        secret: &str,
    ) -> Result<i64, (ErrorCode, String)> {
        let selected = self.handshake(1, mechanism.name()).await;
        if selected.error_code != ErrorCode::NONE {
            return Err((selected.error_code, selected.mechanisms.join(",")));
        }
        let (mut client, mut message) = sasl::Client::start(mechanism, user, &Secret::new(secret));
        loop {
            let response = self.authenticate(message).await;
            if response.error_code != ErrorCode::NONE {
                return Err((response.error_code, response.error_message.unwrap()));
            }
            match client.step(&response.auth_bytes.0).unwrap() {
                Some(next) => message = next,
                None => return Ok(response.session_lifetime_ms),
            }
        }
    }

    /// Creates or changes a user's credential for [`SCRAM`], which PLAIN uses too.
    pub(crate) async fn set_password(&mut self, name: &str, password: &str) {
        let salt = generate_salt();
        let salted = salted_password(Hash::Sha512, password, &salt, 4096);
        let upsertion = ScramCredentialUpsertion {
            name: name.to_owned(),
            mechanism: 2,
            iterations: 4096,
            salt: salt.into(),
            salted_password: salted.to_vec().into(),
        };
        self.alter_user(Vec::new(), vec![upsertion]).await;
    }

    /// Deletes a user of [`Self::set_password`].
    pub(crate) async fn delete_user(&mut self, name: &str) {
        let (name, mechanism) = (name.to_owned(), 2);
        let deletion = ScramCredentialDeletion { name, mechanism };
        self.alter_user(vec![deletion], Vec::new()).await;
    }

    async fn alter_user(
        &mut self,
        deletions: Vec<ScramCredentialDeletion>,
        upsertions: Vec<ScramCredentialUpsertion>,
    ) {
        let request = AlterUserScramCredentialsRequest {
            deletions,
            upsertions,
        };
        let result = self.ask(0, &request).await.results.remove(0);
        assert_eq!(result.error_code, ErrorCode::NONE, "{result:?}");
    }
}
