//! Why a part of a mirror does not advance.

use laminarmq_client::ClientError;
use laminarmq_control::messages::ControlError;
use laminarmq_control::mirrors::{MirrorSource, Remark, Severity};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::BatchError;
use laminarmq_text::failure::Failure;

use super::limits::{BACKOFF_MAX_MS, BACKOFF_MIN_MS, DELAY_MAX_MS, DELAY_NOTED_MS};
use crate::registry::RegistryError;

pub(super) const UNLISTED: &str = "the source does not list the topic";
const COPY_AGAIN: &str = "run `laminarmq topic delete TOPIC` in the target to copy it again, or keep it with \
                          `laminarmq mirror promote --force --topics TOPIC`";

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Hold {
    /// Another attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    #[error("{0}")]
    Refused(String),
    #[error(
        "the source has deleted the topic, or hides it from this login; delete it in the target too, or keep it with \
         `laminarmq mirror promote --force --topics TOPIC`"
    )]
    Deleted,
    #[error("the source has deleted the topic and created it again; {COPY_AGAIN}")]
    Recreated,
    #[error(
        "the source has another cluster id than before, as after a restore; check its address, or {COPY_AGAIN}"
    )]
    OtherCluster,
    #[error(
        "the source has lost or replaced mirrored records, as after a restore or an unclean election; {COPY_AGAIN}"
    )]
    Diverged,
    #[error(
        "the source has deleted records from offset {0} on before they were copied; to continue without them, add \
         --accept-gaps TOPIC"
    )]
    Expired(i64),
    #[error(
        "the mirror was behind for longer than delete.retention.ms, so compaction may have removed tombstones that it lacks; \
         run `laminarmq topic delete TOPIC` in the target to copy it again, or add --accept-gaps TOPIC"
    )]
    MissedTombstones,
    #[error("the target has offsets that are not from this source; {COPY_AGAIN}")]
    ForeignOffsets,
    #[error(
        "the source has records in the message format v{0}, and a mirror needs v2; delete them, or wait until they expire"
    )]
    OldFormat(u8),
}

impl Hold {
    pub(super) fn is_transient(&self) -> bool {
        matches!(self, Self::Unavailable(_))
    }

    /// Compares the source of a mirror with what a cluster has under its name. Kafka before 2.8 has no ids of topics.
    pub(super) fn of_identity(
        source: &MirrorSource,
        cluster_id: &str,
        topic_id: Option<[u8; 16]>,
    ) -> Option<Self> {
        match topic_id {
            _ if source.cluster_id != cluster_id => Some(Self::OtherCluster),
            None => Some(Self::Deleted),
            Some(id) => {
                (id != source.topic_id && source.topic_id != [0; 16]).then_some(Self::Recreated)
            }
        }
    }

    pub(super) fn of(text: String, is_transient: bool) -> Self {
        if is_transient {
            Self::Unavailable(text)
        } else {
            Self::Refused(text)
        }
    }
}

impl From<Failure> for Hold {
    fn from(failure: Failure) -> Self {
        let is_transient = failure.cause().is_some_and(|cause| {
            // The metadata of a node may lag, and another runner may have been faster.
            cause.retriable()
                || cause.is_already_there()
                || cause.code() == Some(ErrorCode::INVALID_PARTITIONS)
                || matches!(
                    cause,
                    ClientError::NoSuchTopic(_) | ClientError::NoSuchPartition { .. }
                )
        });
        let mut text = String::new();
        drop(failure.tell(|what, hint| {
            text = hint
                .filter(|_| !is_transient)
                .map_or_else(|| what.to_owned(), |hint| format!("{what}; {hint}"));
        }));
        Self::of(text, is_transient)
    }
}

impl From<ClientError> for Hold {
    fn from(error: ClientError) -> Self {
        Failure::from(error).into()
    }
}

impl From<ControlError> for Hold {
    fn from(error: ControlError) -> Self {
        Self::of(
            error.to_string(),
            matches!(error, ControlError::Unavailable(_)),
        )
    }
}

impl From<RegistryError> for Hold {
    fn from(error: RegistryError) -> Self {
        Self::of(
            format!("cannot copy the schemas: {error}"),
            error.is_outage(),
        )
    }
}

impl From<BatchError> for Hold {
    fn from(error: BatchError) -> Self {
        match error {
            BatchError::Magic(version @ (0 | 1)) => Self::OldFormat(version),
            other => Self::Refused(format!("the source has sent an invalid batch: {other}")),
        }
    }
}

impl From<Hold> for Failure {
    fn from(hold: Hold) -> Self {
        Self::failed(hold)
    }
}

/// The failures since the last success.
#[derive(Debug, Clone)]
pub(super) struct Trouble {
    pub(super) hold: Hold,
    since_ms: i64,
    pub(super) retry_ms: i64,
}

impl Trouble {
    pub(super) fn after(before: Option<Self>, hold: Hold, now_ms: i64) -> Self {
        let since_ms = before.map_or(now_ms, |before| before.since_ms);
        let pause_ms = ((now_ms - since_ms) / 4).clamp(BACKOFF_MIN_MS, BACKOFF_MAX_MS);
        Self {
            hold,
            since_ms,
            retry_ms: now_ms + pause_ms,
        }
    }

    /// `None` while it may be a change of leader.
    pub(super) fn remark(&self, subject: &str, now_ms: i64) -> Option<Remark> {
        let hold = &self.hold;
        let outage = |severity| Remark {
            severity,
            text: format!("{subject} is held up: {hold}"),
            is_outage: true,
        };
        match now_ms - self.since_ms {
            _ if !hold.is_transient() => {
                Some(Remark::problem(format!("{subject} has stopped: {hold}")))
            }
            DELAY_MAX_MS.. => Some(outage(Severity::Problem)),
            DELAY_NOTED_MS.. => Some(outage(Severity::Note)),
            _ => None,
        }
    }
}
