use super::*;
use crate::groups::catalog::TopicShape;
use crate::groups::test_catalog::TestCatalog;
use laminarmq_kafka::Uuid;

fn run(
    assignor: Assignor,
    before: &[Partitions],
    racks: &[&str],
    topics: &[(usize, Vec<usize>)],
) -> Vec<Partitions> {
    let members = before.iter().enumerate().map(|(at, before)| Subscriber {
        instance: None,
        rack: racks.get(at).copied(),
        before,
    });
    let topics = (1..)
        .zip(topics)
        .map(|(id, (partitions, subscribers))| SubscribedTopic {
            shape: TopicShape {
                id: Uuid([id; 16]),
                partitions: *partitions,
            },
            subscribers: subscribers.clone(),
        });
    let topics: Vec<_> = topics.collect();
    let targets = assignor.assign(&Vec::from_iter(members), &topics, &TestCatalog::default());
    for topic in &topics {
        for key in topic.shape.keys() {
            let owners: Vec<_> = (0..targets.len())
                .filter(|it| targets[*it].contains(&key))
                .collect();
            assert!(
                matches!(owners[..], [only] if topic.subscribers.contains(&only)),
                "{key:?}: {owners:?}"
            );
        }
    }
    assert_eq!(
        targets.iter().map(Partitions::len).sum::<usize>(),
        topics.iter().map(|it| it.shape.partitions).sum::<usize>()
    );
    targets
}

/// Numbers below a bound, the same ones in each run.
fn numbers() -> impl FnMut(usize) -> usize {
    let mut state = 1_u32;
    move |bound| {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        (state >> 8) as usize % bound
    }
}

#[test]
fn uniform_is_even_and_moves_no_more_than_necessary() {
    let mut below = numbers();
    for _ in 0..200 {
        let mut sizes: Vec<_> = (0..=below(5)).map(|_| 1 + below(20)).collect();
        let mut before = vec![Partitions::new()];
        for _ in 0..12 {
            match below(4) {
                0 if before.len() > 1 => drop(before.remove(below(before.len()))),
                1 => sizes[0] += below(7),
                _ => before.extend(vec![Partitions::new(); 1 + below(3)]),
            }
            let topics: Vec<_> = sizes
                .iter()
                .map(|it| (*it, (0..before.len()).collect()))
                .collect();
            let after = run(Assignor::Uniform, &before, &[], &topics);
            let all: usize = sizes.iter().sum();
            let (each, rest) = (all / before.len(), all % before.len());
            assert!(
                after.iter().all(|it| (each..=each + 1).contains(&it.len())),
                "{after:?}"
            );

            let mut loads: Vec<_> = before.iter().map(Partitions::len).collect();
            loads.sort_by(|a, b| b.cmp(a));
            let most: usize = loads
                .iter()
                .enumerate()
                .map(|(at, load)| (each + usize::from(at < rest)).min(*load))
                .sum();
            let kept: usize = before
                .iter()
                .zip(&after)
                .map(|(a, b)| a.intersection(b).count())
                .sum();
            assert_eq!(kept, most, "{before:?} to {after:?}");
            before = after;
        }
    }
}

#[test]
fn with_different_subscriptions_no_single_move_would_even_out_the_loads() {
    let mut below = numbers();
    for _ in 0..500 {
        let mut targets = vec![Partitions::new(); 2 + below(7)];
        for _ in 0..3 {
            let mut topic = |_| {
                let (partitions, certain) = (1 + below(30), below(targets.len()));
                (
                    partitions,
                    (0..targets.len())
                        .filter(|it| *it == certain || below(2) == 0)
                        .collect(),
                )
            };
            let topics: Vec<(usize, Vec<usize>)> = (0..4).map(&mut topic).collect();
            targets = run(Assignor::Uniform, &targets, &[], &topics);
            for (target, key) in targets
                .iter()
                .flat_map(|it| it.iter().map(move |key| (it, key)))
            {
                let (_, subscribers) = &topics[usize::from(key.topic.0[0]) - 1];
                assert!(
                    subscribers
                        .iter()
                        .all(|it| target.len() <= targets[*it].len() + 1),
                    "{targets:?}"
                );
            }
        }
    }
}

fn numbers_of(target: &Partitions) -> Vec<i32> {
    target.iter().map(|it| it.partition).collect()
}

#[test]
fn uniform_prefers_the_rack_of_a_member() {
    let alone = run(
        Assignor::Uniform,
        &[Partitions::new()],
        &["odd"],
        &[(6, vec![0])],
    );
    for first in [Partitions::new(), alone[0].clone()] {
        let targets = run(
            Assignor::Uniform,
            &[first, Partitions::new()],
            &["odd", "even"],
            &[(6, vec![0, 1])],
        );
        assert_eq!(
            Vec::from_iter(targets.iter().map(numbers_of)),
            [[1, 3, 5], [0, 2, 4]]
        );
    }
}

#[test]
fn range_gives_a_member_the_same_partitions_of_equal_topics() {
    let targets = run(
        Assignor::Range,
        &vec![Partitions::new(); 2],
        &[],
        &[(3, vec![0, 1]), (3, vec![0, 1])],
    );
    assert_eq!(
        Vec::from_iter(targets.iter().map(numbers_of)),
        [&[0, 1, 0, 1][..], &[2, 2]]
    );
}
