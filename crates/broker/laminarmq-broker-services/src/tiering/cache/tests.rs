use super::*;
use crate::tiering::limits::{FAILURE_TIME, RETRY_DELAY};

/// Each block of the tests has this many offsets, and [`BLOCK_BYTES`].
const OFFSETS: u64 = 10;
const END: Offset = Offset(1 << 20);

/// A cache with a store that responds when the test tells it to.
struct Bench {
    cache: Cache,
    now: Duration,
    source: Source,
    /// The ends of the located entries.
    ends: BTreeMap<Position, Offset>,
    downloaded_blocks: u64,
}

fn at(group: u64, offset: u64) -> Position {
    Position {
        group: GroupId(group),
        offset: Offset(offset),
    }
}

impl Bench {
    fn with_blocks(capacity: u64) -> Self {
        Self {
            cache: Cache::new(capacity * BLOCK_BYTES),
            now: Duration::ZERO,
            source: Source {
                tier: Arc::default(),
                end: END,
            },
            ends: BTreeMap::new(),
            downloaded_blocks: 0,
        }
    }

    fn find(&mut self, position: Position) -> Found {
        self.cache.find(position, &self.source, 0, self.now)
    }

    fn has(&mut self, position: Position) -> bool {
        matches!(self.find(position), Found::Ready(_))
    }

    /// Responds to the requests for pages, and returns the downloads that begin.
    fn begin(&mut self) -> Vec<Position> {
        let mut downloads = Vec::new();
        while let Some(request) = self.cache.next_request(self.now) {
            match request {
                Request::Download(position) => downloads.push(position),
                Request::Locate {
                    position,
                    max_bytes,
                    ..
                } => {
                    let blocks = (max_bytes / BLOCK_BYTES).max(1);
                    let start = position.offset.get() / OFFSETS * OFFSETS;
                    let offsets = Offset(start)..Offset(start + blocks * OFFSETS);
                    let end = offsets.end;
                    let start = self.cache.located(position, offsets, blocks * BLOCK_BYTES);
                    self.ends.extend(start.map(|start| (start, end)));
                }
            }
        }
        assert!(self.cache.bytes() <= self.cache.capacity);
        downloads
    }

    fn finish(&mut self, position: Position) {
        self.downloaded_blocks += (self.ends[&position].get() - position.offset.get()) / OFFSETS;
        self.cache.downloaded(position, Arc::from([]), self.now);
    }

    fn download(&mut self) -> Vec<Position> {
        let downloads = self.begin();
        downloads.iter().for_each(|position| self.finish(*position));
        downloads
    }

    /// Puts the block at `position` into a response.
    fn serve(&mut self, position: Position) {
        let end = Offset(position.offset.get() + OFFSETS);
        self.cache.served(position, end, BLOCK_BYTES, self.now);
    }

    /// Reads blocks in sequence, and returns how often it had to wait.
    fn read(&mut self, group: u64, blocks: Range<u64>) -> usize {
        let mut waits = 0;
        for position in blocks.map(|block| at(group, block * OFFSETS)) {
            if !self.has(position) {
                waits += 1;
                self.download();
                assert!(self.has(position));
            }
            self.serve(position);
            self.download();
        }
        waits
    }

    fn fail(&mut self, position: Position, damage_end: Option<Offset>) -> Finding {
        let reason = format!("{position:?} is broken");
        self.cache.failed(position, reason, damage_end, self.now)
    }

    /// Asks for a block that is a damaged object.
    fn read_damaged(&mut self, position: Position) -> Finding {
        self.find(position);
        assert_eq!(self.begin(), [position]);
        self.fail(position, Some(Offset(position.offset.get() + OFFSETS)))
    }
}

#[test]
fn readers_of_one_block_share_its_download() {
    let mut bench = Bench::with_blocks(8);
    assert!(!bench.has(at(1, 13)) && !bench.has(at(1, 17)) && !bench.has(at(2, 13)));
    assert_eq!(bench.download(), [at(1, 10), at(2, 10)]);
    assert!(bench.has(at(1, 13)) && bench.has(at(1, 17)));
    assert!(!bench.has(at(1, 9)) && !bench.has(at(1, 20)));
}

#[test]
fn blocks_of_a_deleted_tier_are_not_served() {
    let mut bench = Bench::with_blocks(8);
    assert!(!bench.has(at(1, 0)));
    bench.download();
    assert!(bench.has(at(1, 0)) && !bench.has(at(1, 50)));
    let running = bench.begin();
    bench.source.tier = Arc::new(Tier {
        generation: 1,
        ..Tier::default()
    });
    assert!(!bench.has(at(1, 0)));
    running.iter().for_each(|position| bench.finish(*position));
    assert!(!bench.has(at(1, 50)));
    bench.download();
    assert!(bench.has(at(1, 0)) && bench.has(at(1, 50)));
}

