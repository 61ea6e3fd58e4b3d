//! OffsetForLeaderEpoch: returns the end offset of a leader epoch. Consumers use it to detect that records
//! which they have read were truncated.

use crate::context::Context;
use crate::controller::Image;
use crate::handlers::error_codes::shard_error_code;
use crate::shard::{Input, Lookup, ShardError};
use laminarmq::FileEnv;
use laminarmq_kafka::messages::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderPartition, OffsetForLeaderTopic, OffsetForLeaderTopicResult,
};
use laminarmq_kafka::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};
use laminarmq_replica::{OffsetAnswer, OffsetQuery, Term};
use tokio::sync::oneshot;

type Pending = Result<oneshot::Receiver<Result<OffsetAnswer<FileEnv>, ShardError>>, ShardError>;

pub(super) async fn handle(
    context: &Context,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let image = context.image();
    let mut topics = Vec::with_capacity(request.topics.len());
    for OffsetForLeaderTopic { topic, partitions } in request.topics {
        // Sends all requests before waiting for the first result.
        let mut asked = Vec::with_capacity(partitions.len());
        for wanted in &partitions {
            asked.push((wanted.partition, ask(context, &image, &topic, wanted).await));
        }
        let mut partitions = Vec::with_capacity(asked.len());
        for (partition, asked) in asked {
            partitions.push(EpochEndOffset {
                partition,
                ..answer(asked).await
            });
        }
        topics.push(OffsetForLeaderTopicResult { topic, partitions });
    }
    OffsetForLeaderEpochResponse {
        topics,
        ..OffsetForLeaderEpochResponse::default()
    }
}

async fn ask(
    context: &Context,
    image: &Image,
    topic: &str,
    wanted: &OffsetForLeaderPartition,
) -> Pending {
    let partition = image.partition(topic, wanted.partition);
    let group = partition.ok_or(ShardError::NoPartition)?.group;
    let route = context
        .router
        .route(group)
        .ok_or_else(|| context.elsewhere())?;
    // A negative epoch is invalid. It is treated as later than all others, because no replica knows it.
    let asked = u32::try_from(wanted.leader_epoch).map_or(Term(u32::MAX), Term);
    let lookup = Lookup {
        group,
        query: OffsetQuery::EndOfEpoch(asked),
        epoch: (wanted.current_leader_epoch >= 0).then_some(wanted.current_leader_epoch),
    };
    let (reply, answer) = oneshot::channel();
    let input = Input::Lookup { lookup, reply };
    context.router.send(route.shard, input).await?;
    Ok(answer)
}

async fn answer(asked: Pending) -> EpochEndOffset {
    let answer = match asked {
        Ok(answer) => answer.await.unwrap_or(Err(ShardError::Closing)),
        Err(error) => Err(error),
    };
    match answer {
        Ok(OffsetAnswer::Found(found)) => EpochEndOffset {
            leader_epoch: found.epoch.leader_epoch(),
            end_offset: found.offset.0.cast_signed(),
            ..EpochEndOffset::default()
        },
        // A future epoch has no end offset. This is not an error.
        Ok(OffsetAnswer::NotFound | OffsetAnswer::Search(_)) => EpochEndOffset::default(),
        Err(error) => EpochEndOffset {
            error_code: shard_error_code(&error),
            ..EpochEndOffset::default()
        },
    }
}
