//! What shards and coordinators want of the leaders of other partitions. A task takes it there, so that they never wait.

use laminarmq_broker_node::limits::TRANSACTION_ERRANDS_MAX;
use laminarmq_coordinator::transactions::MarkerOrder;
use laminarmq_replica::GroupId;
use laminarmq_types::transactions::Inquiry;
use tokio::sync::mpsc;

#[derive(Debug)]
pub enum Errand {
    /// A question of a partition in a shard.
    OfPartition(GroupId, Inquiry),
    /// A question of the consumer groups in a partition of `__consumer_offsets`.
    OfGroups(GroupId, Inquiry),
    Marker(MarkerOrder),
}

/// Cheap to clone.
#[derive(Debug, Clone)]
pub struct Errands(mpsc::Sender<Errand>);

impl Errands {
    pub fn channel() -> (Self, mpsc::Receiver<Errand>) {
        let (sender, receiver) = mpsc::channel(TRANSACTION_ERRANDS_MAX);
        (Self(sender), receiver)
    }

    /// Drops what does not fit. Its sender repeats it.
    pub fn send(&self, errands: impl IntoIterator<Item = Errand>) {
        for errand in errands {
            let _ = self.0.try_send(errand);
        }
    }
}
