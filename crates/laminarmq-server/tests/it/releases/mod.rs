//! The data directories and the backups of each release open, and have all that the release has acknowledged.
//!
//! The fixtures are frozen. A change that makes a test here fail breaks the data of users: change the code, never the files.
//! No check depends on the date: leases, delays and open transactions may have ended, or not.

mod checks;
mod manifest;
mod migration;
mod requests;

use std::fs;
use std::path::Path;
use std::thread;

use laminarmq_testkit::cluster::TestCluster;
use laminarmq_testkit::commands::{laminarmq, ok};
use laminarmq_testkit::{BrokerBuilder, BrokerProcess, TestDir, is_long, unpack_release};

use checks::Cluster;
use manifest::Manifest;

/// The short form opens only the first one of each release.
const FIXTURES: [&str; 4] = [
    "node-killed",
    "node-stopped",
    "cluster-killed",
    "cluster-stopped",
];
const WAIT_SECONDS: u64 = 60;
/// Twice the default with which the fixtures were written.
const DEFAULT_RETENTION_MS: u64 = 14 * 86_400_000;
/// The level to which a start raises older data.
const MIGRATED_LEVEL: u64 = 26;

/// An unpacked fixture.
struct Fixture {
    dir: TestDir,
    flags: Vec<String>,
    manifest: Manifest,
}

impl Fixture {
    fn unpack(release: &str, name: &str) -> Self {
        let dir = TestDir::in_memory(&format!("{release}-{name}"));
        let flags = unpack_release(release, name, dir.path());
        let manifest = fs::read(dir.join("manifest.json")).expect("a manifest");
        let manifest = serde_json::from_slice(&manifest).expect("a valid manifest");
        Self {
            dir,
            flags,
            manifest,
        }
    }

    /// The flags of `serve`, without those that begin with `except`.
    fn flags(&self, except: &[&str]) -> Vec<&str> {
        let mut flags: Vec<_> = self.flags.iter().map(String::as_str).collect();
        flags.retain(|flag| !except.iter().any(|prefix| flag.starts_with(prefix)));
        flags.extend(["--http=127.0.0.1:0", "--offsets-retention=36500d"]);
        // The records are older than this, so only the config of its topic keeps a record.
        flags.push("--default-retention=14d");
        // Otherwise a node whose clock is later than that of the fixture may go on to the newest level.
        flags.push("--finalize-upgrade-delay=none");
        flags
    }

    fn start(&self) -> Vec<BrokerProcess> {
        if self.dir.join("node-2").exists() {
            return TestCluster::start_with(&self.dir, &self.flags(&[])).brokers;
        }
        let node = BrokerBuilder::new(&self.dir.join("node-1"));
        vec![node.args(&self.flags(&[])).start()]
    }

    /// Restores the backup to a new single node.
    fn recover(&self, point: u64) -> BrokerProcess {
        let mut recover = laminarmq(self.dir.path());
        let store = format!("file://{}", self.dir.join("backup").display());
        recover.args(["cluster", "recover", "--data-dir=new", "--yes"]);
        recover.args(["--from", &store, "--point", &point.to_string()]);
        if self.dir.join("backup.key").exists() {
            recover.arg("--backup-key-file=backup.key");
        }
        ok(&mut recover);
        let node = BrokerBuilder::new(&self.dir.join("new"));
        node.args(&self.flags(&["--cluster-"])).start()
    }
}

/// The only history of a store.
fn history(store: &Path) -> String {
    let entries = fs::read_dir(store).expect("a store");
    let mut paths = entries.map(|entry| entry.expect("an entry").path());
    let history = paths.find(|path| path.join("points").exists());
    let name = history.as_deref().and_then(Path::file_name);
    name.expect("a history").to_string_lossy().into_owned()
}

fn directories_open(release: &str, name: &str) {
    let fixture = Fixture::unpack(release, name);
    let nodes = fixture.start();
    let cluster = Cluster::new(fixture.dir.path(), &nodes, &fixture.manifest);
    cluster.has_everything();
    // The client of the test kit has no login.
    if !cluster.has_logins() {
        requests::offsets_have_their_metadata(&nodes, &fixture.manifest);
        requests::a_retry_is_not_stored_again(&nodes, &fixture.manifest);
    }
    cluster.accepts_a_record();
    let level = cluster.json("cluster info")["feature_level"].as_u64();
    assert_eq!(level, Some(fixture.manifest.level.max(MIGRATED_LEVEL)));
}

fn backup_restores(release: &str, name: &str) {
    let mut fixture = Fixture::unpack(release, name);
    let Some(point) = fixture.manifest.point else {
        return;
    };
    fixture.manifest.keep_only_backup();
    let history = history(&fixture.dir.join("backup"));
    let nodes = [fixture.recover(point)];
    let cluster = Cluster::new(fixture.dir.path(), &nodes, &fixture.manifest);
    cluster.has_everything();
    cluster.restores_topics(&history, point);
}

/// The fixtures run at the same time, because clusters mostly wait for their elections.
fn opens(release: &str) {
    thread::scope(|scope| {
        for name in &FIXTURES[..if is_long() { FIXTURES.len() } else { 1 }] {
            let thread = thread::Builder::new().name(format!("{release}/{name}"));
            let spawned = thread.spawn_scoped(scope, move || {
                backup_restores(release, name);
                directories_open(release, name);
            });
            spawned.expect("a thread");
        }
    });
}

#[test]
fn release_090c0b5() {
    opens("090c0b5");
}

#[test]
fn release_bab95ba() {
    opens("bab95ba");
}

#[test]
fn release_25664db() {
    opens("25664db");
}

#[test]
fn release_86932e4d() {
    opens("86932e4d");
}

#[test]
fn release_b6999339() {
    opens("b6999339");
}

#[test]
fn release_9b54aee8() {
    opens("9b54aee8");
}

#[test]
fn release_b3b4c3af() {
    opens("b3b4c3af");
}
