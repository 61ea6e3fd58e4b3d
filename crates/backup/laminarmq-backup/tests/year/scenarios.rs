//! Single faults at fixed times.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use laminarmq_backup::{BackupError, Bucket, ExpiryMode, HistoryId, Selection, TierDamage};
use laminarmq_replica::{GroupId, Offset, Tier, TierOwner, TierSource};

use crate::faults::Fault;
use crate::node::{VALUE_BYTES, wall_ms};
use crate::store::total_bytes;
use crate::task::{Task, complete};
use crate::{DAY, HOUR, Year, lock};

const ENTRIES: u64 = 4000;

impl Year {
    fn with_a_point_each_minute() -> Self {
        let mut year = Self::new(0);
        year.config.interval = HOUR / 60;
        year.restart();
        year
    }

    fn run_for(&mut self, time: Duration) {
        let end = self.clock.now() + time;
        self.task.run();
        while self.clock.advance(end) {
            self.task.run();
        }
    }

    /// The error of the first run of the maintenance after a start.
    fn maintenance_error(&mut self) -> Option<String> {
        self.restart();
        self.run_for(HOUR / 60);
        self.agent.status().maintenance_error
    }

    /// Whether the point that `backup now` gets is complete.
    fn gets_a_complete_point(&mut self) -> bool {
        let agent = Arc::clone(&self.agent);
        let mut request = Task::new(agent.request_point());
        for _ in 0..100 {
            if let Some(point) = request.run() {
                return point.expect("a point is stored").is_complete();
            }
            self.run_for(Duration::from_millis(100));
        }
        panic!("the request has no result after ten seconds");
    }

    fn point_path(&self, number: u64) -> String {
        format!("{}/points/{number:012}", self.history().id)
    }

    /// Writes a topic that exists for this long, and removes one of its objects three hours later. Returns the path of the object.
    fn lose_object_of_a_topic(&mut self, lifetime: Duration) -> String {
        let topic = lock(&self.node.state).create_topic(ENTRIES);
        self.run_for(lifetime);
        let mut objects = Vec::from_iter(lock(&self.store.objects).clone());
        objects.retain(|(path, _)| path.contains("/data/"));
        objects.sort_by_key(|(_, content)| content.len());
        // Most of the larger objects are full runs of the topic.
        let (path, _) = objects.swap_remove(objects.len() - 10);
        lock(&self.node.state).logs.remove(&topic);
        self.run_for(3 * HOUR);
        lock(&self.store.objects).remove(&path);
        path
    }
}

#[test]
fn compacted_log_that_does_not_fit_is_tried_rarely_and_on_demand() {
    let mut year = Year::with_a_point_each_minute();
    // The rejected run is so large that the space which it leaves takes the partial points.
    year.config.block_bytes = 110_000;
    year.config.concurrent_writes = 1;
    year.restart();
    year.run_for(HOUR / 6);
    let quota = ENTRIES * VALUE_BYTES as u64;
    lock(&year.store.state).fault = Fault::Quota { bytes: quota };
    let topic = lock(&year.node.state).create_topic(ENTRIES);
    lock(&year.node.state)
        .logs
        .get_mut(&topic)
        .unwrap()
        .compacted_end = ENTRIES;
    for _ in 0..20 {
        year.run_for(HOUR / 60);
    }
    let uploaded = lock(&year.store.state).uploaded_bytes;
    assert!(uploaded < 10 * quota, "{uploaded} bytes were uploaded");
    assert!(year.agent.status().error.is_some());

    lock(&year.store.state).fault = Fault::None;
    let agent = Arc::clone(&year.agent);
    assert!(Task::new(agent.demand_point()).run().is_some());
    year.run_for(HOUR / 60);
    assert_eq!(year.agent.status().error, None);
}

#[test]
fn demanded_point_is_complete_although_entries_are_deleted_after_the_cut() {
    let mut year = Year::new(0);
    let topic = lock(&year.node.state).create_topic(10);
    year.run_for(HOUR / 60);
    for _ in 0..10 {
        lock(&year.node.state).append(topic, 10);
        lock(&year.node.state).trimmed_at_next_read = Some(topic);
        assert!(year.gets_a_complete_point());
        assert_eq!(lock(&year.node.state).trimmed_at_next_read, None);
    }
}

