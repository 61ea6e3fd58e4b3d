use super::*;

fn node(number: i32) -> NodeId {
    NodeId::new(number).unwrap()
}

fn at(incarnation: u32, epoch: u64) -> DirectoryEpoch {
    DirectoryEpoch { incarnation, epoch }
}

#[test]
fn epochs_are_kept_until_the_directory_is_registered_again() {
    let dir = tempfile::tempdir().unwrap();
    let open = |incarnation| DirectoryEpochs::open(dir.path(), incarnation);
    let epochs = open(0);
    epochs.begin(0).unwrap();
    epochs.advance(&[node(2)]).unwrap();
    epochs.advance(&[]).unwrap();
    assert_eq!(epochs.receive(node(3), at(0, 7)).unwrap(), at(0, 0));
    assert_eq!(epochs.receive(node(3), at(0, 5)).unwrap(), at(0, 7));
    let epochs = open(0);
    assert_eq!(epochs.reported_to(node(2)), at(0, 2));
    assert_eq!(epochs.reported_to(node(3)), at(0, 0));
    assert_eq!(epochs.report_to(node(3)).unwrap(), at(0, 3));
    epochs.set_older_copy().unwrap();
    assert!(open(0).is_outdated());
    let epochs = open(1);
    assert_eq!(epochs.reported_to(node(2)), at(1, 0));
    assert_eq!(epochs.receive(node(3), at(1, 1)).unwrap(), at(0, 7));
    epochs.begin(1).unwrap();
    let epochs = open(1);
    assert!(!epochs.is_outdated() && epochs.older_copy_of() == Some(0));
    epochs.close().unwrap();
    assert_eq!(open(1).older_copy_of(), None);
    // An invalid file counts as missing.
    fs::write(dir.path().join(FILE), "{").unwrap();
    assert_eq!(open(1).reported_to(node(3)), at(1, 0));
}

#[test]
fn copy_is_detected_until_it_is_used() {
    let dir = tempfile::tempdir().unwrap();
    if !keeps_inodes(dir.path()) {
        return;
    }
    let open = || DirectoryEpochs::open(dir.path(), 0);
    let origin = |is_copied, was_closed| DirectoryOrigin {
        is_copied,
        was_closed,
    };
    let path = dir.path().join(FILE);
    assert_eq!(open().origin(), origin(false, false));
    open().begin(0).unwrap();
    assert_eq!(open().origin(), origin(false, false));
    open().close().unwrap();
    assert_eq!(open().origin(), origin(false, true));
    fs::copy(&path, dir.path().join("copy")).unwrap();
    fs::rename(dir.path().join("copy"), &path).unwrap();
    // The node waits for others, receives their epochs, and is restarted.
    open().receive(node(2), at(0, 1)).unwrap();
    assert_eq!(open().origin(), origin(true, true));
    open().begin(0).unwrap();
    assert_eq!(open().origin(), origin(false, false));
}
