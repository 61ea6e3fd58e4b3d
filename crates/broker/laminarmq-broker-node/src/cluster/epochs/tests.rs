use super::*;
use laminarmq_replica::LogIndex;

#[test]
fn messages_are_dropped_until_their_node_knows_the_epoch() {
    let two = NodeId::new(2).expect("positive");
    let dir = tempfile::tempdir().expect("a directory");
    let reports = EpochReports::of_files_in(dir.path());
    assert!(!reports.admits(two, &PeerBody::TimeoutNow));
    reports.confirm(two);
    assert!(reports.admits(two, &PeerBody::TimeoutNow));
}

#[tokio::test]
async fn a_new_epoch_begins_only_while_replicas_change() {
    let two = NodeId::new(2).expect("positive");
    let dir = tempfile::tempdir().expect("a directory");
    let reports = EpochReports::of_files_in(dir.path());
    reports.confirm(two);
    let mut reported = Vec::new();
    let commit = LogIndex(0);
    for message in [
        PeerBody::TimeoutNow,
        PeerBody::Heartbeat { commit },
        PeerBody::TimeoutNow,
    ] {
        assert!(reports.admits(two, &message));
        reports.advance().await;
        reported.push(reports.epochs.reported_to(two).epoch);
    }
    assert_eq!(reported, [1, 1, 2]);
}

#[test]
fn epoch_round_trips_and_rejects_invalid_bytes() {
    let epoch = DirectoryEpoch {
        incarnation: 3,
        epoch: u64::MAX,
    };
    let bytes = encode(epoch);
    assert_eq!(decode(&bytes), Some(epoch));
    assert_eq!(decode(&[&bytes[..], &[0]].concat()), None);
    for cut in 0..bytes.len() {
        assert_eq!(decode(&bytes[..cut]), None);
    }
}
