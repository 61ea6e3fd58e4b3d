//! On whose behalf a request is made.

use crate::ids::NodeId;
use std::fmt;
use std::sync::Arc;

/// With the id of a node, the name under which commands on that node's machine log in. No user has such a name.
pub const OPERATOR_PREFIX: &str = "laminarmq-node-";

/// Limits the name of a user with a password.
pub const USER_NAME_BYTES_MAX: usize = 256;

/// Says why no user with a password can have this name.
#[must_use]
pub fn user_name_flaw(name: &str) -> Option<String> {
    Some(match name {
        "" => "the name of the user is empty".to_owned(),
        "*" => "`*` stands for all users in ACLs; choose another name".to_owned(),
        "ANONYMOUS" => {
            "`ANONYMOUS` stands for clients without a login; choose another name".to_owned()
        }
        _ if name.starts_with(OPERATOR_PREFIX) => {
            format!("names that start with `{OPERATOR_PREFIX}` are reserved for nodes")
        }
        _ if name.len() > USER_NAME_BYTES_MAX => {
            format!("the name of the user is longer than {USER_NAME_BYTES_MAX} bytes")
        }
        _ if name.contains(char::is_control) => {
            "the name of the user has a control character".to_owned()
        }
        _ => return None,
    })
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Principal {
    /// A client of a listener without logins: `User:ANONYMOUS` in ACLs.
    Anonymous,
    /// `User:NAME` in ACLs, by a password, a certificate or a token.
    User(Arc<str>),
    /// Commands on the machine of a node, with the password from its data directory. They may do what a super user may.
    Operator(NodeId),
    /// A process that has proved a join token, and has no key in the registry yet.
    Candidate,
    /// Another node, by its key in the registry.
    Node(NodeId),
    /// A task of this broker.
    Broker,
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Anonymous => f.write_str("User:ANONYMOUS"),
            Self::User(name) => write!(f, "User:{name}"),
            Self::Operator(node) => write!(f, "Operator:{OPERATOR_PREFIX}{node}"),
            Self::Candidate => f.write_str("Node:new"),
            Self::Node(node) => write!(f, "Node:{node}"),
            Self::Broker => f.write_str("Broker"),
        }
    }
}
