//! Errors of the client: whether a retry may help, and what to do next.

mod acl;
mod security;

use std::io;
use std::time::Duration;

use laminarmq_control::messages::{ControlError, LEVEL_MIN};
use laminarmq_kafka::batch::BatchError;
use laminarmq_kafka::{ApiKey, DecodeError, EncodeError, ErrorCode};
use laminarmq_query::quoting::shell_operand;
use laminarmq_types::features::PREVIOUS_RELEASE;

use laminarmq_security::tls;

pub use self::acl::Right;
pub use self::security::SecurityError;
use crate::{BrokerAddress, ClientOptions};

const STORAGE_HINT: &str = "run `laminarmq cluster health`, and check the log of the broker";
const NOT_LAMINARMQ_HINT: &str = "check that the address is that of laminarmq, and not of Kafka";

/// The protocol of a peer whose response is no frame of Kafka's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum OtherProtocol {
    #[error("it speaks HTTP")]
    Http,
    #[error("it speaks TLS")]
    Tls,
}

impl OtherProtocol {
    fn of(error: &io::Error) -> Option<Self> {
        error.get_ref()?.downcast_ref().copied()
    }
}

/// Why a connection has ended.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Disconnect {
    #[error(transparent)]
    OtherProtocol(OtherProtocol),
    /// Another machine closed the connection before its first response.
    #[error("{0}")]
    AtOnce(String),
    #[error("{0}")]
    Other(String),
}

/// The reason why a request or an operation failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ClientError {
    /// Cannot connect: connection refused, no route, unknown host name, or timeout.
    #[error("cannot reach {broker}")]
    Unreachable {
        broker: BrokerAddress,
        kind: io::ErrorKind,
        /// The system's error message.
        reason: String,
    },
    /// The connection was closed, or the broker violated the protocol.
    #[error("lost the connection to {broker} ({reason})")]
    Lost {
        broker: BrokerAddress,
        reason: Disconnect,
    },
    /// TLS or the login failed.
    #[error("{broker} {error}")]
    Security {
        broker: BrokerAddress,
        error: Box<SecurityError>,
    },
    /// Request timeout.
    #[error("{broker} did not respond to {} within {} s", .api.name(), .after.as_secs())]
    Timeout {
        broker: BrokerAddress,
        api: ApiKey,
        after: Duration,
    },
    /// The broker supports no version of this API that the client supports.
    #[error("{broker} supports no version of {} that this client supports", .api.name())]
    Unsupported { broker: BrokerAddress, api: ApiKey },
    /// The request cannot be encoded in this version: a bug in the client.
    #[error("cannot encode the request: {0}")]
    Encode(#[from] EncodeError),
    /// The response cannot be decoded.
    #[error("{broker} sent a response that cannot be decoded: {source}")]
    Decode {
        broker: BrokerAddress,
        source: DecodeError,
    },
    /// A corrupt or too large batch.
    #[error("partition {partition} holds a batch that cannot be read: {source}")]
    Batch { partition: i32, source: BatchError },
    /// The topic does not exist.
    #[error("there is no topic `{0}`")]
    NoSuchTopic(String),
    /// The topic exists, but not the partition.
    #[error("topic `{topic}` has no partition {partition} (it has {})", partitions(*.count))]
    NoSuchPartition {
        topic: String,
        partition: i32,
        count: usize,
    },
    /// The group does not exist.
    #[error("there is no group `{0}`")]
    NoSuchGroup(String),
    /// Offsets can only be changed from outside while the group has no members.
    #[error("group `{0}` has members")]
    GroupInUse(String),
    /// The partition has no leader.
    #[error("partition {partition} of topic `{topic}` has no leader")]
    NoLeader { topic: String, partition: i32 },
    /// The partition ends before an offset that was read, or has another record there.
    #[error(
        "partition {partition} of `{topic}` has another history, as after a restore: what was read up to offset {offset} is no longer the same"
    )]
    OtherHistory {
        topic: String,
        partition: i32,
        offset: i64,
    },
    /// The leader has records at this offset, and does not return them, as during a download from its tier.
    #[error(
        "the leader of partition {partition} of `{topic}` cannot read the records from offset {offset} on from its tier or its disk"
    )]
    Withheld {
        topic: String,
        partition: i32,
        offset: i64,
    },
    /// The broker returned an error.
    #[error("{what}: {}", refusal(*.code, .message.as_deref()))]
    Refused {
        what: String,
        code: ErrorCode,
        message: Option<String>,
        /// Replaces the hint of the code.
        hint: Option<Box<str>>,
    },
    /// The input is not a valid record, with the reason.
    #[error("{0}")]
    NoRecord(String),
    /// The record is larger than the maximum batch size.
    #[error("a record of {bytes} bytes exceeds the maximum batch size")]
    RecordTooLarge { bytes: usize },
    /// A control request has failed.
    #[error(transparent)]
    Control(#[from] ControlError),
    /// The cluster takes no control requests.
    #[error("the broker {broker} does not know this request")]
    NotLaminarmq { broker: BrokerAddress },
    /// The cluster takes control requests only at a higher feature level.
    #[error(
        "the cluster of {broker} has feature level {finalized}, and this command needs level {LEVEL_MIN}"
    )]
    OldLevel {
        broker: BrokerAddress,
        finalized: i16,
    },
    /// The login of a request to the HTTP API has ended while the request was served.
    #[error("{0}")]
    LoginEnded(String),
    /// The state differs from that of a plan, which cannot be applied in part.
    #[error("nothing was changed, because {what}")]
    PlanOutdated { what: String },
    /// The text is not a plan of this operation.
    #[error("the plan is not that of a dry run of this request")]
    InvalidPlan,
}

