//! Spreads partitions over the members of a share group, with the balance of Kafka's `simple` assignor.
//!
//! Among topics with the same subscribers, all partitions have the same number of members: the lowest that leaves none of them
//! idle. A worker of a declared queue gets further partitions, so that the jobs of a busy worker's partition go to others.

use crate::groups::assignors::subscribers::SubscribedTopic;
use crate::groups::consumer_record::Partitions;
use crate::groups::record::OffsetKey;
use laminarmq_kafka::Uuid;
use laminarmq_types::limits::QUEUE_PARTITIONS_PER_WORKER;
use std::collections::BTreeMap;

/// Returns the partitions of each member. `queue` is the declared queue with the name of the group.
pub(super) fn assign(
    members: usize,
    topics: &[SubscribedTopic],
    queue: Option<Uuid>,
) -> Vec<Partitions> {
    let mut assignment = vec![Partitions::new(); members];
    let mut by_subscribers = BTreeMap::<&[usize], Vec<OffsetKey>>::new();
    for SubscribedTopic { shape, subscribers } in topics {
        if Some(shape.id) == queue {
            let partitions = Vec::from_iter(shape.keys());
            spread(
                &partitions,
                subscribers,
                QUEUE_PARTITIONS_PER_WORKER,
                &mut assignment,
            );
        } else {
            by_subscribers
                .entry(subscribers)
                .or_default()
                .extend(shape.keys());
        }
    }
    for (subscribers, partitions) in by_subscribers {
        spread(&partitions, subscribers, 1, &mut assignment);
    }
    assignment
}

/// Repeats the partitions until there are `each_min` for every subscriber, and cuts that sequence into equal parts.
fn spread(
    partitions: &[OffsetKey],
    subscribers: &[usize],
    each_min: usize,
    assignment: &mut [Partitions],
) {
    if partitions.is_empty() {
        return;
    }
    let length =
        (subscribers.len() * each_min.min(partitions.len())).next_multiple_of(partitions.len());
    let cut = |rank: usize| rank * length / subscribers.len();
    for (rank, member) in subscribers.iter().enumerate() {
        let part = cut(rank)..cut(rank + 1);
        assignment[*member].extend(part.map(|at| partitions[at % partitions.len()]));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::groups::TopicShape;

    fn topic(
        id: u8,
        partitions: usize,
        subscribers: impl Iterator<Item = usize>,
    ) -> SubscribedTopic {
        let shape = TopicShape {
            id: Uuid([id; 16]),
            partitions,
        };
        SubscribedTopic {
            shape,
            subscribers: subscribers.collect(),
        }
    }

    fn members_of(assignment: &[Partitions], key: OffsetKey) -> usize {
        assignment.iter().filter(|it| it.contains(&key)).count()
    }

    #[test]
    fn partitions_are_shared_evenly_and_no_member_is_idle() {
        for (members, partitions) in
            (1..20).flat_map(|members| (1..20).map(move |it| (members, it)))
        {
            let topics = [topic(1, partitions, 0..members), topic(2, 1, 0..members)];
            let assignment = assign(members, &topics, None);
            for key in topics.iter().flat_map(|it| it.shape.keys()) {
                assert_eq!(
                    members_of(&assignment, key),
                    members.div_ceil(partitions + 1)
                );
            }
            let fewest = assignment.iter().map(Partitions::len).min().unwrap();
            assert!(fewest > 0 && assignment.iter().all(|it| it.len() <= fewest + 1));
        }
    }

    #[test]
    fn members_get_only_their_topics() {
        let assignment = assign(3, &[topic(1, 2, 0..2), topic(2, 1, 1..3)], None);
        let topics = assignment
            .iter()
            .map(|it| Vec::from_iter(it.iter().map(|key| key.topic.0[0])));
        assert_eq!(Vec::from_iter(topics), [vec![1], vec![1, 2], vec![2]]);
    }

    #[test]
    fn workers_of_a_queue_get_all_partitions_up_to_a_bound() {
        let bound = QUEUE_PARTITIONS_PER_WORKER;
        for (members, partitions, each) in
            [(5, 3, 3), (8, 4 * bound, bound), (2, 4 * bound, 2 * bound)]
        {
            let topics = [topic(1, partitions, 0..members)];
            let assignment = assign(members, &topics, Some(topics[0].shape.id));
            assert!(assignment.iter().all(|it| it.len() == each));
            assert!(
                topics[0]
                    .shape
                    .keys()
                    .all(|key| members_of(&assignment, key) > 0)
            );
        }
    }
}
