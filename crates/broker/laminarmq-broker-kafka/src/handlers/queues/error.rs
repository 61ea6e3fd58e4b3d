//! Why a request of a share consumer fails.

use laminarmq_broker_node::limits::{SHARE_OUTCOMES_MAX, SHARE_PARTITIONS_MAX};
use laminarmq_shard::queues::Stale;
use laminarmq_types::ShardError;
use laminarmq_types::access::Denied;
use laminarmq_types::queues::limits::GROUP_NAME_BYTES_MAX;

/// The request has failed as a whole, and none of its acknowledgements has an effect.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    #[error(transparent)]
    Denied(#[from] Denied),
    #[error("the id of a share group must have 1 to {GROUP_NAME_BYTES_MAX} bytes")]
    GroupId,
    #[error("invalid request: {0}")]
    Invalid(&'static str),
    #[error(
        "the request has more than {SHARE_PARTITIONS_MAX} partitions or {SHARE_OUTCOMES_MAX} ranges of acknowledged offsets; send smaller ones"
    )]
    TooLarge,
    #[error("the member has no share session on this node; open one with a fetch of epoch 0")]
    NoSession,
    #[error(
        "the request does not have the next epoch of its share session; open a new one with a fetch of epoch 0"
    )]
    Epoch,
    #[error("the memory for sessions is full; run fewer share consumers, or raise --memory")]
    SessionsFull,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum PartitionError {
    #[error("no topic has this id")]
    UnknownTopic,
    #[error(transparent)]
    Denied(#[from] Denied),
    #[error("invalid acknowledgement: {0}")]
    Invalid(&'static str),
    #[error("the group does not allow renewals; set its config share.renew.acknowledge.enable")]
    RenewalDisabled,
    #[error(transparent)]
    Stale(#[from] Stale),
    #[error(transparent)]
    Shard(#[from] ShardError),
}

impl PartitionError {
    /// Whether a fetch returns without waiting. After other errors the client would only repeat it at once.
    pub(super) fn is_urgent(&self) -> bool {
        use ShardError::{Closing, NoPartition, NotLeader, Unconfirmed};
        matches!(
            self,
            Self::UnknownTopic
                | Self::Denied(_)
                | Self::Shard(Closing | NoPartition | NotLeader | Unconfirmed)
        )
    }
}
