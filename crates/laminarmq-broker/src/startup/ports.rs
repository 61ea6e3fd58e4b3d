//! The ports of a broker. They are bound before anything else, so that a port that is in use is reported
//! before a long recovery.

use crate::startup::error::StartError;
use laminarmq_broker_http::{AppState, HttpServer};
use laminarmq_broker_node::config::BrokerConfig;
use laminarmq_broker_node::limits::RESOLVE_WAIT_ALONE;
use laminarmq_broker_node::net::{Gate, ListenError, Port};
use std::sync::Arc;
use std::time::Duration;

/// See the module documentation.
pub(crate) struct Ports {
    /// For Kafka clients, one for each listener. Connections are refused until the broker listens.
    pub(crate) kafka: Vec<Port>,
    /// Already serving, to report that recovery is in progress.
    pub(crate) http: Option<HttpServer>,
    /// For the other nodes of a cluster.
    pub(crate) peers: Option<Port>,
}

impl Ports {
    pub(crate) async fn reserve(
        config: &BrokerConfig,
        gate: &Arc<Gate>,
        state: &Arc<AppState>,
        http_connections: usize,
    ) -> Result<Self, StartError> {
        // For a single-node broker, a name that does not resolve may be a typing error. A node of a cluster
        // retries without a limit, as it does while it waits for the other nodes.
        let patience = match config.cluster {
            None => RESOLVE_WAIT_ALONE,
            Some(_) => Duration::MAX,
        };
        let gate_unless = |is_public: bool| (!is_public).then(|| Arc::clone(gate));
        let kafka = async {
            let mut ports = Vec::new();
            for listener in config.listeners() {
                let port = Port::reserve(&listener.listen, "--listen", patience).await?;
                ports.push(port.behind(gate_unless(config.is_listener_public(&listener.name))));
            }
            Ok(ports)
        };
        // Runs concurrently: the HTTP port reports that the broker is starting, even while another host
        // name does not resolve.
        let http = async {
            let Some(address) = &config.http else {
                return Ok(None);
            };
            let port = Port::reserve(address, "--http", patience).await?;
            let port = port.behind(gate_unless(config.is_http_public()));
            HttpServer::start(port, Arc::clone(state), http_connections).map(Some)
        };
        let peers = async {
            let Some(cluster) = &config.cluster else {
                return Ok(None);
            };
            let own = cluster.own_address().expect("the settings were checked");
            let (address, setting) = match &cluster.listen {
                Some(listen) => (listen, "--cluster-listen"),
                None => (own, "--cluster"),
            };
            let port = Port::reserve(address, setting, patience).await?;
            Ok(Some(port.behind(gate_unless(config.is_node_port_public()))))
        };
        let (kafka, http, peers) = tokio::join!(kafka, http, peers);
        Ok(Self {
            kafka: kafka.map_err(|ListenError { address, source }| StartError::Listen {
                address,
                source,
            })?,
            http: http
                .map_err(|ListenError { address, source }| StartError::Http { address, source })?,
            peers: peers.map_err(StartError::peers)?,
        })
    }
}

impl StartError {
    /// The address for other nodes cannot be bound.
    pub(crate) fn peers(ListenError { address, source }: ListenError) -> Self {
        Self::Peers { address, source }
    }
}
