//! Sends a response with large batches, of which a few paused consumers could hold all memory for responses.
//!
//! While the client takes no bytes and others need the memory, the connection drops those batches. It reads each of them again when
//! the client has taken the bytes before it.

use super::outgoing::{Outgoing, WriteError};
use crate::handlers::Answer;
use laminarmq_broker_node::base::budget::Account;
use laminarmq_broker_node::net::BufList;
use laminarmq_broker_services::NodeContext;
use laminarmq_broker_services::partitions::Origin;
use tokio::io::AsyncWrite;

/// The bytes of the first dropped batch that are kept. Their write tells when the client continues.
const KEPT_BYTES: usize = 1 << 10;

/// A part of a response that is not sent yet.
enum Part {
    /// A copy, because the original may share its memory with a dropped batch.
    Kept(Vec<u8>),
    /// This number of bytes at the end of a batch.
    Dropped(Box<Origin>, usize),
}

pub(super) async fn send<W: AsyncWrite + Unpin>(
    out: &mut Outgoing<W>,
    answer: Answer,
    context: &NodeContext,
    account: &Account,
) -> Result<(), WriteError> {
    let Answer {
        frame,
        memory,
        mut origins,
    } = answer;
    let mut memory = memory.unwrap_or_else(|| account.empty());
    let mut buffers = out.begin(frame);
    // The next part is the last one.
    let mut parts = Vec::new();
    loop {
        out.write_while_taken(&mut buffers, &memory).await?;
        parts.extend(drop_batches(buffers, origins).into_iter().rev());
        memory.resize(kept_bytes(&parts));
        let Some((mut origin, length)) = write_kept(out, &mut parts).await? else {
            return Ok(());
        };
        memory.resize(kept_bytes(&parts));
        let again = origin.read_again(context, account, length).await;
        let (rest, of_batch) = again.ok_or(WriteError::BatchGone)?;
        memory.resize(kept_bytes(&parts) + of_batch.bytes());
        drop(of_batch);
        buffers = BufList::new(vec![rest]);
        origins = vec![*origin];
    }
}

/// Writes up to the next dropped batch, and returns that.
async fn write_kept<W: AsyncWrite + Unpin>(
    out: &mut Outgoing<W>,
    parts: &mut Vec<Part>,
) -> Result<Option<(Box<Origin>, usize)>, WriteError> {
    loop {
        match parts.pop() {
            Some(Part::Kept(bytes)) => out.write_part(&bytes).await?,
            Some(Part::Dropped(origin, length)) => return Ok(Some((origin, length))),
            None => return Ok(None),
        }
    }
}

/// Replaces the buffers that have an origin. The result ends with a kept part, whose write also flushes TLS.
fn drop_batches(buffers: BufList, mut origins: Vec<Origin>) -> Vec<Part> {
    let mut parts = Vec::new();
    let mut kept = Vec::new();
    for mut buffer in buffers.into_buffers() {
        let found = origins.iter().position(|origin| origin.is_of(&buffer));
        let Some(at) = found.filter(|_| buffer.len() > KEPT_BYTES) else {
            kept.extend_from_slice(&buffer);
            continue;
        };
        if parts.is_empty() {
            kept.extend_from_slice(&buffer.split_to(KEPT_BYTES));
        }
        parts.push(Part::Kept(std::mem::take(&mut kept)));
        parts.push(Part::Dropped(Box::new(origins.remove(at)), buffer.len()));
    }
    parts.push(Part::Kept(kept));
    parts
}

fn kept_bytes(parts: &[Part]) -> usize {
    let bytes = |part: &Part| match part {
        Part::Kept(bytes) => bytes.len(),
        Part::Dropped(..) => 0,
    };
    parts.iter().map(bytes).sum()
}
