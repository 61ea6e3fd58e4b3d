use super::*;
use laminarmq_replica::GroupId;
use laminarmq_types::ids::NodeId;
use std::ops::Range;

/// The groups that are due at this second, with a delay of 30 seconds.
fn due(candidates: &mut Candidates, possible: Range<u64>, second: u64) -> Vec<u64> {
    let possible = possible.map(|group| (GroupId(group), NodeId::ALONE));
    let [now, delay] = [second, 30].map(Duration::from_secs);
    let due = candidates.due(possible, now, delay);
    due.into_iter().map(|(group, _)| group.0).collect()
}

#[test]
fn a_replica_must_be_in_sync_for_the_whole_delay() {
    let candidates = &mut Candidates::default();
    assert!(due(candidates, 1..3, 0).is_empty());
    assert!(due(candidates, 1..2, 29).is_empty());
    assert_eq!(due(candidates, 1..3, 30), [1]);
    // The transfer of group 1 has failed.
    assert!(due(candidates, 1..3, 31).is_empty());
    assert_eq!(due(candidates, 1..3, 60), [2]);
    assert_eq!(due(candidates, 1..2, 61), [1]);
}

#[test]
fn transfers_above_the_limit_follow_at_the_next_check() {
    let candidates = &mut Candidates::default();
    let most = LEADER_TRANSFERS_MAX as u64;
    due(candidates, 0..most + 1, 0);
    assert_eq!(due(candidates, 0..most + 1, 30).len(), LEADER_TRANSFERS_MAX);
    assert_eq!(due(candidates, 0..most + 1, 31), [most]);
}
