use super::limits::{
    CHECKPOINTS_PER_DELETION, ENTRY_OVERHEAD_BYTES, EVICTION_BYTES, PARTITION_BYTES,
    RESERVE_BYTES_MIN,
};
use super::*;
use crate::Input;
use crate::tests::{self, ONE, QUORUM, Seen, config, produce};
use laminarmq::MemEnv;
use laminarmq_types::ShardError;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

const MB: u64 = 1 << 20;
const RESERVE: u64 = RESERVE_BYTES_MIN;

/// A disk of 16 MB. Its free space is what the test has set, whatever the reserve takes.
struct Disk {
    free: AtomicU64,
    reserved: AtomicU64,
    wants_check: AtomicBool,
}

impl Volume for Disk {
    fn path(&self) -> &Path {
        Path::new("disk")
    }

    fn measure(&self) -> std::io::Result<Measure> {
        Ok(Measure {
            free: self.free.load(Ordering::Relaxed),
            total: 16 * MB,
        })
    }

    fn free_inodes(&self) -> u64 {
        u64::MAX
    }

    fn reserved_bytes(&self) -> Option<u64> {
        Some(self.reserved.load(Ordering::Relaxed))
    }

    fn resize_reserve(&self, bytes: u64) {
        self.reserved.store(bytes, Ordering::Relaxed);
    }

    fn verify_reserve(&self) {}

    fn reserve_inodes(&self) {}

    fn release_inodes(&self) {}

    fn request_check(&self) {
        self.wants_check.store(true, Ordering::Relaxed);
    }
}

struct Bench {
    space: Arc<Keeper<Disk>>,
}

impl Bench {
    fn new(free: u64) -> Self {
        Self::on(RESERVE, free)
    }

    fn on(reserved: u64, free: u64) -> Self {
        let disk = Disk {
            free: free.into(),
            reserved: reserved.into(),
            wants_check: false.into(),
        };
        Self {
            space: Keeper::open(disk).unwrap(),
        }
    }

    fn free(&self, bytes: u64) {
        self.space.volume().free.store(bytes, Ordering::Relaxed);
    }

    /// Runs a check with this amount of free space.
    fn check_free_space(&self, bytes: u64) -> Level {
        self.free(bytes);
        self.space.check_free_space();
        self.space.level()
    }

    fn reserve(&self) -> u64 {
        self.space.numbers().reserve
    }
}

#[test]
fn batches_are_rejected_below_margin_until_space_is_free() {
    let bench = Bench::new(10 * MB);
    assert_eq!(bench.reserve(), RESERVE);
    let space = &bench.space;
    assert!(space.admits(5 << 20) && space.admits(4 << 20));
    assert!(!space.admits(1 << 20), "it would reach into the margin");
    assert!(space.admits(100), "a smaller one has room");
    assert_eq!(
        bench.check_free_space(MB),
        Level::Stopped,
        "what was rejected counts"
    );
    assert!(!space.admits(1));
    // The threshold for accepting requests again is higher than the one for rejecting them.
    assert_eq!(bench.check_free_space(MB + RESERVE), Level::Stopped);
    assert_eq!(bench.check_free_space(2 * MB), Level::Open);
    assert!(space.admits(1 << 20));
}

#[test]
fn evictions_get_half_of_the_space_that_is_left() {
    let bench = Bench::new(10 * MB);
    for free in [10 * MB, MB, 0] {
        bench.check_free_space(free);
        let needed = bench.space.evictions_max() as u64 * EVICTION_BYTES;
        assert_eq!(needed, (free + RESERVE) / 2);
    }
    while bench.space.release_step() {}
    assert_eq!(bench.space.evictions_max(), 1);
}

#[test]
fn batches_leave_room_for_the_evictions_of_tiers() {
    let bench = Bench::new(10 * MB);
    bench.space.keep_room_for_tiers(64, 8 * MB);
    assert_eq!(bench.check_free_space(3 * MB), Level::Open);
    assert!(bench.space.is_nearly_full());
    assert_eq!(bench.check_free_space(2 * MB), Level::Stopped);
    // Other files have most of the disk, and the tiers have nothing left to evict.
    bench.space.keep_room_for_tiers(64, 0);
    assert_eq!(bench.check_free_space(2 * MB), Level::Open);
}

