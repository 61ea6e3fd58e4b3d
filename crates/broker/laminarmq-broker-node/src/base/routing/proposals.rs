//! Proposals to the local replica of the metadata group.

use super::{CommandReply, Router};
use laminarmq_shard::Input;
use laminarmq_types::ShardError;
use laminarmq_types::ids::METADATA_GROUP;
use tokio::sync::oneshot;

use bytes::Bytes;
use laminarmq_replica::LogIndex;

/// The outcome of a command that was forwarded to another node: its index once it is committed.
pub type ProposeAnswer = Result<LogIndex, ShardError>;

/// Proposes a command to the local replica.
pub async fn propose_here(
    router: &Router,
    command: Bytes,
) -> Result<oneshot::Receiver<ProposeAnswer>, ShardError> {
    let route = router.route(METADATA_GROUP).ok_or(ShardError::NotLeader)?;
    let (reply, answer) = oneshot::channel();
    let input = Input::Command {
        group: METADATA_GROUP,
        command,
        reply: CommandReply::Once(reply),
    };
    router.send(route.shard, input).await?;
    Ok(answer)
}

/// Waits until the command is committed. If the shard has stopped, the outcome is unknown.
pub async fn confirmed(answer: oneshot::Receiver<ProposeAnswer>) -> Result<LogIndex, ShardError> {
    answer.await.unwrap_or(Err(ShardError::Closing))
}
