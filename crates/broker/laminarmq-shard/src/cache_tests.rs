use super::tests::{Bench, ONE, QUORUM, Seen, append, config, read};
use super::*;
use laminarmq::MemEnv;

const PARTITIONS: u64 = 12;
/// The tail cache holds eight batches, and two of one partition.
const LIMITS: CacheLimits = CacheLimits {
    tail_bytes: 88_000,
    index_bytes: 10_000,
    exempt_index_bytes: 1000,
};

fn groups() -> impl Iterator<Item = GroupId> {
    (1..=PARTITIONS).map(GroupId)
}

fn shard() -> Bench {
    let mut bench = Bench::with(config(ONE), &MemEnv::new());
    bench.shard = bench.shard.with_cache_limits(LIMITS);
    for group in groups().skip(1) {
        bench.assign(config(group), &MemEnv::new());
    }
    bench
}

fn write(bench: &mut Bench, group: GroupId) {
    bench.step([append(group, &[&"x".repeat(10_000)], QUORUM, 1)]);
    bench.persist();
}

fn cached(bench: &Bench) -> Vec<u64> {
    let has_batches = |group: &_| {
        bench
            .shard
            .replica(*group)
            .is_some_and(|it| it.tail_cache_bytes() > 0)
    };
    groups().filter(has_batches).map(GroupId::get).collect()
}

#[test]
fn batches_are_cached_only_while_a_consumer_keeps_up() {
    let mut bench = shard();
    write(&mut bench, ONE);
    assert!(cached(&bench).is_empty());
    for offset in 1..10 {
        bench.step([read(ONE, offset, None, 2)]);
        write(&mut bench, ONE);
        assert_eq!(cached(&bench), [1]);
    }
    (0..3).for_each(|_| write(&mut bench, ONE));
    assert!(cached(&bench).is_empty());
}

#[test]
fn least_recently_used_partition_loses_its_batches() {
    let mut bench = shard();
    bench.step(groups().map(|group| read(group, 0, None, 2)));
    groups().take(8).for_each(|group| write(&mut bench, group));
    bench.step([
        read(ONE, 0, None, 2),
        Input::Remove {
            group: GroupId(2),
            reply: 3,
        },
    ]);
    groups().skip(8).for_each(|group| write(&mut bench, group));
    assert_eq!(cached(&bench), [1, 6, 7, 8, 9, 10, 11, 12]);
}

#[test]
fn index_entries_stay_within_the_limit_and_can_be_read_afterwards() {
    let mut bench = shard();
    for _ in 0..300 {
        bench.step(groups().map(|group| append(group, &["x"], QUORUM, 1)));
        bench.persist();
        let logs = groups().map(|group| bench.shard.replica(group).unwrap().log());
        let bytes: u64 = logs.map(|log| log.index_cache_bytes() as u64).sum();
        assert!(
            bytes <= LIMITS.index_bytes + PARTITIONS * LIMITS.exempt_index_bytes,
            "{bytes}"
        );
    }
    let mut planned = |offset| match &bench.step([read(ONE, offset, None, 2)])[..] {
        [Seen::Read(_, results)] => results[0].clone().unwrap(),
        seen => panic!("{seen:?}"),
    };
    assert_eq!(planned(100), 200 * planned(299));
}
