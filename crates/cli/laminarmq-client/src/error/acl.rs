//! The command that allows what a broker has denied.

use laminarmq_kafka::ErrorCode;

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
        let grant = match self {
            Self::Produce { topic } => format!("--produce --topic {}", word(topic)),
            Self::Consume { topic, group } => {
                format!("--consume --topic {} --group {}", word(topic), word(group))
            }
            Self::OnTopic(operation, name) => {
                format!("--operation {operation} --topic {}", word(name))
            }
            Self::OnGroup(operation, name) => {
                format!("--operation {operation} --group {}", word(name))
            }
            Self::OnTransactionalId(operation, id) => {
                format!("--operation {operation} --transactional-id {}", word(id))
            }
            Self::OnCluster(operation) => format!("--operation {operation} --cluster"),
        };
        let user = word(options.security.user().unwrap_or("USER"));
        format!("an administrator allows it with `laminarmq acl create --principal {user} {grant}`")
    }
}

/// Quotes a name for a shell.
fn word(name: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=,@+%".contains(c);
    if !name.is_empty() && name.chars().all(is_plain) {
        name.to_owned()
    } else {
        format!("'{}'", name.replace('\'', r"'\''"))
    }
}
