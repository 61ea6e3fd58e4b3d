//! The inputs of shards in the broker: real files, and channels for the responses.

use crate::base::budget::Reservation;
use laminarmq::FileEnv;
use laminarmq_metadata::host::{self, ProposalToken};
use laminarmq_replica::{FetchPlan, GroupId, LogIndex, Offset, OffsetAnswer, TrimTo};
use laminarmq_shard::queues::Answer;
use laminarmq_shard::{Append, Appended, Input, Output, ShardTypeConfig, TransactionInput};
use laminarmq_types::ShardError;
use laminarmq_types::transactions::Join;
use tokio::sync::{mpsc, oneshot};

/// Runs shards on real files, with tokio channels for the responses.
#[derive(Debug)]
pub struct BrokerTypeConfig;

impl ShardTypeConfig for BrokerTypeConfig {
    type Env = FileEnv;
    type AppendReply = AppendReply;
    type ReadReply = oneshot::Sender<Vec<Result<FetchPlan<FileEnv>, ShardError>>>;
    type LookupReply = oneshot::Sender<Result<OffsetAnswer<FileEnv>, ShardError>>;
    type MeasureReply = oneshot::Sender<Vec<Result<u64, ShardError>>>;
    type CommandReply = CommandReply;
    type TrimReply = oneshot::Sender<Result<Offset, ShardError>>;
    type ChangeReply = oneshot::Sender<Result<(), ShardError>>;
    type QueueReply = oneshot::Sender<Result<Answer<FileEnv>, ShardError>>;

    #[inline]
    fn release_memory(reply: &mut AppendReply) {
        reply.memory = None;
    }

    fn record_backlog(reply: &AppendReply) -> bool {
        let memory = reply.memory.as_ref();
        memory.is_some_and(Reservation::record_backlog)
    }
}

/// Where to send the result of an append.
#[derive(Debug)]
pub struct AppendReply {
    pub result: oneshot::Sender<Result<Appended, ShardError>>,
    /// The memory of the batch, if it is of a client's connection.
    pub memory: Option<Reservation>,
}

impl From<oneshot::Sender<Result<Appended, ShardError>>> for AppendReply {
    fn from(result: oneshot::Sender<Result<Appended, ShardError>>) -> Self {
        Self {
            result,
            memory: None,
        }
    }
}

pub type ShardInput = Input<BrokerTypeConfig>;

// Each batch causes two inputs and three outputs, which are moved several times. Box what would make them larger.
const _: () =
    assert!(size_of::<ShardInput>() <= 200 && size_of::<Output<BrokerTypeConfig>>() <= 208);

pub(crate) type Mailbox = mpsc::Sender<ShardInput>;

/// Where to send the result of a proposed command.
#[derive(Debug)]
pub enum CommandReply {
    /// A caller that waits for the result only.
    Once(oneshot::Sender<Result<LogIndex, ShardError>>),
    /// The state machine of this partition. It receives the result after the command itself.
    Host {
        group: GroupId,
        token: ProposalToken,
    },
}

/// The input for a batch; `join` is set if it is of a transaction.
#[inline(always)]
pub fn append_input(append: Append<BrokerTypeConfig>, join: Option<Box<Join>>) -> ShardInput {
    match join {
        None => Input::Append(append),
        Some(join) => Input::Transaction(
            append.group,
            Box::new(TransactionInput::Append(append, *join)),
        ),
    }
}

/// Converts an output of a state machine to an input for its shard, or passes it to `respond`.
pub fn host_input<R, A>(
    group: GroupId,
    output: host::Output<R, A>,
    respond: impl FnOnce(R, A),
) -> Option<ShardInput> {
    match output {
        host::Output::Reply { reply, answer } => {
            respond(reply, answer);
            None
        }
        host::Output::Propose { token, command } => Some(Input::Command {
            group,
            command,
            reply: CommandReply::Host { group, token },
        }),
        host::Output::Trim { first_kept } => {
            // The result is ignored: if the truncation fails, the next one covers it.
            let (reply, _) = oneshot::channel();
            Some(Input::Trim {
                group,
                to: TrimTo::Index(first_kept),
                reply,
            })
        }
    }
}
