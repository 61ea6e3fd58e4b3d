//! Opens TLS connections to other nodes. Nothing follows the greeting before the other end has shown a registered key, or has
//! confirmed a pass of this node.

use super::messages::{KnownKeys, NodeRequest, read_short, write_short};
use super::state::{Credential, ONLY_WITH_KEY, Standing, Trust};
use crate::cluster::control::{self, ControlError, Request};
use crate::config::HostPort;
use crate::limits::{CONTROL_WAIT_MAX, PEER_HELLO_WAIT_MAX};
use laminarmq_security::Stream;
use laminarmq_security::node::{Channel, Greeting, Pass, Verdict, is_other_protocol};
use laminarmq_types::access::PublicKey;
use laminarmq_types::ids::NodeId;
use serde::de::DeserializeOwned;
use std::io;
use std::net::IpAddr;
use std::num::NonZeroU32;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Why the other end has not accepted a connection, or was not accepted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum GreetingError {
    #[error("TLS failed: {0}")]
    Broken(#[from] io::Error),
    #[error(
        "it is not the port for nodes of a secured cluster; --join needs the address in --cluster-listen or --cluster of a node, \
         not its port for clients, and that node needs this version"
    )]
    OtherProtocol,
    #[error(
        "it has neither a registered key of this cluster, nor does it know the token or the secret of this node"
    )]
    Impostor,
    #[error(
        "it does not know the join token or the cluster secret of this node, which is revoked, expired, or of another cluster; \
         `laminarmq cluster token` prints a new token, and nodes that start together need the same --cluster-secret-file"
    )]
    UnknownPass,
    #[error("it does not know the key of this node; it learns that from the other nodes")]
    UnknownKey,
    #[error("the join token has expired; `laminarmq cluster token` prints a new one")]
    Expired,
    #[error(
        "it is starting, and cannot check a token or a secret yet; nodes that start together all need --secure and --cluster-secret-file"
    )]
    NotReady,
    #[error(
        "it is not secured, and its cluster has no join token; to secure the cluster, run \
         `laminarmq cluster token`, and restart each node with --secure and --join-token-file; or start this node without security"
    )]
    NotSecured,
    #[error("the cluster has deleted the key of this node")]
    Dismissed,
}

impl GreetingError {
    fn at(&self, address: &HostPort) -> ControlError {
        let text = format!("{address}: {self}");
        match self {
            Self::Broken(_) | Self::NotReady | Self::UnknownKey => ControlError::Unavailable(text),
            _ => ControlError::Denied(text),
        }
    }
}

/// Who may respond to a request.
#[derive(Debug, Clone, Copy)]
enum Responder {
    Node(NodeId),
    /// Any node of the cluster.
    Any,
}

impl Trust {
    async fn connect(&self, socket: TcpStream) -> Result<Channel, GreetingError> {
        let key = self.key.as_ref();
        let key = key.ok_or_else(|| io::Error::other(ONLY_WITH_KEY))?;
        key.connect(socket).await.map_err(|error| {
            if is_other_protocol(&error) {
                GreetingError::OtherProtocol
            } else {
                error.into()
            }
        })
    }

    /// Returns whether the other end has confirmed one of `passes`.
    async fn greet(
        &self,
        channel: &mut Channel,
        link_from: Option<NodeId>,
        passes: &[&Pass],
    ) -> Result<bool, GreetingError> {
        let greeting = Greeting {
            link_from: link_from.and_then(|it| NonZeroU32::new(it.number())),
            proofs: passes.iter().map(|it| it.prove(&channel.binding)).collect(),
        };
        write_short(&mut channel.stream, &greeting.encode()).await?;
        let verdict = read_short(&mut channel.stream, Verdict::decode).await?;
        let is_member = self.with(|it| it.book.node_of(&PublicKey(channel.peer)).is_some());
        Err(match verdict {
            Verdict::Accepted(confirmation) => {
                let confirms = |proof| {
                    passes
                        .iter()
                        .any(|pass| pass.is_confirmed(&proof, &channel.binding))
                };
                return Ok(confirmation.is_some_and(confirms));
            }
            Verdict::Unknown if passes.is_empty() => GreetingError::UnknownKey,
            Verdict::Unknown => GreetingError::UnknownPass,
            Verdict::NotReady => GreetingError::NotReady,
            Verdict::NotSecured => GreetingError::NotSecured,
            Verdict::Expired => GreetingError::Expired,
            Verdict::Removed | Verdict::Replaced(_) if !is_member => GreetingError::Impostor,
            Verdict::Removed => {
                self.state.send_modify(|it| it.is_removed = true);
                GreetingError::Dismissed
            }
            Verdict::Replaced(revision) => {
                let state = &self.state;
                state.send_modify(|it| it.replaced_at = it.replaced_at.max(revision));
                GreetingError::Dismissed
            }
        })
    }

