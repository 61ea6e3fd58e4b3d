//! Runtime environment of the shards in the broker: files, threads and channels, and the switch that stops the broker
//! when the data directory fails.

mod fail_stop;
mod removals;
mod shard_thread;

pub(crate) use fail_stop::FailStop;
pub(crate) use removals::Removals;
pub(crate) use shard_thread::{ShardThread, ShardWiring};

use bytes::Bytes;
use laminarmq::FileEnv;
use laminarmq_core::groups::ProposalToken;
use laminarmq_core::shard::{Appended, Input, ShardError, ShardTypeConfig};
use laminarmq_replica::{FetchPlan, GroupId, LogIndex, Offset, OffsetAnswer};
use tokio::sync::{mpsc, oneshot};

/// Runs shards on real files, with tokio channels for the responses.
#[derive(Debug)]
pub(crate) struct BrokerTypeConfig;

impl ShardTypeConfig for BrokerTypeConfig {
    type Env = FileEnv;
    type AppendReply = oneshot::Sender<Result<Appended, ShardError>>;
    type ReadReply = oneshot::Sender<Vec<Result<FetchPlan<FileEnv>, ShardError>>>;
    type LookupReply = oneshot::Sender<Result<OffsetAnswer<FileEnv>, ShardError>>;
    type MeasureReply = oneshot::Sender<Vec<Result<u64, ShardError>>>;
    type CommandReply = CommandReply;
    type TrimReply = oneshot::Sender<Result<Offset, ShardError>>;
    type ChangeReply = oneshot::Sender<Result<(), ShardError>>;
}

pub(crate) type ShardInput = Input<BrokerTypeConfig>;
pub(crate) type Mailbox = mpsc::Sender<ShardInput>;

/// Where to send the result of a proposed command.
#[derive(Debug)]
pub(crate) enum CommandReply {
    /// A caller that waits for the result only.
    Once(oneshot::Sender<Result<LogIndex, ShardError>>),
    /// The group coordinator of this partition. It receives the result after the command itself.
    Groups {
        group: GroupId,
        token: ProposalToken,
    },
}

/// Events that a partition sends to its group coordinator, in log order.
#[derive(Debug)]
pub(crate) enum LogEvent {
    /// A command is committed.
    Applied {
        group: GroupId,
        index: LogIndex,
        command: Bytes,
    },
    /// A proposal was committed, or rejected. Sent after the [`LogEvent::Applied`] of its command.
    Proposed {
        group: GroupId,
        token: ProposalToken,
        result: Result<LogIndex, ShardError>,
    },
    /// The log of the partition was reset: the coordinator must discard the state of its groups.
    Reset { group: GroupId },
    /// This node became the leader of the partition, and all earlier commands were sent before this event; or it is no
    /// longer the leader.
    LeadershipChanged { group: GroupId, leads: bool },
}

/// A committed command of the metadata group.
#[derive(Debug)]
pub(crate) struct AppliedCommand {
    pub(crate) index: LogIndex,
    pub(crate) command: Bytes,
}
