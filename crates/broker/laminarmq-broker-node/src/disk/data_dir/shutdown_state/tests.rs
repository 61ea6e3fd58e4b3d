use super::*;
use crate::base::env::{Clock, Entropy};
use std::time::Duration;
use tokio::time::timeout;

struct Machine(Option<&'static str>);

impl Clock for Machine {
    fn now_ms(&self) -> i64 {
        0
    }

    fn boot_id(&self) -> Option<String> {
        self.0.map(str::to_owned)
    }
}

impl Entropy for Machine {
    fn next_u64(&self) -> u64 {
        0
    }
}

fn open(root: &Path, boot: Option<&'static str>, is_new: bool) -> ShutdownState {
    open_on(root, boot, None, is_new)
}

fn open_on(
    root: &Path,
    boot: Option<&'static str>,
    mount: Option<Mount>,
    is_new: bool,
) -> ShutdownState {
    let env = Env::new(Arc::new(Machine(boot)), Arc::new(Machine(None)));
    ShutdownState::open(root, &env, mount, is_new).unwrap()
}

#[test]
fn remount_without_clean_shutdown_is_unclean() {
    let dir = tempfile::tempdir().unwrap();
    let open = |id: Option<&str>, is_new| {
        let mount = id.map(|id| Mount::fake(id, None));
        open_on(dir.path(), Some("a"), mount, is_new)
    };
    assert!(!open(Some("1"), true).was_unclean());
    assert!(
        !open(Some("1"), false).was_unclean(),
        "the process was killed"
    );
    assert!(open(Some("2"), false).was_unclean());
    let again = open(Some("2"), false);
    assert!(again.was_unclean(), "nothing was settled");
    again.close().unwrap();
    assert!(
        !open(Some("3"), false).was_unclean(),
        "the shutdown was clean"
    );
    assert!(!open(None, false).was_unclean(), "the system does not tell");
    assert!(!open(Some("4"), false).was_unclean(), "nor did it before");
}

#[test]
fn host_crash_is_unclean_and_process_crash_is_not() {
    let dir = tempfile::tempdir().unwrap();
    let open = |boot, is_new| open(dir.path(), boot, is_new);
    assert!(!open(Some("a"), true).was_unclean());
    assert!(
        !open(Some("a"), false).was_unclean(),
        "the process was killed"
    );
    assert!(open(Some("b"), false).was_unclean());
    assert!(open(Some("b"), false).was_unclean(), "nothing was settled");
    let stopped = open(Some("a"), false);
    assert!(!stopped.was_unclean());
    stopped.close().unwrap();
    assert!(
        !open(Some("b"), false).was_unclean(),
        "the shutdown was clean"
    );
    assert!(open(Some("c"), false).was_unclean());
}

#[test]
fn without_boot_id_any_crash_is_unclean() {
    let dir = tempfile::tempdir().unwrap();
    assert!(!open(dir.path(), None, true).was_unclean());
    let again = open(dir.path(), None, false);
    assert!(again.was_unclean());
    again.close().unwrap();
    assert!(!open(dir.path(), None, false).was_unclean());
    assert!(open(dir.path(), None, false).was_unclean());
}

#[test]
fn directory_without_state_file_is_unclean() {
    let dir = tempfile::tempdir().unwrap();
    assert!(open(dir.path(), Some("a"), false).was_unclean());
}

#[tokio::test(start_paused = true)]
async fn state_is_clean_again_when_no_replica_is_in_doubt() {
    let dir = tempfile::tempdir().unwrap();
    drop(open(dir.path(), Some("a"), true));
    let state = open(dir.path(), Some("b"), false);
    let (first, second) = (state.doubt(), state.doubt());
    first.mark_recovered();
    let wait = Duration::from_secs(5);
    assert!(timeout(wait, state.mark_recovered()).await.is_err());
    // A shutdown does not resolve the doubt.
    state.close().unwrap();
    assert!(open(dir.path(), Some("b"), false).was_unclean());
    second.mark_recovered();
    state.mark_recovered().await.unwrap();
    assert!(!open(dir.path(), Some("b"), false).was_unclean());
}

#[tokio::test]
async fn marked_unclean_persists_until_recovered() {
    let dir = tempfile::tempdir().unwrap();
    let state = open(dir.path(), Some("a"), true);
    state.mark_unclean().unwrap();
    assert!(state.was_unclean());
    let state = open(dir.path(), Some("a"), false);
    assert!(state.was_unclean());
    state.mark_recovered().await.unwrap();
    assert!(!open(dir.path(), Some("a"), false).was_unclean());
}

#[tokio::test(start_paused = true)]
async fn doubt_persists_across_restart() {
    let dir = tempfile::tempdir().unwrap();
    let state = open(dir.path(), Some("b"), false);
    drop(state.doubt());
    let wait = Duration::from_secs(5);
    assert!(timeout(wait, state.mark_recovered()).await.is_err());
    state.close().unwrap();
    assert!(open(dir.path(), Some("b"), false).was_unclean());
}

#[test]
fn corrupt_file_counts_as_a_crash_and_a_newer_one_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let env = Env::new(Arc::new(Machine(None)), Arc::new(Machine(None)));
    let open = |content: &str| {
        std::fs::write(dir.path().join(FILE), content).unwrap();
        ShutdownState::open(dir.path(), &env, None, false)
    };
    assert!(open("{").unwrap().was_unclean());
    let error = open(r#"{"version": 9, "boot_id": null, "clean": true}"#).unwrap_err();
    assert!(error.to_string().contains("version 9"), "{error}");
}
