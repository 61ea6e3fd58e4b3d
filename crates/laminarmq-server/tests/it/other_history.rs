//! `topic copy` and `topic export` notice that their source was restored.

use std::fs;
use std::process::Command;
use std::time::Duration;

use laminarmq_broker::BrokerConfig;
use laminarmq_kafka::batch::BatchHeader;
use laminarmq_kafka::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use laminarmq_kafka::messages::{OffsetCommitRequest, OffsetFetchRequest};
use laminarmq_testkit::{Client, Deadline, eventually};
use serde_json::{Value, json};
use tempfile::TempDir;

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::{laminarmq, said};

const GROUP: &str = "laminarmq-copy-t";
const WITHOUT_CONFIGS: [&str; 2] = ["--without", "configs"];

/// The topic `t`, which is copied to another broker and exported.
struct Scene {
    source: Broker,
    target: Broker,
    file: String,
    dir: TempDir,
}

impl Scene {
    /// The source has three records that are in its backup, and three that are not.
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let standby = dir.path().join("standby");
        fs::create_dir(&standby).expect("created");
        let scene = Self {
            source: Broker::start(dir.path()),
            target: Broker::start(&standby),
            file: dir.path().join("t.json.gz").display().to_string(),
            dir,
        };
        scene.source.ok(&["topic", "create", "t", "-p", "1"]);
        scene.write("old", 3);
        let scene = scene.while_stopped("cp -a data backup");
        scene.write("lost", 3);
        scene
    }

    fn while_stopped(mut self, script: &str) -> Self {
        self.source.stop();
        let done = said(
            Command::new("sh")
                .args(["-c", script])
                .current_dir(&self.dir),
        );
        assert_eq!(done.code, Some(0), "{done:?}");
        self.source = Broker::start(self.dir.path());
        self
    }

    /// Keeps all ids, and repeats the leader epoch.
    fn restore(self) -> Self {
        self.while_stopped("rm -r data && cp -a backup data")
    }

    fn write(&self, key: &str, count: usize) {
        let record = json!({ "key": key, "value_base64": "/w==", "headers": [{ "key": "h", "value": null }] });
        let lines = format!("{record}\n").repeat(count);
        self.source
            .produce(&["t", "-q", "--input", "json"], lines.as_bytes());
    }

    /// Writes until compaction has removed the last of the first six records.
    fn compact(mut self, key: &str) -> Self {
        let configs = [
            "cleanup.policy=compact",
            "segment.ms=100",
            "min.cleanable.dirty.ratio=0",
        ];
        for config in configs {
            let alter = ["topic", "alter-config", "t", "-c", config, "--yes"];
            let done = said(&mut self.source.command(&alter));
            assert_eq!(done.code, Some(0), "{done:?}");
        }
        self.source.stop();
        // `serve` has no setting for the interval.
        let config = BrokerConfig {
            data_dir: self.dir.path().join("data"),
            listen: "127.0.0.1:0".parse().expect("an address"),
            http: None,
            retention_check: Duration::from_millis(10),
            ..BrokerConfig::default()
        };
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let compacting = runtime
            .block_on(laminarmq_broker::Broker::start(config))
            .expect("starts");
        let address = compacting.kafka_addr().to_string();
        let run = |line: &str| {
            said(
                laminarmq(self.dir.path())
                    .args(line.split(' '))
                    .args(["-b", &address]),
            )
            .stdout
        };
        eventually("compaction", Deadline::seconds(120), || {
            run(&format!("produce t --key {key} --value v"));
            let offsets = run("consume t -o start -e -f %o\n");
            let mut offsets = offsets
                .lines()
                .map(|line| line.parse::<u32>().expect("an offset"));
            offsets
                .find(|offset| *offset >= 5)
                .filter(|offset| *offset > 5)
        });
        runtime.block_on(compacting.shutdown()).expect("stops");
        self.source = Broker::start(self.dir.path());
        self
    }

    fn copy(&self) -> Vec<&str> {
        vec![
            "topic",
            "copy",
            "t",
            "t",
            "--to-brokers",
            &self.target.address,
        ]
    }

    fn export(&self) -> Vec<&str> {
        vec!["topic", "export", "t", &self.file]
    }

    #[track_caller]
    fn both_continue(&self) {
        for command in [self.copy(), self.export()] {
            let done = said(&mut self.source.command(&command));
            assert_eq!(done.code, Some(0), "{done:?}");
        }
    }

    /// The source is compacted now. The copy and the file have its earlier configs, with which records expire.
    #[track_caller]
    fn both_continue_without_configs(&self) {
        for command in [self.copy(), self.export()] {
            let error = self.source.fails(&command);
            assert!(error.contains("--without configs"), "{error}");
            let done = said(self.source.command(&command).args(WITHOUT_CONFIGS));
            assert_eq!(done.code, Some(0), "{done:?}");
        }
    }

    #[track_caller]
    fn notices(&self, command: &[&str]) -> String {
        let error = self.source.fails(command);
        assert!(
            error.contains("partition 0 of `t` has another history"),
            "{error}"
        );
        error
    }

    fn client_of_target(&self) -> Client {
        Client::connect(self.target.address.parse().expect("an address")).expect("connects")
    }

    /// Replaces the position of the copy by one without a landmark.
    fn store_position(&self, position: i64, change: impl FnOnce(&mut Value)) {
        let mut client = self.client_of_target();
        let request = OffsetFetchRequest {
            group_id: GROUP.into(),
            topics: None,
            ..Default::default()
        };
        let stored = client.call(5, &request).expect("a response");
        let text = stored.topics[0].partitions[0].metadata.as_deref();
        let mut saved: Value = serde_json::from_str(text.expect("metadata")).expect("JSON");
        saved.as_object_mut().expect("an object").remove("landmark");
        change(&mut saved);
        let partitions = vec![OffsetCommitRequestPartition {
            committed_offset: position,
            committed_metadata: Some(saved.to_string()),
            ..Default::default()
        }];
        let request = OffsetCommitRequest {
            group_id: GROUP.into(),
            topics: vec![OffsetCommitRequestTopic {
                name: "t".into(),
                partitions,
                ..Default::default()
            }],
            ..Default::default()
        };
        let response = client.call(5, &request).expect("a response");
        assert!(response.topics[0].partitions[0].error_code.is_none());
    }
}