    /// Secures a link from node `me` to node `to`. Has no deadline of its own.
    pub(crate) async fn open_link(
        &self,
        socket: TcpStream,
        me: NodeId,
        to: NodeId,
    ) -> Result<(Stream, Credential), GreetingError> {
        let mut channel = self.connect(socket).await?;
        let key = PublicKey(channel.peer);
        if !self.admits(me, to, Credential::Founder(key)) {
            // A node that has lost its data directory learns from this that it must not begin a cluster of its own.
            let _ = self.greet(&mut channel, Some(me), &[]).await;
            return Err(GreetingError::Impostor);
        }
        let secret = self
            .secret
            .iter()
            .filter(|_| self.with(KnownKeys::is_founding));
        let secret: Vec<_> = secret.collect();
        let credential = if self.greet(&mut channel, Some(me), &secret).await? {
            Credential::Founder(key)
        } else {
            Credential::Key(key)
        };
        if self.admits(me, to, credential) {
            Ok((channel.stream, credential))
        } else {
            Err(GreetingError::Impostor)
        }
    }

    async fn open_request(
        &self,
        socket: TcpStream,
        responder: Responder,
    ) -> Result<Stream, GreetingError> {
        let mut channel = self.connect(socket).await?;
        let member = self.with(|it| it.book.node_of(&PublicKey(channel.peer)));
        let passes = match responder {
            Responder::Node(node) if member != Some(node) => return Err(GreetingError::Impostor),
            Responder::Any if member.is_none() || self.standing() != Standing::Registered => {
                self.own_passes().collect()
            }
            Responder::Node(_) | Responder::Any => Vec::new(),
        };
        if self.greet(&mut channel, None, &passes).await? || member.is_some() {
            Ok(channel.stream)
        } else {
            Err(GreetingError::Impostor)
        }
    }

    async fn exchange<T: DeserializeOwned>(
        &self,
        address: &HostPort,
        responder: Responder,
        request: &NodeRequest,
    ) -> Result<(T, IpAddr), ControlError> {
        let failed = |error| ControlError::unavailable(format_args!("{address}: {error}"));
        let connected = timeout(CONTROL_WAIT_MAX, control::connect(address)).await;
        let socket = connected.unwrap_or_else(|elapsed| Err(elapsed.into()));
        let socket = socket.map_err(failed)?;
        let local = socket.local_addr().map_err(failed)?.ip().to_canonical();
        socket.set_nodelay(true).map_err(failed)?;
        let opened = timeout(PEER_HELLO_WAIT_MAX, self.open_request(socket, responder)).await;
        let mut stream = match opened.unwrap_or_else(|it| Err(io::Error::from(it).into())) {
            Ok(stream) => stream,
            Err(GreetingError::Broken(_))
                if matches!(responder, Responder::Any) && is_for_clients(address).await =>
            {
                return Err(GreetingError::OtherProtocol.at(address));
            }
            Err(error) => return Err(error.at(address)),
        };
        let request = control::frame(&[], request);
        let exchanged = timeout(CONTROL_WAIT_MAX, control::exchange(&mut stream, &request)).await;
        let response = exchanged.unwrap_or_else(|elapsed| Err(elapsed.into()));
        response.map_err(failed)?.map(|value| (value, local))
    }

    /// Sends a request over TLS to a node of the cluster. Also returns the local address of the connection.
    pub async fn ask<T: DeserializeOwned>(
        &self,
        address: &HostPort,
        request: &NodeRequest,
    ) -> Result<(T, IpAddr), ControlError> {
        self.exchange(address, Responder::Any, request).await
    }

    /// Sends a control request over TLS, if the other end has the registered key of `node`.
    pub async fn ask_node<T: DeserializeOwned>(
        &self,
        node: NodeId,
        address: &HostPort,
        request: &Request,
    ) -> Result<T, ControlError> {
        let request = NodeRequest::Control(request.clone());
        let response = self
            .exchange(address, Responder::Node(node), &request)
            .await;
        response.map(|(value, _)| value)
    }

    /// Sends a control request to a contact: over TLS, unless this node is not secured or its cluster still accepts plaintext.
    pub async fn call<T: DeserializeOwned>(
        &self,
        address: &HostPort,
        request: &Request,
    ) -> Result<(T, IpAddr), ControlError> {
        if self.key.is_none() || !self.with(KnownKeys::requires_tls) {
            match control::call(address, request).await {
                Err(ControlError::Denied(_)) if self.key.is_some() => {}
                response => return response,
            }
        }
        self.ask(address, &NodeRequest::Control(request.clone()))
            .await
    }
}

/// Whether a port that has closed a TLS connection without a word is one for clients without TLS.
async fn is_for_clients(address: &HostPort) -> bool {
    /// The length, then `ApiVersions` in version 0, which needs no login, with a correlation id and no client id.
    const REQUEST: &[u8] = b"\0\0\0\x0a\0\x12\0\0port\xff\xff";
    let probe = async {
        let mut socket = control::connect(address).await?;
        socket.write_all(REQUEST).await?;
        let mut start = [0; 8];
        socket.read_exact(&mut start).await?;
        io::Result::Ok(start.ends_with(b"port"))
    };
    matches!(timeout(PEER_HELLO_WAIT_MAX, probe).await, Ok(Ok(true)))
}
