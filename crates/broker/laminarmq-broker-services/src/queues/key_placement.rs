//! Rejects jobs whose keys belong to another partition, and lets a queue [learn](laminarmq_types::queues::partitioning) its
//! partitioner. What a batch teaches is committed to the metadata before the batch is stored, so all leaders agree.

use crate::partitions::PartitionService;
use crate::partitions::error::ProduceError;
use crate::queues::declared::recent_keys;
use crate::queues::seen_keys::Placement;
use crate::{NodeContext, Origin};
use laminarmq_broker_node::base::routing::Handover;
use laminarmq_broker_node::limits::PROPOSE_WAIT_MAX;
use laminarmq_metadata::{Command, TopicImage};
use laminarmq_types::ShardError;
use laminarmq_types::queues::Order;
use laminarmq_types::queues::partitioning::{Knowledge, Partitioning, QUEUE_PARTITIONER_LEARNED};
use tokio::time::timeout;

/// A sample of stored jobs binds all senders if the chance of an accidental match is below 2 to the power of minus this number.
const SAMPLE_CERTAINTY_BITS: usize = 10;
const OWN_SENDER: &str = "laminarmq";
/// Each failed attempt means that another leader has narrowed the knowledge, which can happen only a few times.
const ATTEMPTS_MAX: usize = 8;

impl<'a> PartitionService<'a> {
    /// Before it waits, it sends the earlier batches of the request.
    pub(crate) async fn check_placement(
        self,
        topic: &TopicImage,
        placement: &Placement,
        earlier: &mut Handover,
    ) -> Result<(), ProduceError> {
        if !placement.has_keys() {
            return Ok(());
        }
        let node = self.context;
        for _ in 0..ATTEMPTS_MAX {
            let image = node.image();
            let topic = image
                .topic_by_id(topic.topic.id)
                .ok_or(ProduceError::UnknownPartition)?;
            if topic.settings.queue.partitioning == Partitioning::Any {
                return Ok(());
            }
            if must_read_stored_jobs(topic) {
                earlier.send(&node.router).await;
            }
            let seen = &node.queues.seen_keys;
            let next = match learn_from_stored_jobs(node, topic, self.sender()).await {
                Some(knowledge) => knowledge,
                None => seen
                    .judge(topic, self.sender(), placement)
                    .inspect_err(|error| seen.log_rejection(node.env.monotonic(), topic, error))?,
            };
            if Knowledge::of(&topic.topic.settings).as_ref() == Some(&next) {
                return Ok(());
            }
            earlier.send(&node.router).await;
            if !store(node, topic, &next).await {
                break;
            }
        }
        // Clients repeat a batch after this error.
        Err(ShardError::NotLeader.into())
    }

    /// The name of the client's software. The HTTP API has that of the command line, because both follow the queue.
    fn sender(self) -> &'a str {
        match (
            self.client.and_then(|client| client.software()),
            &self.caller.origin,
        ) {
            (Some(software), _) => &software.name,
            (None, Origin::Listener { .. }) => "unnamed",
            (None, _) => OWN_SENDER,
        }
    }
}

/// Lets a queue learn from its stored jobs before our own senders select partitions. After a failure, their first batch does that.
pub async fn learn_partitioner(node: &NodeContext, queue: &TopicImage) {
    let may_learn =
        queue.topic.partitions.len() > 1 && queue.settings.queue.partitioning == Partitioning::Auto;
    if may_learn
        && let Some(knowledge) = Box::pin(learn_from_stored_jobs(node, queue, OWN_SENDER)).await
    {
        store(node, queue, &knowledge).await;
    }
}

/// An ordered queue may have jobs from before an upgrade or a restore, whose partitioner its next sender must not change.
fn must_read_stored_jobs(topic: &TopicImage) -> bool {
    topic.settings.queue.order == Order::Key && Knowledge::of(&topic.topic.settings).is_none()
}

async fn learn_from_stored_jobs(
    node: &NodeContext,
    topic: &TopicImage,
    sender: &str,
) -> Option<Knowledge> {
    if !must_read_stored_jobs(topic) {
        return None;
    }
    let keys = recent_keys(node, &topic.topic.name).await;
    let partitions = topic.topic.partitions.len();
    let mut matching = Knowledge::initial(sender).candidates;
    matching.retain(|partitioner| {
        keys.iter()
            .all(|(partition, key)| partitioner.partition(key, partitions) == *partition)
    });
    let is_certain = keys.len() * partitions.ilog2() as usize >= SAMPLE_CERTAINTY_BITS;
    let sole_sender = Some(sender).filter(|sender| !is_certain && *sender != OWN_SENDER);
    (!keys.is_empty()).then(|| Knowledge::of_stored_jobs(matching, sole_sender))
}

/// Returns whether the metadata of this node now has this knowledge, or what another leader has stored first.
async fn store(node: &NodeContext, topic: &TopicImage, knowledge: &Knowledge) -> bool {
    if knowledge.candidates.is_empty() {
        tracing::warn!(
            queue = topic.topic.name,
            "no known partitioner explains the jobs of a queue, so its senders must keep each key in one partition \
             themselves; set its config queue.partitioner if they should use a known one"
        );
    }
    let pair = |value: String| (QUEUE_PARTITIONER_LEARNED.to_owned(), value);
    let command = Command::SwapTopicConfigs {
        topic_id: topic.topic.id,
        expected: topic
            .topic
            .settings
            .get(QUEUE_PARTITIONER_LEARNED)
            .cloned()
            .map(pair)
            .into_iter()
            .collect(),
        settings: [pair(knowledge.to_string())].into(),
    };
    matches!(
        timeout(PROPOSE_WAIT_MAX, node.controller.propose(command)).await,
        Ok(Ok(_))
    )
}