impl ClientError {
    pub fn refused(what: impl Into<String>, code: ErrorCode, message: Option<String>) -> Self {
        Self::Refused {
            what: what.into(),
            code,
            message,
            hint: None,
        }
    }

    /// The error for a failed read or write.
    pub fn broken(broker: &BrokerAddress, error: &io::Error) -> Self {
        // With TLS 1.3, a broker rejects the certificate of a client only after the handshake.
        match (tls::explain(error), OtherProtocol::of(error)) {
            (Some(error), _) if !error.is_transient() => SecurityError::Tls(error).at(broker),
            (_, Some(OtherProtocol::Tls)) => SecurityError::NeedsTls.at(broker),
            (_, Some(protocol)) => Self::Lost {
                broker: broker.clone(),
                reason: Disconnect::OtherProtocol(protocol),
            },
            (_, None) => Self::lost(broker, error.to_string()),
        }
    }

    pub fn lost(broker: &BrokerAddress, reason: impl Into<String>) -> Self {
        Self::Lost {
            broker: broker.clone(),
            reason: Disconnect::Other(reason.into()),
        }
    }

    /// For the error of a connection that has had no response yet.
    pub fn before_first_response(self) -> Self {
        match self {
            Self::Lost {
                broker,
                reason: Disconnect::Other(reason),
            } if !broker.is_loopback() => Self::Lost {
                broker,
                reason: Disconnect::AtOnce(reason),
            },
            other => other,
        }
    }

    pub fn unreachable(broker: &BrokerAddress, error: &io::Error) -> Self {
        Self::Unreachable {
            broker: broker.clone(),
            kind: error.kind(),
            reason: error.to_string(),
        }
    }

    /// Names the right that the request needs, if the error is that it was denied.
    #[must_use]
    pub fn needing(mut self, right: Right<'_>, options: &ClientOptions) -> Self {
        if self.is_denied()
            && let Self::Refused { hint, .. } = &mut self
        {
            *hint = Some(right.hint(options).into());
        }
        self
    }

    pub fn is_rejected_login(&self) -> bool {
        matches!(self, Self::Security { error, .. } if matches!(**error, SecurityError::Rejected { .. }))
    }

    /// Whether no ACL allows the request.
    pub fn is_denied(&self) -> bool {
        matches!(self, Self::Control(ControlError::Denied(_)))
            || self.code().and_then(Right::guess).is_some()
    }

    /// Whether the cluster does not know the request, as Kafka does not know control requests.
    pub fn is_unsupported(&self) -> bool {
        matches!(
            self,
            Self::Unsupported { .. } | Self::NotLaminarmq { .. } | Self::OldLevel { .. }
        )
    }

