//! The assignor `range`.

use super::{SubscribedTopic, Subscriber};
use crate::groups::consumer_record::Partitions;

pub(super) fn assign(members: &[Subscriber<'_>], topics: &[SubscribedTopic]) -> Vec<Partitions> {
    let mut targets = vec![Partitions::new(); members.len()];
    for SubscribedTopic { shape, subscribers } in topics {
        // A static member keeps its ranges when it returns with another member id.
        let mut order = subscribers.clone();
        order.sort_by_key(|it| (members[*it].instance.is_none(), members[*it].instance));
        let each = shape.partitions / order.len();
        let rest = shape.partitions % order.len();
        let mut keys = shape.keys();
        for (place, member) in order.into_iter().enumerate() {
            targets[member].extend(keys.by_ref().take(each + usize::from(place < rest)));
        }
    }
    targets
}