#[test]
fn demands_wait_in_order_for_pinned_blocks() {
    let mut bench = Bench::with_blocks(1);
    for group in [3, 1, 2] {
        bench.find(at(group, 0));
    }
    for group in [3, 1, 2] {
        assert_eq!(bench.download(), [at(group, 0)]);
        assert_eq!(bench.download(), []);
        bench.serve(at(group, 0));
    }
}

#[test]
fn pin_ends_although_the_reader_keeps_asking() {
    let mut bench = Bench::with_blocks(1);
    bench.find(at(1, 0));
    bench.download();
    while bench.now < PIN_TIME_MAX {
        assert!(bench.has(at(1, 0)) && !bench.has(at(2, 0)));
        assert_eq!(bench.download(), []);
        bench.now += DEMAND_TIME / 2;
    }
    assert_eq!(bench.download(), [at(2, 0)]);
}

#[test]
fn absent_reader_loses_its_block_early_only_once() {
    let mut bench = Bench::with_blocks(1);
    for expected in [vec![at(2, 0)], vec![]] {
        bench.find(at(1, 0));
        assert_eq!(bench.download(), [at(1, 0)]);
        bench.now += PRESENCE_TIME;
        bench.find(at(2, 0));
        assert_eq!(bench.download(), expected);
        bench.serve(at(2, 0));
    }
}

#[test]
fn demand_of_an_absent_reader_waits_and_keeps_its_turn() {
    let mut bench = Bench::with_blocks(1);
    bench.find(at(2, 0));
    bench.now += DEMAND_TIME;
    assert_eq!(bench.download(), []);
    bench.find(at(1, 0));
    bench.find(at(2, 0));
    assert_eq!(bench.download(), [at(2, 0)]);
}

#[test]
fn finished_blocks_are_evicted_first() {
    let mut bench = Bench::with_blocks(2);
    bench.find(at(1, 0));
    bench.find(at(2, 0));
    bench.download();
    bench.cache.served(at(1, 0), Offset(5), 1, bench.now);
    bench.now += DEMAND_TIME;
    bench.serve(at(2, 0));
    bench.find(at(3, 0));
    assert_eq!(bench.download(), [at(3, 0)]);
    assert!(bench.has(at(1, 5)) && !bench.has(at(2, 0)));
}

#[test]
fn block_above_the_capacity_waits_until_nothing_is_pinned() {
    let mut bench = Bench::with_blocks(2);
    bench.find(at(1, 0));
    bench.download();
    bench.find(at(2, 0));
    let cache = &mut bench.cache;
    assert!(cache.next_request(bench.now).is_some());
    cache.located(at(2, 0), Offset(0)..Offset(1), 5 * BLOCK_BYTES);
    assert!(cache.next_request(bench.now).is_none());
    bench.serve(at(1, 0));
    let request = bench.cache.next_request(bench.now);
    assert!(matches!(request, Some(Request::Download(position)) if position == at(2, 0)));
    assert_eq!(bench.cache.bytes(), 5 * BLOCK_BYTES);
}

#[test]
fn only_sequential_readers_get_read_ahead() {
    let mut bench = Bench::with_blocks(64);
    for block in [700, 100, 400] {
        assert_eq!(bench.read(1, block..block + 1), 1);
    }
    assert_eq!(bench.downloaded_blocks, 3);
    assert_eq!(bench.read(2, 0..1000), 2);
    assert!(bench.downloaded_blocks <= 3 + 1000 + 64);
}

#[test]
fn read_ahead_stops_at_the_local_start() {
    let mut bench = Bench::with_blocks(4);
    bench.source.end = Offset(20 * OFFSETS);
    bench.read(1, 0..20);
    assert_eq!(bench.downloaded_blocks, 20);
}

#[test]
fn read_ahead_leaves_space_for_a_new_reader() {
    let mut bench = Bench::with_blocks(64);
    for group in 1..5 {
        bench.read(group, 0..100);
    }
    bench.find(at(9, 0));
    assert_eq!(bench.download(), [at(9, 0)]);
}

