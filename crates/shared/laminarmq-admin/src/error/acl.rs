//! The command that allows what a broker has denied.

use laminarmq_kafka::ErrorCode;
use laminarmq_query::quoting::shell_flag;

use crate::ClientOptions;

/// What a request needs. A name may be a placeholder.
#[derive(Debug, Clone, Copy)]
pub enum Right<'a> {
    Produce {
        topic: &'a str,
    },
    Consume {
        topic: &'a str,
        group: &'a str,
    },
    /// An operation as `acl create` spells it, and the name of a topic.
    OnTopic(&'a str, &'a str),
    OnGroup(&'a str, &'a str),
    OnTransactionalId(&'a str, &'a str),
    OnCluster(&'a str),
}

impl Right<'_> {
    /// For a request whose right is not known.
    pub(super) fn guess(code: ErrorCode) -> Option<Self> {
        match code {
            ErrorCode::TOPIC_AUTHORIZATION_FAILED => Some(Self::OnTopic("OPERATION", "TOPIC")),
            ErrorCode::GROUP_AUTHORIZATION_FAILED => Some(Self::OnGroup("OPERATION", "GROUP")),
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED => Some(Self::OnCluster("OPERATION")),
            ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => {
                Some(Self::OnTransactionalId("OPERATION", "ID"))
            }
            _ => None,
        }
    }

    /// The next step for a client with these options that lacks the right.
    pub fn hint(self, options: &ClientOptions) -> String {
        let allowing = |operation| format!("--operation {operation}");
        let (access, resource) = match self {
            Self::Produce { topic } => (String::from("--produce"), shell_flag("--topic", topic)),
            Self::Consume { topic, group } => (
                format!("--consume {}", shell_flag("--topic", topic)),
                shell_flag("--group", group),
            ),
            Self::OnTopic(operation, name) => (allowing(operation), shell_flag("--topic", name)),
            Self::OnGroup(operation, name) => (allowing(operation), shell_flag("--group", name)),
            Self::OnTransactionalId(operation, id) => {
                (allowing(operation), shell_flag("--transactional-id", id))
            }
            Self::OnCluster(operation) => (allowing(operation), String::from("--cluster")),
        };
        let user = shell_flag("--principal", options.security.user().unwrap_or("USER"));
        format!("an administrator allows it with `laminarmq acl create {user} {access} {resource}`")
    }
}
