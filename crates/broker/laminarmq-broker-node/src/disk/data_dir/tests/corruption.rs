//! Corrupt, truncated and missing files.

use super::*;
use laminarmq_replica::{GroupState, Membership, RaftStateFile, ReplicaId, StateDir};

/// Each content with one flipped bit, each shorter one, and none.
fn corruptions(content: &[u8]) -> impl Iterator<Item = Option<Vec<u8>>> {
    let flipped = (0..content.len() * 8).map(|bit| {
        let mut content = content.to_vec();
        content[bit / 8] ^= 1 << (bit % 8);
        content
    });
    let cut = (0..content.len()).map(|length| content[..length].to_vec());
    flipped.chain(cut).map(Some).chain([None])
}

fn put(path: &Path, content: Option<&[u8]>) {
    match content {
        Some(content) => fs::write(path, content).unwrap(),
        None => fs::remove_file(path).unwrap(),
    }
}

/// Creates a directory with a log and two saved states. Returns it with the size of `raft-state` after the first.
fn used(root: &Path) -> (DataDir, usize) {
    let dir = open(root).unwrap();
    dir.protect_files().unwrap();
    let mut file = RaftStateFile::open(StateDir::new(root)).unwrap();
    let members = Membership::of_voters([ReplicaId(1)]);
    let state = |group| GroupState::first(GroupId(group), ReplicaId(1), members.clone());
    file.save([state(0)]).unwrap();
    let first = fs::read(root.join("raft-state")).unwrap().len();
    file.save([state(1)]).unwrap();
    fs::write(
        dir.partition_path(&PartitionName::metadata()).join("1.log"),
        "",
    )
    .unwrap();
    (dir, first)
}

#[test]
fn lost_raft_state_is_remembered_until_a_clean_shutdown() {
    let temp = tempfile::tempdir().unwrap();
    let (root, path) = (temp.path(), temp.path().join("raft-state"));
    let (dir, first) = used(root);
    dir.close().unwrap();
    drop(dir);
    let whole = fs::read(&path).unwrap();
    let flipped = |at: usize| [&whole[..at], &[whole[at] ^ 1], &whole[at + 1..]].concat();
    let flips = [8, first - 1, whole.len() - 1].map(flipped);
    let cuts = [0, first, whole.len() - 1].map(|length| whole[..length].to_vec());
    for content in flips.into_iter().chain(cuts).map(Some).chain([None]) {
        put(&path, content.as_deref());
        assert!(open(root).unwrap().epochs().is_outdated());
        assert!(!path.exists());
        if let Some(content) = content {
            assert_eq!(fs::read(root.join("raft-state.corrupt")).unwrap(), content);
        }
        fs::write(&path, &whole).unwrap();
        let dir = open(root).unwrap();
        assert!(dir.epochs().lost_files().raft_state, "after a crash");
        dir.close().unwrap();
        drop(dir);
        let dir = open(root).unwrap();
        assert!(!dir.epochs().lost_files().raft_state && !dir.epochs().is_outdated());
        dir.close().unwrap();
    }
}

#[test]
fn partial_save_before_a_crash_is_no_loss() {
    let temp = tempfile::tempdir().unwrap();
    let (_, first) = used(temp.path());
    let path = temp.path().join("raft-state");
    fs::write(&path, &fs::read(&path).unwrap()[..first + 5]).unwrap();
    assert!(!open(temp.path()).unwrap().epochs().is_outdated());
}

#[test]
fn any_corruption_of_meta_json_is_repaired_from_its_copy() {
    let temp = tempfile::tempdir().unwrap();
    let meta = used(temp.path()).0.meta().clone();
    let path = temp.path().join("meta.json");
    let whole = fs::read(&path).unwrap();
    for content in corruptions(&whole) {
        put(&path, content.as_deref());
        assert_eq!(Meta::read(temp.path()).unwrap().as_ref(), Some(&meta));
    }
    assert_eq!(open(temp.path()).unwrap().meta(), &meta);
    assert_eq!(fs::read(&path).unwrap(), whole);
}

/// Repairs partition 0 of a topic whose partitions have the groups 2 and 3.
fn repair(dir: &DataDir, saved: Option<ReplicaId>) -> bool {
    let expected = Expected {
        name: &PartitionName::new("t", 0),
        meta: &meta(2),
        saved,
        sibling: &|group| (group == GroupId(3)).then_some(1),
    };
    dir.repair_partition_meta(&expected).unwrap()
}

#[test]
fn any_corruption_of_partition_meta_is_repaired() {
    let temp = laminarmq_testkit::TestDir::in_memory("partition-meta");
    let dir = open(temp.path()).unwrap();
    let name = PartitionName::new("t", 0);
    let path = dir
        .open_partition(&name, &meta(2))
        .unwrap()
        .path
        .join("partition.meta");
    dir.open_partition(&PartitionName::new("t", 1), &meta(3))
        .unwrap();
    for content in corruptions(&fs::read(&path).unwrap()) {
        put(&path, content.as_deref());
        repair(&dir, Some(ReplicaId(1)));
        let found = dir.replica_in(&name, &meta(2)).unwrap();
        assert_eq!(found, Some(1), "{:?}", content.map(String::from_utf8));
    }
}

#[test]
fn directory_of_another_partition_is_not_adopted() {
    let temp = tempfile::tempdir().unwrap();
    let dir = open(temp.path()).unwrap();
    let name = PartitionName::new("t", 0);
    let folder = dir.open_partition(&name, &meta(2)).unwrap().path;
    let of_topic = |group| PartitionMeta::new([8; 16], group, 1);
    // An earlier topic, one of another cluster, and the renamed directory of partition 1.
    for other in [of_topic(1), of_topic(2), meta(3)] {
        partition::write_meta(&folder, &other).unwrap();
        assert!(!repair(&dir, Some(ReplicaId(1))), "{other:?}");
    }
    fs::write(folder.join("partition.meta"), "").unwrap();
    assert!(!repair(&dir, None));
    assert!(dir.open_partition(&name, &meta(2)).unwrap().created);
    assert_eq!(folders(&dir), ["0.0.stray", "__cluster_metadata-0", "t-0"]);
}