#[test]
fn more_partitions_than_blocks_download_nothing_twice() {
    let mut bench = Bench::with_blocks(30);
    let mut next = [0; 100];
    while next.iter().any(|block| *block < 20) {
        let mut served = 0;
        for (group, block) in (0..).zip(&mut next).filter(|(_, block)| **block < 20) {
            let position = at(group, *block * OFFSETS);
            // A response has space for only some of the ready blocks.
            if bench.has(position) && served < 8 {
                bench.serve(position);
                *block += 1;
                served += 1;
            }
        }
        assert!(!bench.download().is_empty() || served > 0);
        bench.now += Duration::from_millis(50);
    }
    assert!(bench.downloaded_blocks <= 100 * 20 + 30);
}

#[test]
fn outage_is_retried_after_a_delay_and_logged_once() {
    let mut bench = Bench::with_blocks(8);
    bench.find(at(1, 0));
    for finding in [Finding::New, Finding::Known] {
        assert_eq!(bench.begin(), [at(1, 0)]);
        assert_eq!(bench.fail(at(1, 0), None), finding);
        assert!(matches!(bench.find(at(1, 0)), Found::Failed(_)));
        assert_eq!(bench.begin(), []);
        bench.now += RETRY_DELAY;
        assert!(matches!(bench.find(at(1, 0)), Found::Failed(_)));
    }
    assert_eq!(bench.cache.failures.report().len(), 1);
    bench.download();
    assert!(bench.has(at(1, 0)));
    assert_eq!(bench.cache.failures.report(), []);
}

#[test]
fn blocks_before_a_damaged_one_are_served() {
    let mut bench = Bench::with_blocks(256);
    let damaged = at(1, 43 * OFFSETS);
    let mut position = at(1, 0);
    loop {
        match bench.find(position) {
            Found::Ready(_) => {
                bench.serve(position);
                position.offset.0 += OFFSETS;
            }
            Found::Waiting => {}
            Found::Failed(_) => break,
        }
        for start in bench.begin() {
            if (start..start.at(bench.ends[&start])).contains(&damaged) {
                bench.fail(start, Some(END));
            } else {
                bench.finish(start);
            }
        }
    }
    assert_eq!(position, damaged);
}

#[test]
fn read_ahead_finds_damage_before_a_reader_waits_for_it() {
    let mut bench = Bench::with_blocks(256);
    bench.read(1, 0..50);
    let mut position = at(1, 50 * OFFSETS);
    let ahead = loop {
        assert!(bench.has(position));
        bench.serve(position);
        position.offset.0 += OFFSETS;
        if let Some(ahead) = bench.begin().pop() {
            break ahead;
        }
    };
    assert_eq!(bench.fail(ahead, Some(END)), Finding::Suspect);
    assert_eq!(bench.cache.failures.report(), []);
}

#[test]
fn retries_find_nothing_new_in_more_damage_than_is_remembered() {
    let mut bench = Bench::with_blocks(8);
    let blocks = REMEMBERED_MAX as u64 / 2 + 10;
    for finding in [Finding::New, Finding::Known, Finding::Known] {
        for block in 0..blocks {
            for group in [1, 2] {
                assert_eq!(bench.read_damaged(at(group, block * OFFSETS)), finding);
            }
        }
        bench.now += RETRY_DELAY;
    }
    assert!(bench.cache.failures.at(at(1, 0)).is_none());
    assert!(bench.cache.failures.may_include(at(1, 0)));
    // These may have local records.
    for position in [at(1, blocks * OFFSETS), at(3, 0)] {
        assert_eq!(bench.read_damaged(position), Finding::New);
    }
    for finding in [Finding::New, Finding::Known] {
        for position in [at(4, 0), at(5, 0)] {
            bench.find(position);
            bench.begin();
            assert_eq!(bench.fail(position, None), finding);
        }
    }
    bench.cache.expire(bench.now + FAILURE_TIME, |_| None);
    assert!(bench.cache.is_empty());
}

#[test]
fn damage_is_listed_and_checked_until_the_start_passes_it() {
    let mut bench = Bench::with_blocks(8);
    bench.find(at(1, 0));
    bench.begin();
    bench.fail(at(1, 0), Some(END));
    bench.now += FAILURE_TIME;
    bench.read(2, 0..1);
    bench.cache.expire(bench.now, |_| Some(Offset(0)));
    assert_eq!(bench.cache.failures.report().len(), 1);
    assert_eq!(bench.begin(), [at(1, 0)]);
    bench.cache.expire(bench.now, |_| Some(Offset(OFFSETS)));
    assert_eq!(bench.cache.failures.report(), []);
}

#[test]
fn idle_cache_becomes_empty() {
    let mut bench = Bench::with_blocks(64);
    bench.read(1, 0..50);
    assert!(bench.cache.bytes() > 0);
    bench.cache.expire(IDLE_TIME_MAX, |_| None);
    assert!(bench.cache.is_empty());
}