    /// Whether a retry may succeed, possibly with another broker.
    pub fn retriable(&self) -> bool {
        match self {
            Self::Unreachable { .. }
            | Self::Lost { .. }
            | Self::Timeout { .. }
            | Self::Withheld { .. }
            | Self::NoLeader { .. } => true,
            Self::Refused { code, .. } => code.retriable(),
            Self::Control(error) => matches!(error, ControlError::Unavailable(_)),
            Self::Unsupported { .. }
            | Self::NotLaminarmq { .. }
            | Self::OldLevel { .. }
            | Self::LoginEnded(_)
            | Self::PlanOutdated { .. }
            | Self::InvalidPlan
            | Self::Security { .. }
            | Self::Encode(_)
            | Self::Decode { .. }
            | Self::Batch { .. }
            | Self::NoSuchTopic(_)
            | Self::NoSuchPartition { .. }
            | Self::NoSuchGroup(_)
            | Self::GroupInUse(_)
            | Self::OtherHistory { .. }
            | Self::NoRecord(_)
            | Self::RecordTooLarge { .. } => false,
        }
    }

    /// Whether a batch was rejected because of its records, so that other records may be accepted.
    pub fn blames_records(&self) -> bool {
        matches!(
            self.code(),
            Some(
                ErrorCode::MESSAGE_TOO_LARGE
                    | ErrorCode::RECORD_LIST_TOO_LARGE
                    | ErrorCode::INVALID_TIMESTAMP
                    | ErrorCode::INVALID_RECORD
            )
        )
    }

    /// The error code of the broker, if it returned one.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { code, .. } => Some(*code),
            _ => None,
        }
    }

    /// Whether a leader does not know the end of its partition. That lasts while most replicas have no space for its entries.
    pub fn is_leader_blocked(&self) -> bool {
        self.code() == Some(ErrorCode::OFFSET_NOT_AVAILABLE)
    }

    /// Whether the topic already exists.
    pub fn is_already_there(&self) -> bool {
        let there = ErrorCode::TOPIC_ALREADY_EXISTS;
        matches!(self, Self::Refused { code, .. } if *code == there)
    }

    /// The hint: what to do next.
    pub fn hint(&self) -> Option<String> {
        Some(match self {
            Self::NotLaminarmq { .. } => String::from(NOT_LAMINARMQ_HINT),
            Self::OldLevel { .. } => format!(
                "if all its nodes have version {PREVIOUS_RELEASE}, run `laminarmq cluster finalize-upgrade`; otherwise use the \
                 command line of its version, or stop all its nodes and start them with this version"
            ),
            Self::PlanOutdated { .. } => String::from("run the command again"),
            Self::Unreachable { reason, .. } => {
                format!("{reason}; check that the broker is running, and reachable at this address")
            }
            Self::Lost {
                reason: Disconnect::OtherProtocol(OtherProtocol::Http),
                ..
            } => String::from("-b needs the port for Kafka clients, usually 9092"),
            Self::Lost {
                reason: Disconnect::AtOnce(_),
                ..
            } => String::from(
                "check the log of the broker; to serve a public address, it needs --secure or --security plaintext, or --open-network if it is secured",
            ),
            Self::Lost { .. } => String::from("check the log of the broker, then try again"),
            Self::Withheld { .. } => String::from(STORAGE_HINT),
            Self::Timeout { .. } => String::from("is the broker overloaded? try again later"),
            Self::Unsupported { .. } => String::from("use the same version on both sides"),
            Self::NoSuchTopic(topic) => {
                let topic = shell_operand(topic);
                format!(
                    "`laminarmq topic list` lists all topics, `laminarmq topic create {topic}` \
                     creates it"
                )
            }
            Self::NoSuchPartition { topic, .. } => {
                format!(
                    "`laminarmq topic describe {}` lists them",
                    shell_operand(topic)
                )
            }
            Self::NoSuchGroup(_) => String::from("`laminarmq group list` lists all groups"),
            Self::GroupInUse(group) => {
                let group = shell_operand(group);
                format!("stop them first; `laminarmq group describe {group}` lists them")
            }
            Self::NoLeader { .. } => String::from("wait for an election, then try again"),
            Self::RecordTooLarge { .. } => String::from("see --batch-bytes"),
            Self::Security { error, .. } => error.hint()?.to_owned(),
            Self::Refused {
                hint: Some(hint), ..
            } => hint.to_string(),
            Self::Refused { code, .. } => match Right::guess(*code) {
                Some(right) => right.hint(&ClientOptions::default()),
                None => refusal_hint(*code)?.to_owned(),
            },
            Self::Encode(_)
            | Self::Control(_)
            | Self::LoginEnded(_)
            | Self::InvalidPlan
            | Self::Decode { .. }
            | Self::Batch { .. }
            | Self::NoRecord(_)
            | Self::OtherHistory { .. } => {
                return None;
            }
        })
    }
}