#[test]
fn a_shorter_and_a_longer_history_are_rejected_and_the_hint_works() {
    let scene = Scene::new();
    scene.both_continue();
    let exported = fs::read(&scene.file).expect("exported");
    let scene = scene.restore();
    let reset = ["group", "delete", GROUP, "--topic", "t"];
    for count in [1, 2, 4] {
        scene.write("new", count);
        assert!(scene.notices(&scene.copy()).contains(&reset.join(" ")));
        assert!(scene.notices(&scene.export()).contains("another file"));
    }
    assert_eq!(fs::read(&scene.file).expect("still complete"), exported);
    scene.target.ok(&reset);
    crate::transfer::succeeds(
        scene
            .source
            .command(&[scene.copy(), vec!["--append"]].concat()),
    );
    assert_eq!(scene.target.all("t", "%k ").matches("new").count(), 7);
}

#[test]
fn a_position_of_an_earlier_version_continues_and_gets_a_landmark() {
    let scene = Scene::new();
    scene.source.ok(&scene.copy());
    scene.store_position(6, |_| {});
    assert!(scene.source.ok(&scene.copy()).starts_with("copied 0 "));
    let scene = scene.restore();
    scene.write("new", 5);
    scene.notices(&scene.copy());
}

#[test]
fn a_killed_copy_skips_only_the_records_that_it_has_written() {
    let scene = Scene::new();
    scene.source.ok(&scene.copy());
    let fetched = scene.client_of_target().fetch("t", 0, 0).expect("records");
    let batch = BatchHeader::parse(&fetched.records.into_bytes()).expect("a batch");
    let as_if_killed = |saved: &mut Value| {
        saved["producer"] = json!(batch.producer_id);
        saved["epoch"] = json!(batch.producer_epoch);
    };
    scene.store_position(0, as_if_killed);
    assert!(scene.source.ok(&scene.copy()).starts_with("copied 0 "));
    scene.store_position(0, as_if_killed);
    let scene = scene.restore();
    for count in [1, 5] {
        scene.write("new", count);
        scene.notices(&scene.copy());
    }
}

#[test]
fn a_restart_compaction_and_deleted_records_are_the_same_history() {
    let scene = Scene::new();
    scene.both_continue();
    let scene = scene.while_stopped("true");
    scene.both_continue();
    let scene = scene.compact("lost");
    scene.both_continue_without_configs();
    scene.source.ok(&["topic", "empty", "t", "--yes"]);
    scene.write("new", 1);
    scene.both_continue_without_configs();
}

#[test]
fn the_leader_epoch_reveals_a_history_that_was_compacted_since() {
    let scene = Scene::new();
    scene.source.ok(&scene.copy());
    let scene = scene.restore();
    scene.write("new", 1);
    let scene = scene.compact("new");
    scene.notices(&[scene.copy(), WITHOUT_CONFIGS.to_vec()].concat());
}