#[test]
fn demanded_point_is_partial_if_an_entry_stays_unreadable() {
    let mut year = Year::new(0);
    year.run_for(HOUR / 60);
    let topic = lock(&year.node.state).create_topic(10);
    lock(&year.node.state)
        .logs
        .get_mut(&topic)
        .unwrap()
        .corrupt_entry = Some(5);
    assert!(!year.gets_a_complete_point());
}

#[test]
fn new_leader_finds_the_damage_of_an_old_point_at_once() {
    let mut year = Year::with_a_point_each_minute();
    let path = year.lose_object_of_a_topic(HOUR + HOUR / 6);
    year.restart();
    year.run_for(HOUR / 60);
    let error = year.agent.status().maintenance_error;
    assert!(error.is_some_and(|error| error.contains(&path)));
}

#[test]
fn each_report_of_a_lost_object_starts_a_check_although_the_last_one_has_failed() {
    let mut year = Year::with_a_point_each_minute();
    year.lose_object_of_a_topic(HOUR + HOUR / 6);
    assert!(year.maintenance_error().is_some());
    year.run_for(HOUR / 120);
    let agent = Arc::clone(&year.agent);
    for start in [0, 10, 20] {
        let error = BackupError::TierDamaged {
            path: format!("run from {start}"),
            start: Offset(start),
            end: Offset(start + 10),
            damage: TierDamage::Missing,
        };
        let requests = lock(&year.store.state).requests;
        assert!(complete(agent.report_tier_damage(GroupId(1), &error)));
        year.run_for(Duration::from_millis(100));
        assert!(lock(&year.store.state).requests > requests);
    }
}

#[test]
fn damage_in_the_middle_of_a_chain_is_reported_without_an_error() {
    let mut year = Year::with_a_point_each_minute();
    let path = year.lose_object_of_a_topic(HOUR / 6);
    year.restart();
    year.run_for(HOUR / 60);
    let status = year.agent.status();
    assert!(
        status
            .superseded_damage
            .is_some_and(|damage| damage.contains(&path))
    );
    assert_eq!(status.maintenance_error, None);
}

#[test]
fn new_entries_are_stored_although_no_tail_can_be_replaced() {
    const TAIL_ENTRIES: u64 = 2000;
    let mut year = Year::new(0);
    year.config.block_bytes = 1 << 20;
    year.restart();
    let topic = lock(&year.node.state).create_topic(TAIL_ENTRIES);
    year.run_for(20 * HOUR);
    let bytes = total_bytes(&year.store.objects) + TAIL_ENTRIES * VALUE_BYTES as u64 / 2;
    lock(&year.store.state).fault = Fault::Quota { bytes };
    lock(&year.node.state).append(topic, 1);
    year.run_for(DAY / 2);
    lock(&year.node.state).append(topic, 1);
    year.run_for(HOUR + HOUR / 2);
    assert_eq!(year.agent.status().error, None);
}

#[test]
fn point_from_a_clock_that_was_behind_is_not_selected_for_earlier_times() {
    let mut year = Year::with_a_point_each_minute();
    year.run_for(2 * HOUR);
    *lock(&year.node.skew_ms) = -400 * 86_400_000;
    year.run_for(HOUR / 6);
    let selection = Selection {
        at_ms: Some(wall_ms(HOUR / 2)),
        ..Selection::default()
    };
    let (_, point) = complete(year.history().search(selection, None)).unwrap();
    assert!(point.summary.time_ms >= wall_ms(HOUR / 2 - HOUR / 60));
}

#[test]
fn old_points_expire_while_no_point_can_be_written() {
    let mut year = Year::new(0);
    year.config.retention = Some(DAY);
    year.restart();
    year.run_for(DAY);
    lock(&year.store.state).fault = Fault::RefusedPoints;
    for _ in 0..48 {
        year.run_for(HOUR);
    }
    let points = complete(year.history().list()).unwrap().points.len();
    assert!((1..=6).contains(&points), "{points} points are left");
}

