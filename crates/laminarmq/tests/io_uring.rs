//! Logs on files through io_uring. Containers often forbid it, so these tests run only with the feature `io_uring`.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "this is test code")]

#[path = "it/segmented_log/contract.rs"]
mod contract;

use futures_lite::future::block_on;
use laminarmq::common::cache::AllocLRUCache;
use laminarmq::common::serde_compat::bincode::BinCode;
use laminarmq::storage::impls::common::DiskBackedSegmentStorageProvider;
use laminarmq::storage::impls::file::{UringStorage, UringStorageProvider};
use laminarmq::test_util::{conformance, storages};
use laminarmq::{Append, Log, LogOptions, UringEnv, poll_ready};

#[test]
fn files_through_io_uring_conform() {
    conformance::run(|| {
        let dir = tempfile::tempdir().unwrap();
        move || UringEnv::new(dir.path()).unwrap()
    });
}

/// Each environment can read the files of the other.
#[test]
fn files_are_the_same_through_io_uring() {
    let dir = tempfile::tempdir().unwrap();
    let long = vec![3; 3 << 20];
    let env = UringEnv::new(dir.path()).unwrap();
    let mut log = poll_ready(Log::open_with(env, LogOptions::default())).unwrap();
    for value in [&b"short"[..], &long] {
        let value = &[value];
        poll_ready(log.append(Append {
            value,
            ..Append::default()
        }))
        .unwrap();
    }
    poll_ready(log.close()).unwrap();
    let mut log = Log::open(dir.path()).unwrap();
    assert_eq!(poll_ready(log.read(0)).unwrap().value, "short");
    let value: &[&[u8]] = &[b"from files"];
    poll_ready(log.append(Append {
        value,
        ..Append::default()
    }))
    .unwrap();
    poll_ready(log.close()).unwrap();
    let env = UringEnv::new(dir.path()).unwrap();
    let log = poll_ready(Log::open_with(env, LogOptions::default())).unwrap();
    assert!(log.recovery().is_clean());
    assert_eq!(poll_ready(log.read(1)).unwrap().value, long);
    assert_eq!(poll_ready(log.read(2)).unwrap().value, "from files");
}

#[test]
fn files_through_io_uring() {
    type Uring = DiskBackedSegmentStorageProvider<UringStorage, UringStorageProvider, u64>;
    type Lru = AllocLRUCache<usize, ()>;
    type Crc = crc32c::Crc32cHasher;
    let dirs: std::cell::RefCell<Vec<tempfile::TempDir>> = std::cell::RefCell::default();
    let fresh = || {
        let dir = tempfile::tempdir().unwrap();
        let provider = Uring::new(dir.path()).unwrap();
        dirs.borrow_mut().push(dir);
        provider
    };
    block_on(async {
        storages::run(fresh).await;
        contract::holds::<UringStorage, String, Crc, u64, BinCode, _, Lru>(
            fresh(),
            Some(1),
            |index| format!("record {index}"),
        )
        .await;
    });
}
