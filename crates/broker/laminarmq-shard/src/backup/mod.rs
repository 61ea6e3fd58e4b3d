//! The inputs and outputs by which a shard serves a backup (`docs/adr/0042-backups.md`).

pub(crate) mod hold;
mod partition;
pub(crate) mod step;

use laminarmq::{LogEnv, ReadPlan};
use laminarmq_types::ShardError;
use laminarmq_types::backup::{Export, Exported, ShardAnswer, ShardRequest};
use std::sync::Arc;

pub type AnswerReply = Box<dyn FnOnce(ShardAnswer) + Send>;

pub type ExportReply<E> = Box<dyn FnOnce(Result<Exported<ReadPlan<E>>, ShardError>) + Send>;

pub enum BackupInput<E: LogEnv> {
    /// Every shard of a node gets it.
    Ask(Arc<ShardRequest>, AnswerReply),
    Export(Export, ExportReply<E>),
}

pub enum BackupOutput<E: LogEnv> {
    Answer(AnswerReply, ShardAnswer),
    Exported(ExportReply<E>, Result<Exported<ReadPlan<E>>, ShardError>),
}

impl<E: LogEnv> BackupOutput<E> {
    pub fn deliver(self) {
        match self {
            Self::Answer(reply, answer) => reply(answer),
            Self::Exported(reply, result) => reply(result),
        }
    }
}