#[test]
fn disk_opens_without_the_further_margin_once_its_tiers_are_evicted() {
    let bench = Bench::new(10 * MB);
    let free = RESERVE + RESERVE / 2;
    bench.space.keep_room_for_tiers(1, 5 * MB);
    assert_eq!(bench.check_free_space(RESERVE / 2), Level::Stopped);
    assert_eq!(bench.check_free_space(free), Level::Stopped);
    bench.space.keep_room_for_tiers(0, 0);
    assert_eq!(bench.check_free_space(free), Level::Stopped);
    bench.space.keep_room_for_tiers(1, 0);
    assert_eq!(bench.check_free_space(free), Level::Open);
}

#[test]
fn batches_leave_room_for_the_checkpoints_of_a_deletion() {
    let bench = Bench::new(10 * MB);
    bench.space.charge_producers(0, MB);
    bench.space.keep_room_for_checkpoints(0, || 0);
    assert_eq!(bench.check_free_space(3 * MB), Level::Stopped);
    assert_eq!(bench.check_free_space(4 * MB), Level::Open);
    bench.space.charge_producers(MB, 0);
    bench.space.keep_room_for_checkpoints(2000, || 8 * MB);
    assert_eq!(bench.check_free_space(3 * MB), Level::Stopped);
    // Other files have the rest of the disk, and the logs have nothing left to delete.
    bench.space.keep_room_for_checkpoints(2000, || 0);
    assert_eq!(bench.check_free_space(3 * MB), Level::Open);
}

impl Bench {
    /// Another program has taken all free space of a disk whose producers need this room.
    fn full_with_producers(room: u64) -> Self {
        let bench = Self::new(10 * MB);
        let producer_bytes = room / CHECKPOINTS_PER_DELETION;
        bench.space.charge_producers(0, producer_bytes);
        assert_eq!(bench.check_free_space(10 * MB), Level::Open);
        assert_eq!(bench.check_free_space(0), Level::Stopped);
        assert_eq!(bench.reserve(), RESERVE + room);
        bench
    }
}

#[test]
fn room_for_checkpoints_is_allocated_until_a_deletion_needs_it() {
    let bench = Bench::full_with_producers(3 * MB);
    assert_eq!(bench.space.room_for_deletions(), 0);
    let reserve_after = |need| {
        bench.space.is_short(need);
        assert!(bench.space.check_free_space());
        bench.reserve()
    };
    assert_eq!(reserve_after(Need::Data), 3 * MB + RESERVE / 2);
    assert_eq!(reserve_after(Need::Data), 3 * MB + RESERVE / 2);
    assert!((2 * MB..3 * MB).contains(&reserve_after(Need::Upkeep)));
    assert!((0..20).any(|_| reserve_after(Need::Upkeep) == 0));
    assert_eq!(bench.check_free_space(3 * MB), Level::Stopped);
}

#[test]
fn start_and_copy_leave_the_rest_of_the_room_for_checkpoints() {
    let bench = Bench::on(Bench::full_with_producers(3 * MB).reserve(), 0);
    let after_start = RESERVE + 3 * MB - RESERVE / 4;
    assert_eq!(bench.reserve(), after_start);
    assert!(bench.space.take_room_for_copy(4 * MB).is_none());
    assert!(bench.space.take_room_for_copy(MB).is_some());
    assert_eq!(bench.reserve(), after_start - MB - PARTITION_BYTES);
}

#[test]
fn room_for_checkpoints_is_released_when_the_producers_are_gone() {
    let bench = Bench::full_with_producers(3 * MB);
    bench.space.charge_producers(MB, 1000);
    bench.space.keep_room_for_checkpoints(0, || 0);
    bench.check_free_space(0);
    assert_eq!(bench.reserve(), RESERVE);
}

#[test]
fn burst_of_producers_is_charged_for_its_checkpoints_before_the_next_check() {
    const BUDGET: u64 = 64 << 10;
    let bench = Bench::new(10 * MB);
    bench.check_free_space(RESERVE + BUDGET);
    let mut shard = tests::Bench::on(bench.space.clone(), config(ONE), &MemEnv::new());
    // In one step, so that none of the batches is in the log when the last one is admitted.
    let burst = Vec::from_iter((0..1000).map(|producer| produce(producer, 0, 0, QUORUM, 1)));
    let Input::Append(first) = &burst[0] else {
        panic!("the burst has only appends");
    };
    let batch_bytes = (first.batch.size() + ENTRY_OVERHEAD_BYTES) as u64;
    let seen = shard.step(burst);
    assert!(seen.contains(&Seen::Appended(1, Err(ShardError::NoRoom))));
    let replica = shard.shard.replica(ONE).unwrap();
    let producers = replica.producer_count() as u64;
    let room = replica.producer_checkpoint_bytes() * CHECKPOINTS_PER_DELETION;
    // The last batch is admitted before its producer is charged.
    let taken = producers * batch_bytes + room - room / producers;
    assert!((BUDGET * 9 / 10..=BUDGET).contains(&taken), "{taken}");

    bench.check_free_space(RESERVE + BUDGET - producers * batch_bytes);
    assert_eq!(bench.space.level(), Level::Stopped);
    assert_eq!(bench.space.room_for_deletions(), room);

    drop(shard);
    bench.space.keep_room_for_checkpoints(0, || 0);
    assert_eq!(bench.space.room_for_deletions(), 0);
}

