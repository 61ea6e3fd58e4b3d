//! A request of a client that one node passes to another, and its handler there.
//!
//! ```text
//! Forward   u32 length, the name of the listener; u32 length, the client as text; the request without its length
//!           response  the response with its length; empty if the receiver does not serve the request
//! client    ADDRESS                            from a node without logins
//!           ADDRESS off|log|enforce PRINCIPAL  from a node with logins
//! PRINCIPAL "anonymous", "user:" NAME, "operator:" NODE, or "broker"
//! ```

use super::peer::AnswerFuture;
use bytes::{Buf, BufMut, Bytes};
use laminarmq_metadata::access::Enforcement;
use laminarmq_types::access::Principal;
use laminarmq_types::ids::NodeId;
use std::net::SocketAddr;
use std::sync::OnceLock;

/// A request of a client.
#[derive(Debug, PartialEq, Eq)]
pub struct Forwarded {
    /// The name of the listener that has received it.
    pub listener: String,
    pub client: SocketAddr,
    /// `None`: the sender has no logins.
    pub login: Option<Login>,
    pub frame: Bytes,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Login {
    pub principal: Principal,
    /// How the sender applies the ACLs to the principal. The settings of the receiver may differ.
    pub enforcement: Enforcement,
}

const ENFORCEMENTS: [(Enforcement, &str); 3] = [
    (Enforcement::Off, "off"),
    (Enforcement::Log, "log"),
    (Enforcement::Enforce, "enforce"),
];

impl Login {
    /// `None`: the principal is not that of a client.
    fn encode(&self) -> Option<String> {
        let (_, enforcement) = ENFORCEMENTS.iter().find(|it| it.0 == self.enforcement)?;
        Some(match &self.principal {
            Principal::Anonymous => format!("{enforcement} anonymous"),
            Principal::User(name) => format!("{enforcement} user:{name}"),
            Principal::Operator(node) => format!("{enforcement} operator:{node}"),
            Principal::Broker => format!("{enforcement} broker"),
            Principal::Candidate | Principal::Node(_) => return None,
        })
    }

    fn decode(text: &str) -> Option<Self> {
        let (enforcement, principal) = text.split_once(' ')?;
        let (enforcement, _) = *ENFORCEMENTS.iter().find(|it| it.1 == enforcement)?;
        let principal = match principal.split_once(':') {
            None if principal == "anonymous" => Principal::Anonymous,
            None if principal == "broker" => Principal::Broker,
            Some(("user", name)) => Principal::User(name.into()),
            Some(("operator", node)) => Principal::Operator(NodeId::new(node.parse().ok()?)?),
            _ => return None,
        };
        Some(Self {
            principal,
            enforcement,
        })
    }
}

impl Forwarded {
    pub fn set_login(&mut self, principal: Principal, enforcement: Enforcement) {
        self.login = Some(Login {
            principal,
            enforcement,
        });
    }

    /// `None`: it cannot be forwarded.
    pub(super) fn encode(&self) -> Option<Bytes> {
        let client = match &self.login {
            Some(login) => format!("{} {}", self.client, login.encode()?),
            None => self.client.to_string(),
        };
        let mut bytes = Vec::new();
        for text in [&self.listener, &client] {
            bytes.put_u32_le(u32::try_from(text.len()).expect("a name or an address"));
            bytes.put_slice(text.as_bytes());
        }
        bytes.put_slice(&self.frame);
        Some(bytes.into())
    }

    /// `None`: invalid input.
    fn decode(mut bytes: Bytes) -> Option<Self> {
        let mut text = || {
            let length = bytes.try_get_u32_le().ok()? as usize;
            let text = (length <= bytes.len()).then(|| bytes.split_to(length))?;
            String::from_utf8(text.to_vec()).ok()
        };
        let listener = text()?;
        let client = text()?;
        let (client, login) = match client.split_once(' ') {
            Some((address, login)) => (address, Some(Login::decode(login)?)),
            None => (&*client, None),
        };
        Some(Self {
            listener,
            client: client.parse().ok()?,
            login,
            frame: bytes,
        })
    }
}

type Handler = Box<dyn Fn(Forwarded) -> Option<AnswerFuture> + Send + Sync>;

/// Serves the requests that other nodes forward. Empty until this node serves clients.
#[derive(Default)]
pub struct ForwardedHandler(OnceLock<Handler>);

impl std::fmt::Debug for ForwardedHandler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ForwardedHandler")
    }
}

impl ForwardedHandler {
    pub fn set(&self, respond: impl Fn(Forwarded) -> Option<AnswerFuture> + Send + Sync + 'static) {
        let first = self.0.set(Box::new(respond));
        assert!(first.is_ok(), "a node begins to serve once");
    }

    pub(super) fn respond(&self, request: Bytes) -> Option<AnswerFuture> {
        self.0.get()?(Forwarded::decode(request)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_round_trips_and_rejects_a_short_header() {
        let principals = [
            Principal::Anonymous,
            Principal::User("CN=a b, operator:1".into()),
            Principal::User("".into()),
            Principal::Operator(NodeId::new(3).unwrap()),
        ];
        let logins = principals.into_iter().zip(ENFORCEMENTS.iter().cycle());
        let logins = logins.map(|(principal, (enforcement, _))| Login {
            principal,
            enforcement: *enforcement,
        });
        for login in logins.map(Some).chain([None]) {
            let request = Forwarded {
                listener: "inside".to_owned(),
                client: "[::1]:7".parse().unwrap(),
                login,
                frame: Bytes::from_static(b"frame"),
            };
            let bytes = request.encode().unwrap();
            for cut in 0..bytes.len() - request.frame.len() {
                assert_eq!(Forwarded::decode(bytes.slice(..cut)), None);
            }
            assert_eq!(Forwarded::decode(bytes), Some(request));
        }
    }

    #[test]
    fn other_principals_and_modes_are_invalid() {
        for text in [
            "off candidate",
            "off node:1",
            "off operator:0",
            "all anonymous",
            "off",
        ] {
            assert_eq!(Login::decode(text), None, "{text}");
        }
    }
}
