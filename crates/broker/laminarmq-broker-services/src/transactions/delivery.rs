//! Takes questions to transaction coordinators and markers to partitions, on this node or another. Both may be repeated.

use crate::NodeContext;
use crate::topics::internal;
use bytes::Bytes;
use laminarmq_broker_engine::coordinators::{ServiceRequest, TransactionRequest};
use laminarmq_broker_node::cluster::peer::AnswerFuture;
use laminarmq_broker_node::cluster::{LeaderRequest, Rpc};
use laminarmq_broker_node::limits::RPC_WAIT_MAX;
use laminarmq_coordinator::groups;
use laminarmq_coordinator::transactions::{Response, TRANSACTIONS_PARTITIONS};
use laminarmq_replica::GroupId;
use laminarmq_shard::{Input, TransactionInput};
use laminarmq_types::ShardError;
use laminarmq_types::limits::MARKER_RETRY;
use laminarmq_types::topic_names::{GROUPS_TOPIC, TRANSACTIONS_TOPIC, is_internal};
use laminarmq_types::transactions::{
    Ending, Participant, Question, TransactionError, Verdict, decode_ending, decode_verdict,
    encode_ending, encode_verdict,
};
use std::sync::Arc;
use tokio::sync::oneshot;

/// The response to a marker that is committed. Any other one means that it must be sent again.
const MARKED: &[u8] = &[0];

/// Returns the verdict of the coordinator.
pub async fn ask(node: &NodeContext, question: &Question) -> Result<Verdict, TransactionError> {
    if matches!(question, Question::Resolve(_)) {
        // A backup may have the first transaction, and not yet the topic of its coordinator. After a failure, the partition asks again.
        let _ = internal::create(node, TRANSACTIONS_TOPIC, TRANSACTIONS_PARTITIONS).await;
    }
    let image = node.image();
    let partition = i32::try_from(question.coordinator()).ok();
    let partition = partition.and_then(|it| image.partition(TRANSACTIONS_TOPIC, it));
    let group = partition.ok_or(TransactionError::NotCoordinator)?.group;
    drop(image);
    match node
        .cluster
        .ask_leader(
            &Asking {
                node,
                group,
                question,
            },
            RPC_WAIT_MAX,
        )
        .await
    {
        Ok(verdict) => Ok(verdict),
        Err(ShardError::Transaction(error)) => Err(error),
        Err(_) => Err(TransactionError::NotCoordinator),
    }
}

struct Asking<'a> {
    node: &'a NodeContext,
    group: GroupId,
    question: &'a Question,
}

async fn ask_here(node: &NodeContext, question: Question) -> Result<Verdict, TransactionError> {
    let request = |reply| ServiceRequest::Transaction(TransactionRequest::Ask(question, reply));
    match node
        .groups
        .call(request)
        .await
        .ok_or(TransactionError::NotCoordinator)??
    {
        Response::Verdict(verdict) => Ok(verdict),
        Response::Producer(_) | Response::Aborted(_) => unreachable!("a question gets a verdict"),
    }
}

fn of_coordinator(error: TransactionError) -> ShardError {
    match error {
        TransactionError::NotCoordinator | TransactionError::Loading => ShardError::NotLeader,
        error => error.into(),
    }
}

impl LeaderRequest for Asking<'_> {
    type Response = Verdict;

    const RPC: Rpc = Rpc::AskCoordinator;

    fn group(&self) -> GroupId {
        self.group
    }

    fn encode(&self) -> Bytes {
        self.question.encode().into()
    }

    fn decode_response(bytes: Bytes) -> Option<Result<Verdict, ShardError>> {
        // A node that is still starting does not serve the request.
        let verdict = decode_verdict(&bytes).unwrap_or(Err(TransactionError::NotCoordinator));
        Some(verdict.map_err(of_coordinator))
    }

    async fn serve(&self) -> Result<Verdict, ShardError> {
        ask_here(self.node, self.question.clone())
            .await
            .map_err(of_coordinator)
    }
}

/// Returns once the partition has committed the marker, or is known to be deleted.
pub(crate) async fn mark(
    node: &NodeContext,
    participant: Participant,
    ending: Ending,
) -> Result<(), ShardError> {
    let mut marking = Marking::of(node, participant, ending);
    if marking.is_none() {
        // This node may not know of a new partition yet. It has applied all earlier changes once it has made one of its own.
        node.controller.producer_ids().await?;
        marking = Marking::of(node, participant, ending);
    }
    match marking {
        Some(marking) => node.cluster.ask_leader(&marking, MARKER_RETRY).await,
        None => Ok(()),
    }
}

struct Marking<'a> {
    node: &'a NodeContext,
    group: GroupId,
    has_groups: bool,
    participant: Participant,
    ending: Ending,
}

impl<'a> Marking<'a> {
    /// `None`: this node knows no such partition that can take part in a transaction.
    fn of(node: &'a NodeContext, participant: Participant, ending: Ending) -> Option<Self> {
        let image = node.image();
        let topic = &image.topic_by_id(participant.topic)?.topic;
        let group = topic.partition(participant.partition)?.group;
        let has_groups = topic.name == GROUPS_TOPIC;
        (has_groups || !is_internal(&topic.name)).then_some(Self {
            node,
            group,
            has_groups,
            participant,
            ending,
        })
    }

    async fn mark_here(&self) -> Option<()> {
        let Self {
            node,
            group,
            ending,
            ..
        } = *self;
        let shard = node
            .router
            .shard_of(group)
            .filter(|it| !node.router.is_blocked(*it))?;
        if self.has_groups {
            let answer = node
                .groups
                .call(|reply| ServiceRequest::Mark(group, ending, reply))
                .await?;
            return (answer == groups::Answer::Commit(Ok(()))).then_some(());
        }
        let (reply, result) = oneshot::channel();
        let input = Input::Transaction(
            group,
            Box::new(TransactionInput::Mark(ending, reply.into())),
        );
        node.router.send(shard, input).await.ok()?;
        result.await.ok()?.ok().map(drop)
    }
}

impl LeaderRequest for Marking<'_> {
    type Response = ();

    const RPC: Rpc = Rpc::Mark;

    fn group(&self) -> GroupId {
        self.group
    }

    fn encode(&self) -> Bytes {
        encode_ending(self.participant, &self.ending).into()
    }

    fn decode_response(bytes: Bytes) -> Option<Result<(), ShardError>> {
        Some((bytes == MARKED).then_some(()).ok_or(ShardError::NotLeader))
    }

    async fn serve(&self) -> Result<(), ShardError> {
        self.mark_here().await.ok_or(ShardError::NotLeader)
    }
}

/// Returns the handler of the requests of other nodes. It returns `None` for invalid input, and once the node has stopped.
pub fn responder(
    node: &Arc<NodeContext>,
) -> impl Fn(Rpc, Bytes) -> Option<AnswerFuture> + Send + Sync + use<> {
    // The context owns the connections, which own the handler.
    let node = Arc::downgrade(node);
    move |rpc, request| {
        let node = node.upgrade()?;
        if rpc == Rpc::AskCoordinator {
            let question = Question::decode(&request)?;
            return Some(Box::pin(async move {
                encode_verdict(&ask_here(&node, question).await).into()
            }));
        }
        let (participant, ending) = decode_ending(&request)?;
        Some(Box::pin(async move {
            match Marking::of(&node, participant, ending) {
                Some(marking) if marking.mark_here().await.is_some() => Bytes::from_static(MARKED),
                _ => Bytes::new(),
            }
        }))
    }
}
