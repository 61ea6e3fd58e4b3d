use super::*;
use laminarmq_shard::space::{DiskSpace, Level, Need};
use std::os::unix::fs::MetadataExt;

const MB: u64 = 1 << 20;
const RESERVE: u64 = RESERVE_BYTES_MIN;

/// A disk of 16 MB.
fn with_free<const BYTES: u64>(root: &Path) -> Arc<Space> {
    let measure = |_: &Path| {
        Ok(Measure {
            free: BYTES,
            total: 16 * MB,
        })
    };
    open_with(root, measure).unwrap()
}

/// A large disk, however full that of the test is.
pub(crate) fn half_empty(root: &Path) -> Arc<Space> {
    let measure = |_: &Path| {
        Ok(Measure {
            free: 1 << 39,
            total: 1 << 40,
        })
    };
    open_with(root, measure).unwrap()
}

fn allocated(space: &Space) -> u64 {
    let metadata = std::fs::metadata(space.volume().root.join("reserve")).unwrap();
    assert_eq!(metadata.len(), space.numbers().reserve);
    assert!(metadata.blocks() * 512 >= metadata.len(), "it is allocated");
    metadata.len()
}

#[test]
fn reserve_is_allocated_and_released() {
    let root = tempfile::tempdir().unwrap();
    let space = with_free::<{ 10 * MB }>(root.path());
    assert_eq!(allocated(&space), RESERVE);
    space.is_short(Need::Data);
    space.check_free_space();
    assert_eq!(allocated(&space), RESERVE / 2);
}

#[test]
fn start_without_reserve_deletes_largest_indexes() {
    let root = tempfile::tempdir().unwrap();
    let folder = |name| root.path().join("topics").join(name);
    for (name, bytes) in [("a-0", 300_000), ("b-0", 5_000), ("c-0", 90_000)] {
        std::fs::create_dir_all(folder(name)).unwrap();
        std::fs::write(folder(name).join("0.index"), vec![1; bytes]).unwrap();
        std::fs::write(folder(name).join("0.log"), vec![1; bytes * 2]).unwrap();
    }
    with_free::<0>(root.path());
    let topics = root.path().join("topics");
    let is_there = |file: &str| topics.join(file).exists();
    assert!(!is_there("a-0/0.index"));
    for kept in [
        "b-0/0.index",
        "c-0/0.index",
        "a-0/0.log",
        "b-0/0.log",
        "c-0/0.log",
    ] {
        assert!(is_there(kept), "{kept}");
    }
}

#[test]
fn full_disk_is_detected_in_error_sources() {
    let full = io::Error::from(io::ErrorKind::StorageFull);
    let path = Path::new("x");
    let error = crate::disk::data_dir::DataDirError::io("write", path, full);
    assert!(was_out_of_room(&error));
    let other = io::Error::from(io::ErrorKind::PermissionDenied);
    assert!(!was_out_of_room(&crate::disk::data_dir::DataDirError::io(
        "write", path, other
    )));
}

#[test]
fn reserve_with_holes_is_allocated_again() {
    let make_sparse = |root: &Path| {
        let file = std::fs::File::create(root.join("reserve")).unwrap();
        file.set_len(RESERVE).unwrap();
        assert!(file.metadata().unwrap().blocks() * 512 < RESERVE);
    };
    // Also with too little free space for a missing reserve to be created.
    for open in [with_free::<{ 10 * MB }>, with_free::<{ 2 * RESERVE }>] {
        let root = tempfile::tempdir().unwrap();
        make_sparse(root.path());
        let space = open(root.path());
        assert_eq!(allocated(&space), RESERVE);
        make_sparse(root.path());
        space.check_free_space();
        assert_eq!(space.level(), Level::Open);
        assert_eq!(allocated(&space), RESERVE);
    }
}