#[test]
fn check_does_not_give_away_the_space_of_batches_that_are_not_written_yet() {
    let bench = Bench::new(10 * MB);
    let mut charge = SpaceCharge::new(bench.space.clone());
    charge.add_batch(MB, 0);
    bench.check_free_space(RESERVE + 3 * MB);
    assert_eq!(bench.space.spare_bytes(), 2 * MB);
    charge.settle(0);
    bench.check_free_space(RESERVE + 2 * MB);
    assert_eq!(bench.space.spare_bytes(), 2 * MB);
}

#[test]
fn room_for_the_producers_of_a_follower_is_reserved_although_the_disk_has_just_become_full() {
    let bench = Bench::new(10 * MB);
    let wants_check = &bench.space.volume().wants_check;
    bench.space.charge_producers(0, 1000);
    assert!(!wants_check.load(Ordering::Relaxed));
    bench.space.charge_producers(1000, MB);
    assert!(wants_check.load(Ordering::Relaxed));
    assert_eq!(bench.check_free_space(3 * MB), Level::Stopped);
    assert_eq!(bench.reserve(), 3 * MB, "all but the margin");
}

#[test]
fn producers_from_before_a_start_get_their_room_only_once() {
    let bench = Bench::on(Bench::full_with_producers(3 * MB).reserve(), MB);
    bench.space.charge_producers(0, MB);
    assert_eq!(bench.check_free_space(MB), Level::Open);
    assert_eq!(bench.reserve(), RESERVE + 3 * MB);
}

#[test]
fn rolls_leave_most_of_the_space_for_their_copies() {
    let bench = Bench::new(10 * MB);
    let admitted = |full_disk_bytes| {
        bench.space.allow_rolls(full_disk_bytes);
        (0..1000).filter(|_| bench.space.admits_roll()).count() as u64
    };
    assert!((1..admitted(None) / 10).contains(&admitted(Some(16 * MB))));
    bench.check_free_space(0);
    assert!((1..=RESERVE / 2 / PARTITION_BYTES).contains(&admitted(None)));
    while bench.space.release_step() {}
    assert_eq!(admitted(None), 0);
}

#[test]
fn accepted_data_and_deletions_each_use_half_of_reserve() {
    let bench = Bench::new(10 * MB);
    let space = &bench.space;
    bench.free(0);
    for _ in 0..3 {
        space.is_short(Need::Data);
        assert!(space.check_free_space(), "it is tried again");
        assert_eq!(
            (bench.reserve(), space.level()),
            (RESERVE / 2, Level::Stopped)
        );
    }
    space.is_short(Need::Upkeep);
    assert!(space.check_free_space());
    assert!(bench.reserve() < RESERVE / 2);
    assert_eq!(space.level(), Level::Exhausted);
    for _ in 0..8 {
        space.is_short(Need::Upkeep);
        assert!(space.check_free_space());
    }
    assert_eq!(bench.reserve(), 0);
    // The reserve is refilled before any batch is accepted.
    assert_eq!(bench.check_free_space(RESERVE), Level::Stopped);
    assert_eq!(bench.reserve(), RESERVE / 2);
    assert!(!space.admits(1));
    assert_eq!(bench.check_free_space(4 * RESERVE), Level::Open);
    assert_eq!(bench.reserve(), RESERVE);
}

#[test]
fn start_with_full_disk_uses_reserve() {
    let before = Bench::new(10 * MB);
    assert_eq!(before.reserve(), RESERVE);
    let again = Bench::on(before.reserve(), 0);
    assert_eq!(again.reserve(), RESERVE / 2);
    assert_eq!(again.space.level(), Level::Stopped);
    assert!(!again.space.admits(1));
}
