use super::*;
use crate::disk::data_dir::DataDir;
use laminarmq_types::ids::NodeId;

fn open(root: &Path, node: i32, cluster_id: &str) -> Result<bool, DataDirError> {
    let owner = Owner {
        node: NodeId::new(node).unwrap(),
        cluster_id: Some(cluster_id.to_owned()),
    };
    DataDir::open(root, &Env::system(), &owner).map(|dir| dir.is_new())
}

#[test]
fn other_directories_are_rejected_and_not_moved() {
    let dir = tempfile::tempdir().unwrap();
    open(dir.path(), 1, "old").unwrap();
    for (node, from) in [(1, "another"), (2, "old")] {
        let opened = open(
            dir.path(),
            node,
            &recovered_cluster_id(from, &Env::system()),
        );
        assert!(
            matches!(opened, Err(DataDirError::OtherCluster { .. })),
            "{opened:?}"
        );
    }
    assert!(!open(dir.path(), 1, "old").unwrap());
}

#[test]
fn an_interrupted_move_is_continued() {
    let names = [TOPICS, "boot.json", meta::FILE];
    for moved in 0..=names.len() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        open(root, 1, "old").unwrap();
        let aside = root.join(format!("{OLD_FILES}{}", checksum("old")));
        fs::create_dir(&aside).unwrap();
        for name in &names[..moved] {
            fs::rename(root.join(name), aside.join(name)).unwrap();
        }
        let id = recovered_cluster_id("old", &Env::system());
        assert_eq!([(); 2].map(|()| open(root, 1, &id).unwrap()), [true, false]);
        assert!(!open(&aside, 1, "old").unwrap(), "after {moved} files");
    }
}
