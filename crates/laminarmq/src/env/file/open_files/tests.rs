use super::*;

fn opened(files: &OpenFiles, dir: &Path, name: &str) -> Arc<Slot> {
    let slot = files.open(dir.join(name), Kind::File);
    slot.expect("a file can be made")
}

fn are_open(slots: &[&Arc<Slot>]) -> Vec<bool> {
    slots.iter().map(|slot| slot.is_open()).collect()
}

fn sync(slot: &Arc<Slot>) {
    slot.sync(File::sync_data).expect("it can be synced");
}

#[test]
fn the_least_recently_used_is_closed_and_opens_again() {
    let dir = tempfile::tempdir().expect("a directory");
    let files = OpenFiles::at_most(2);
    let [a, b, c] = ["a", "b", "c"].map(|name| opened(&files, dir.path(), name));
    assert_eq!((files.count(), files.open_now()), (2, 2));
    assert_eq!(are_open(&[&a, &b, &c]), [false, true, true]);
    b.get().expect("the file exists");
    a.get().expect("the file exists");
    assert_eq!(are_open(&[&a, &b, &c]), [true, true, false]);
}

#[test]
fn unsynced_and_pinned_files_stay_open_and_do_not_count() {
    let dir = tempfile::tempdir().expect("a directory");
    let files = OpenFiles::at_most(1);
    let first = opened(&files, dir.path(), "a");
    first.wrote();
    let second = opened(&files, dir.path(), "b");
    let pin = second.pin().expect("the file exists");
    let third = opened(&files, dir.path(), "c");
    assert_eq!(are_open(&[&first, &second, &third]), [true; 3]);
    sync(&first);
    drop(pin);
    let fourth = opened(&files, dir.path(), "d");
    let all = [&first, &second, &third, &fourth];
    assert_eq!(are_open(&all), [false, false, false, true]);
    assert_eq!(files.count(), 1);
}

#[test]
fn writes_of_another_process_count_as_unsynced() {
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("a"), b"by a process that died").expect("written");
    let slot = opened(&OpenFiles::default(), dir.path(), "a");
    let syncs = |slot: &Arc<Slot>| {
        let mut synced = false;
        let sync = |_: &File| {
            synced = true;
            Ok(())
        };
        slot.sync(sync).expect("nothing fails");
        synced
    };
    assert!(syncs(&slot) && !syncs(&slot));
    slot.wrote();
    assert!(syncs(&slot) && !syncs(&slot));
}

#[test]
fn files_that_are_gone_make_room() {
    let dir = tempfile::tempdir().expect("a directory");
    let files = OpenFiles::at_most(2);
    let first = opened(&files, dir.path(), "a");
    for name in ["b", "c", "d", "e", "f", "g", "h"] {
        drop(opened(&files, dir.path(), name));
    }
    assert!(first.is_open());
    assert_eq!(files.open_now(), 1);
}

#[test]
fn beyond_the_limit_of_all_files_unsynced_ones_are_synced_and_closed() {
    let dir = tempfile::tempdir().expect("a directory");
    let files = OpenFiles::within(4);
    let slots: Vec<_> = (0..20)
        .map(|number| {
            let slot = opened(&files, dir.path(), &number.to_string());
            let pin = slot.pin().expect("the file exists");
            slot.wrote();
            drop(pin);
            slot
        })
        .collect();
    assert!(files.open_now() <= 4, "{} are open", files.open_now());
    for slot in &slots {
        assert!(slot.is_open() || !slot.is_busy());
        slot.get().expect("it opens again");
    }
    assert!(files.open_now() <= 4, "{} are open", files.open_now());
    files.tend().expect("no sync failed");
}

#[test]
fn unused_files_are_closed_after_a_while() {
    let dir = tempfile::tempdir().expect("a directory");
    let files = OpenFiles::within(100);
    let [synced, sealed, written, pinned] =
        ["a", "b", "c", "d"].map(|name| opened(&files, dir.path(), name));
    sealed.wrote();
    sealed.rest();
    written.wrote();
    let pin = pinned.pin().expect("the file exists");
    let all = [&synced, &sealed, &written, &pinned];
    let mut closed_at = [0; 4];
    for round in 1..=100 {
        files.tend().expect("no sync failed");
        for (slot, at) in all.iter().zip(&mut closed_at) {
            if *at == 0 && !slot.is_open() {
                *at = round;
            }
        }
    }
    // The first round detects that they were used.
    assert_eq!(closed_at, [11, 3, 61, 0]);
    drop(pin);
    assert_eq!(files.open_now(), 1);
}

fn is_marked(error: &io::Error) -> bool {
    matches!(error.get_ref(), Some(inner) if inner.is::<FailedSync>())
}

#[test]
fn after_a_failed_sync_the_file_stays_open_and_no_later_one_succeeds() {
    let dir = tempfile::tempdir().expect("a directory");
    let files = OpenFiles::within(10);
    // The system returns an error when a pipe is synced.
    let path = dir.path().join("pipe");
    let made = std::process::Command::new("mkfifo").arg(&path).status();
    assert!(made.expect("mkfifo is there").success());
    let slot = files.open(path, Kind::File).expect("it opens");
    slot.wrote();
    slot.rest();
    let mut rounds = (0..10).map(|_| files.tend());
    let error = rounds.find_map(Result::err).expect("the sync failed");
    assert!(error.to_string().contains("cannot sync"), "{error}");
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref());
    assert!(is_marked(inner.expect("it wraps an error")));
    assert!(slot.is_open() && slot.is_busy());
    assert!(is_marked(&slot.sync(|_| Ok(())).expect_err("it is lost")));
    files.tend().expect_err("the error is returned again");
}

#[test]
fn planned_reads_hold_a_part_of_the_files_only() {
    let dir = tempfile::tempdir().expect("a directory");
    let files = OpenFiles::within(8);
    let slots: Vec<_> = (0..20)
        .map(|number| opened(&files, dir.path(), &number.to_string()))
        .collect();
    let hold = |slot| files.hold(slot).expect("it is there");
    let mut held: Vec<_> = slots.iter().filter_map(hold).collect();
    assert_eq!(held.len(), 8 / HELD_FILES_PART);
    held.pop();
    assert!(hold(&slots[0]).is_some() && files.open_now() <= 8);
}

#[test]
fn dropped_files_are_forgotten_however_high_the_limit_is() {
    let (dir, files) = (tempfile::tempdir().unwrap(), OpenFiles::within(1 << 20));
    for _ in 0..1000 {
        files.open(dir.path().join("file"), Kind::File).unwrap();
    }
    assert!(lock(&files.shared.listed).len() < 200);
}
