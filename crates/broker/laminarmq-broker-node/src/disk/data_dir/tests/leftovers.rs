//! Directories of deleted and unknown partitions.

use super::*;
use std::os::unix::fs::symlink;

const DATA: &str = "00000000000000000001.log";

/// Creates a partition directory with data.
fn partition(dir: &DataDir, topic: &str, meta: &PartitionMeta) {
    let name = PartitionName::new(topic, 0);
    let folder = dir.open_partition(&name, meta).unwrap();
    fs::write(folder.path.join(DATA), "data").unwrap();
}

fn known(names: &[&str]) -> BTreeSet<String> {
    let metadata = PartitionName::metadata().to_string();
    let names = names.iter().map(|name| (*name).to_owned());
    names.chain([metadata]).collect()
}

fn deleted(groups: &[(u64, u8)]) -> DeletedGroups {
    let groups = groups.iter();
    DeletedGroups(
        groups
            .map(|(group, topic)| {
                (
                    GroupId(*group),
                    (laminarmq_kafka::Uuid([*topic; 16]), u32::MAX),
                )
            })
            .collect(),
    )
}

fn of(group: u64, topic: u8) -> PartitionMeta {
    PartitionMeta::new([topic; 16], group, 1)
}

#[test]
fn only_deleted_partitions_are_removed() {
    let temp = tempfile::tempdir().unwrap();
    let dir = open(temp.path()).unwrap();
    for (group, topic) in [
        (1, "deleted"),
        (2, "unknown"),
        (3, "other-topic"),
        (4, "live"),
    ] {
        partition(&dir, topic, &of(group, 7));
    }
    // An earlier version renamed these.
    for (group, stray) in [(5, "5.0.stray"), (5, "5.1.stray"), (6, "6.0.stray")] {
        partition(&dir, "t", &of(group, 7));
        fs::rename(
            temp.path().join("topics/t-0"),
            temp.path().join("topics").join(stray),
        )
        .unwrap();
    }
    fs::create_dir(temp.path().join("topics/1.0.stray")).unwrap();
    dir.set_deleted(deleted(&[(1, 7), (3, 8), (5, 7)]));
    dir.clear_leftovers(&known(&["live-0"])).unwrap();
    let left = [
        "1.0.stray",
        "2.0.stray",
        "3.0.stray",
        "6.0.stray",
        "__cluster_metadata-0",
        "live-0",
    ];
    assert_eq!(folders(&dir), left);
    // Repeating it has no further effect.
    dir.clear_leftovers(&known(&["live-0"])).unwrap();
    assert_eq!(folders(&dir), left);
}

#[test]
fn recreated_topic_starts_empty_and_frees_old_directory() {
    let temp = tempfile::tempdir().unwrap();
    let dir = open(temp.path()).unwrap();
    partition(&dir, "t", &of(1, 7));
    dir.set_deleted(deleted(&[(1, 7), (2, 8)]));
    dir.clear_leftovers(&known(&["t-0"])).unwrap();
    let folder = dir
        .open_partition(&PartitionName::new("t", 0), &of(3, 9))
        .unwrap();
    assert!(folder.created && !folder.path.join(DATA).exists());
    assert_eq!(folders(&dir), ["__cluster_metadata-0", "t-0"]);
}

#[test]
fn directory_with_unrelated_files_is_rejected_unchanged() {
    for (found, named) in [
        (&["notes.txt"][..], "(\"notes.txt\")"),
        (&["LOCK", "a\nb"], r#"("a\nb")"#),
        (&["1", "2", "3", "4", "5"], ", ...)"),
        (&["topics/", "topics/readme"], "(\"topics/readme\")"),
        (&["lost+found/", ".hidden"], "(\".hidden\")"),
    ] {
        let temp = tempfile::tempdir().unwrap();
        for name in found {
            match name.strip_suffix('/') {
                Some(directory) => fs::create_dir(temp.path().join(directory)).unwrap(),
                None => fs::write(temp.path().join(name), "kept").unwrap(),
            }
        }
        let before = files::list(temp.path()).unwrap();
        let error = open(temp.path()).unwrap_err();
        assert!(matches!(error, DataDirError::Foreign { .. }), "{error}");
        assert!(error.to_string().contains(named), "{error}");
        assert_eq!(files::list(temp.path()).unwrap(), before);
    }
}

#[test]
fn lost_and_found_and_newer_files_are_accepted() {
    let temp = tempfile::tempdir().unwrap();
    fs::create_dir(temp.path().join("lost+found")).unwrap();
    drop(open(temp.path()).unwrap());
    fs::write(temp.path().join("of-a-newer-version"), "").unwrap();
    drop(open(temp.path()).unwrap());
}

#[test]
fn case_insensitive_file_system_rejects_names_that_differ_in_case() {
    let temp = tempfile::tempdir().unwrap();
    let topics = temp.path().join("topics");
    assert!(!open(temp.path()).unwrap().ignores_case());
    // A file system that ignores case does this by itself.
    let as_one = |one: &str, other: &str| symlink(topics.join(one), topics.join(other)).unwrap();
    as_one("__cluster_metadata-0", "__CLUSTER_METADATA-0");
    let dir = open(temp.path()).unwrap();
    assert!(dir.ignores_case());
    partition(&dir, "Orders", &of(1, 7));
    as_one("Orders-0", "orders-0");
    let error = dir
        .open_partition(&PartitionName::new("orders", 0), &of(2, 8))
        .unwrap_err();
    assert!(
        matches!(&error, DataDirError::SameName { there, .. } if there == "Orders-0"),
        "{error}"
    );
    assert!(topics.join("Orders-0").join(DATA).exists());
}