/// The message for an error response: the broker's own, if it has one.
fn refusal(code: ErrorCode, message: Option<&str>) -> String {
    let words = match code {
        ErrorCode::TOPIC_ALREADY_EXISTS => "it already exists",
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => "there is no such topic or partition",
        ErrorCode::INVALID_TOPIC_EXCEPTION => {
            "invalid topic name (want 1 to 249 of a-z A-Z 0-9 . _ -)"
        }
        ErrorCode::MESSAGE_TOO_LARGE => "larger than the topic's max.message.bytes",
        ErrorCode::OFFSET_OUT_OF_RANGE => "the offset is out of range",
        ErrorCode::REQUEST_TIMED_OUT => "the request timed out on the broker",
        ErrorCode::KAFKA_STORAGE_ERROR => "the broker has an error of its disk or its tier",
        ErrorCode::COORDINATOR_NOT_AVAILABLE => "its coordinator is not available",
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => "its coordinator is still loading",
        ErrorCode::NOT_COORDINATOR => "another broker is its coordinator now",
        ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::ILLEGAL_GENERATION => {
            "the group has removed this member or started a new generation"
        }
        ErrorCode::REBALANCE_IN_PROGRESS => "the group is rebalancing",
        ErrorCode::INVALID_GROUP_ID => "invalid group name",
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL => {
            "the name belongs to a queue or a share group, or its members support neither of the assignors range and roundrobin"
        }
        ErrorCode::GROUP_MAX_SIZE_REACHED => "it has reached the maximum number of members",
        ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC => "members of the group subscribe to it",
        ErrorCode::TOPIC_AUTHORIZATION_FAILED
        | ErrorCode::GROUP_AUTHORIZATION_FAILED
        | ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        | ErrorCode::CLUSTER_AUTHORIZATION_FAILED => "the ACLs do not allow it",
        ErrorCode::TRANSACTIONAL_ID_NOT_FOUND => "there is no such id",
        _ => "",
    };
    match (message.filter(|message| !message.is_empty()), words) {
        (Some(message), _) => format!("{message} ({code})"),
        (None, "") => code.to_string(),
        (None, words) => format!("{words} ({code})"),
    }
}

fn refusal_hint(code: ErrorCode) -> Option<&'static str> {
    Some(match code {
        ErrorCode::TOPIC_ALREADY_EXISTS => "`laminarmq topic describe NAME` shows it",
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => "`laminarmq topic list` lists all topics",
        ErrorCode::MESSAGE_TOO_LARGE => {
            "send smaller records, or create the topic with -c max.message.bytes=BYTES"
        }
        ErrorCode::TRANSACTIONAL_ID_NOT_FOUND => {
            "`laminarmq transaction list` lists the open transactions"
        }
        ErrorCode::KAFKA_STORAGE_ERROR => STORAGE_HINT,
        ErrorCode::COORDINATOR_NOT_AVAILABLE
        | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
        | ErrorCode::NOT_COORDINATOR => {
            "`laminarmq cluster health` shows what is missing; try again when it is back"
        }
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL => {
            "read with another group, or let its members use range or roundrobin"
        }
        ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC => "stop them first",
        ErrorCode::INVALID_REPLICATION_FACTOR => "a single broker holds one replica: -r 1",
        _ => return None,
    })
}

fn partitions(count: usize) -> String {
    match count {
        1 => String::from("only partition 0"),
        count => format!("partitions 0 to {}", count.saturating_sub(1)),
    }
}