#[test]
fn lost_chain_is_reported_and_keeps_its_objects_until_it_is_pruned() {
    let mut year = Year::with_a_point_each_minute();
    let topic = lock(&year.node.state).create_topic(ENTRIES);
    year.run_for(HOUR / 6);
    lock(&year.node.state).logs.remove(&topic);
    year.run_for(2 * HOUR);
    for number in 1..=60 {
        let path = year.point_path(number);
        lock(&year.store.objects).remove(&path).unwrap();
    }
    let bytes = total_bytes(&year.store.objects);
    assert!(year.maintenance_error().unwrap().contains("point 60 "));
    assert!(total_bytes(&year.store.objects) >= bytes);

    let history = year.history();
    let damaged = complete(history.damaged_points()).unwrap();
    complete(history.remove_points(&damaged.into_keys().collect())).unwrap();
    assert_eq!(year.maintenance_error(), None);
    assert!(total_bytes(&year.store.objects) < bytes);
}

#[test]
fn points_that_are_pruned_within_the_retention_are_no_loss() {
    let mut year = Year::with_a_point_each_minute();
    year.run_for(4 * HOUR);
    let history = year.history();
    for hours in [2, 3] {
        let before_ms = wall_ms(hours * HOUR - HOUR / 2);
        assert!(
            complete(history.expire(before_ms, ExpiryMode::Delete))
                .unwrap()
                .points
                > 0
        );
        assert_eq!(year.maintenance_error(), None);
    }
    let objects = lock(&year.store.objects);
    assert_eq!(
        objects
            .keys()
            .filter(|path| path.contains("/pruned/"))
            .count(),
        1
    );
}

#[test]
fn point_that_the_store_cannot_read_is_reported_and_expires() {
    let mut year = Year::new(0);
    year.config.retention = Some(DAY);
    year.restart();
    year.run_for(DAY / 2);
    let path = year.point_path(3);
    lock(&year.store.state).rotten = Some(path.clone());
    assert!(year.maintenance_error().unwrap().contains(&path));
    let bucket = Bucket {
        store: year.store.clone(),
        cipher: None,
    };
    let history = bucket.history(year.history().id);
    let loaded = complete(history.load(3));
    assert!(matches!(loaded, Err(BackupError::Unreadable { .. })));
    for _ in 0..36 {
        year.run_for(HOUR);
    }
    assert!(!lock(&year.store.objects).contains_key(&path));
    assert_eq!(year.maintenance_error(), None);
}

#[test]
fn expiry_keeps_the_objects_that_another_history_has_borrowed() {
    let mut year = Year::new(0);
    year.config.retention = None;
    year.restart();
    year.run_for(DAY / 2);
    let lender = year.history();
    // Three runs of a tiered topic that only the first point has had.
    let topic = "07".repeat(16);
    let random = "ab".repeat(8);
    let point = 1;
    let runs = [0, 10, 20].map(|first| {
        let end = first + 10;
        let name = format!("{topic}-0-0-{first:020}-{end:020}-0-{point:012}-{random}");
        format!("{}/tier/{name}", lender.id)
    });
    lock(&year.store.objects).extend(runs.clone().map(|path| (path, Bytes::new())));
    let source = TierSource {
        owner: TierOwner {
            history: lender.id.0,
            topic: [7; 16],
            partition: 0,
            generation: 0,
        },
        key_id: None,
        end: Offset(20),
        clip: None,
    };
    let borrowed = Tier {
        start: Offset(19),
        end: source.end,
        sources: vec![source],
        ..Tier::default()
    };
    let bucket = Bucket {
        store: year.store.direct(),
        cipher: None,
    };
    let borrower = bucket.history(HistoryId(!lender.id.0));
    complete(borrower.mark_borrowed(1, 1, [&borrowed])).unwrap();

    complete(lender.expire(wall_ms(10 * HOUR), ExpiryMode::Delete)).unwrap();
    let exists = runs.map(|path| lock(&year.store.objects).contains_key(&path));
    assert_eq!(exists, [false, true, false]);
}
