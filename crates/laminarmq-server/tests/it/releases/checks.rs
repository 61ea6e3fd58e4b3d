//! Compares what a running cluster serves with a manifest, through the command line.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use laminarmq_testkit::commands::{laminarmq, ok, said, words};
use laminarmq_testkit::{BrokerProcess, Deadline, eventually};
use serde_json::{Value, json};

use super::manifest::{JobState, Manifest, Record, RecordState};
use super::{DEFAULT_RETENTION_MS, WAIT_SECONDS};

pub(super) struct Cluster<'a> {
    /// The directory of the fixture.
    dir: &'a Path,
    nodes: &'a [BrokerProcess],
    manifest: &'a Manifest,
}

/// The elements of a JSON array.
fn list(value: &Value) -> &[Value] {
    value.as_array().expect("an array")
}

/// The given fields of each object.
fn columns(objects: &[Value], fields: &[&str]) -> Vec<Value> {
    let row = |object: &Value| fields.iter().map(|field| object[field].clone()).collect();
    objects.iter().map(row).collect()
}

#[track_caller]
fn assert_same_rows(mut found: Vec<Value>, mut expected: Vec<Value>, what: &str) {
    found.sort_by_key(Value::to_string);
    expected.sort_by_key(Value::to_string);
    assert_eq!(found, expected, "{what}");
}

const RECORD_FIELDS: [&str; 6] = [
    "partition",
    "offset",
    "timestamp",
    "key",
    "value",
    "headers",
];

/// The [`RECORD_FIELDS`] of a record, as `consume` prints them.
fn record_row(record: &Record) -> Value {
    let header = |(key, value): &(String, String)| json!({"key": key, "value": value});
    let headers: Vec<_> = record.headers.iter().map(header).collect();
    json!([
        record.partition,
        record.offset,
        record.timestamp,
        record.key,
        record.value,
        headers
    ])
}

impl<'a> Cluster<'a> {
    pub(super) fn new(dir: &'a Path, nodes: &'a [BrokerProcess], manifest: &'a Manifest) -> Self {
        Self {
            dir,
            nodes,
            manifest,
        }
    }

    pub(super) fn has_logins(&self) -> bool {
        self.dir.join("password").exists()
    }

    /// A command line of words without spaces, as the super user.
    pub(super) fn command(&self, line: &str) -> Command {
        let mut command = laminarmq(self.dir);
        command.args(words(line));
        command.env("LAMINARMQ_BROKERS", self.nodes[0].addr().to_string());
        if self.has_logins() {
            command.env("LAMINARMQ_CLIENT_SECURITY", "sasl_plaintext");
            command.env("LAMINARMQ_SASL_MECHANISM", "PLAIN");
            command.env("LAMINARMQ_USER", "admin");
            command.env("LAMINARMQ_PASSWORD_FILE", "password");
        }
        command
    }

    /// The JSON documents that a command prints.
    fn documents(&self, line: &str) -> Vec<Value> {
        let text = ok(self.command(line).arg("--json"));
        let documents = serde_json::Deserializer::from_str(&text).into_iter();
        documents.map(|document| document.expect("JSON")).collect()
    }

    pub(super) fn json(&self, line: &str) -> Value {
        self.documents(line).remove(0)
    }

    pub(super) fn has_everything(&self) {
        // This command fails while a partition has no leader.
        eventually("all leaders", Deadline::seconds(WAIT_SECONDS), || {
            (said(&mut self.command("topic list")).code == Some(0)).then_some(())
        });
        self.has_topics();
        for topic in self.manifest.topics.keys() {
            self.has_records(topic, topic);
        }
        self.has_configs();
        self.has_offsets();
        self.has_users();
        self.has_schemas();
        self.has_jobs("mails");
        self.has_schedules();
        self.follows_defaults();
    }

    fn has_topics(&self) {
        let listed = self.json("topic list");
        let mut expected = Vec::new();
        for (name, topic) in &self.manifest.topics {
            expected.push(json!([name, topic.partitions]));
        }
        if !self.manifest.jobs.is_empty() {
            expected.extend([json!(["mails", 1]), json!(["dlq.mails", 1])]);
        }
        if !self.manifest.schedules.is_empty() {
            expected.extend([json!(["reports", 1]), json!(["dlq.reports", 1])]);
        }
        let found = columns(list(&listed), &["topic", "partitions"]);
        assert_same_rows(found, expected, "topics");
    }

    /// The topic `name` has exactly the records that were written to `original`.
    fn has_records(&self, name: &str, original: &str) {
        let written = |states: &[RecordState]| -> Vec<Value> {
            let records = self.manifest.records.iter();
            let wanted =
                |record: &&Record| record.topic == original && states.contains(&record.state);
            records.filter(wanted).map(record_row).collect()
        };
        let read = |isolation: &str| {
            let line = format!("consume {name} -o start -e --isolation-level {isolation}");
            columns(&self.documents(&line), &RECORD_FIELDS)
        };
        let mut found = read("read_committed");
        if self.manifest.is_restored {
            // A backup may have records from before a compaction.
            let superseded = written(&[RecordState::Superseded]);
            found.retain(|row| !superseded.contains(row));
        }
        assert_same_rows(found, written(&[RecordState::Committed]), name);

        // A restore may leave out the records of transactions that were not committed.
        let hidden = written(&[RecordState::Aborted, RecordState::Open]);
        if !hidden.is_empty() && !self.manifest.is_restored {
            let all = [written(&[RecordState::Committed]), hidden].concat();
            assert_same_rows(read("read_uncommitted"), all, name);
        }
    }

    fn has_configs(&self) {
        let names: Vec<_> = self.manifest.topics.keys().map(String::as_str).collect();
        let described = self.documents(&format!("topic describe {}", names.join(" ")));
        for (name, topic) in &self.manifest.topics {
            let found = described.iter().find(|found| found["topic"] == *name);
            let settings = list(&found.expect("each topic is described")["settings"]);
            let settings = columns(settings, &["name", "value", "source"]);
            for (key, value) in &topic.configs {
                let expected = json!([key, value, "topic"]);
                assert!(settings.contains(&expected), "{name} lacks {expected}");
            }
        }
        for config in &self.manifest.configs {
            let entity = format!(
                "--entity-type {}s --entity-name {}",
                config.kind, config.name
            );
            let found = ok(&mut self.command(&format!("kafka-configs --describe {entity}")));
            let expected = format!(" {}={} ", config.key, config.value);
            assert!(found.contains(&expected), "{entity}: {found}");
        }
    }

    fn has_offsets(&self) {
        let offsets = &self.manifest.offsets;
        let groups: BTreeSet<_> = offsets.iter().map(|offset| &offset.group).collect();
        for group in groups {
            let described = self.json(&format!("group describe {group}"));
            let fields = ["topic", "partition", "committed_offset"];
            let mut found = columns(list(&described["partitions"]), &fields);
            found.retain(|row| !row[2].is_null());
            let expected = offsets
                .iter()
                .filter(|offset| offset.group == *group)
                .map(|offset| json!([offset.topic, offset.partition, offset.offset]));
            assert_same_rows(found, expected.collect(), group);
        }
    }

    fn has_users(&self) {
        if self.manifest.users.is_empty() {
            return;
        }
        let mut found = columns(list(&self.json("user list")), &["user"]);
        found.retain(|row| row[0] != "admin");
        let expected = self.manifest.users.keys().map(|user| json!([user]));
        assert_same_rows(found, expected.collect(), "users");

        let found = columns(
            list(&self.json("quota list")),
            &["principal", "producer_byte_rate"],
        );
        let quotas = self.manifest.quotas.iter();
        let expected = quotas.map(|quota| json!([quota.principal, quota.producer_byte_rate]));
        assert_same_rows(found, expected.collect(), "quotas");

        if self.has_logins() {
            self.has_acls_and_passwords();
        }
    }

    fn has_acls_and_passwords(&self) {
        let fields = ["principal", "name", "operation", "permission"];
        let found = columns(list(&self.json("acl list")), &fields);
        let acls = self.manifest.acls.iter();
        let expected = acls.map(|acl| {
            json!([
                acl.principal,
                acl.topic,
                acl.operation.to_lowercase(),
                acl.permission.to_lowercase()
            ])
        });
        assert_same_rows(found, expected.collect(), "ACLs");

        for (user, password) in &self.manifest.users {
            let mut consume = self.command("consume orders -o start -n 1");
            consume.env_remove("LAMINARMQ_PASSWORD_FILE");
            consume.env("LAMINARMQ_SASL_MECHANISM", "SCRAM-SHA-256");
            ok(consume
                .env("LAMINARMQ_USER", user)
                .env("LAMINARMQ_PASSWORD", password));
        }
    }

    fn has_schemas(&self) {
        let login = if self.has_logins() {
            " --registry-user admin --registry-password-file password"
        } else {
            ""
        };
        for schema in &self.manifest.schemas {
            let line = format!(
                "schema get {} --version {}{login}",
                schema.subject, schema.version
            );
            let found = self.json(&line);
            assert_eq!(found["id"], schema.id, "{line}");
            // The registry may change the spaces of JSON.
            let without_spaces = |text: &str| text.split_whitespace().collect::<String>();
            let text = found["schema"].as_str().map(without_spaces);
            assert_eq!(text, Some(without_spaces(&schema.text)), "{line}");
        }
    }

    /// The queue `name` has exactly the unfinished jobs and the dead letters of the manifest.
    fn has_jobs(&self, name: &str) {
        if self.manifest.jobs.is_empty() {
            return;
        }
        let found = self.documents(&format!("queue peek {name}"));
        let mut unfinished = Vec::new();
        let mut dead = Vec::new();
        for job in &self.manifest.jobs {
            match job.state {
                JobState::Finished | JobState::Cancelled | JobState::Replaced => {}
                JobState::Dead => dead.push(json!([job.value])),
                state => {
                    let deliveries = u8::from(state == JobState::Leased);
                    unfinished.push(json!([job.offset, job.value, deliveries]));
                }
            }
        }
        let fields = ["offset", "value", "deliveries"];
        assert_same_rows(columns(&found, &fields), unfinished, name);
        let letters = self.documents(&format!("queue peek dlq.{name}"));
        assert_same_rows(columns(&letters, &["value"]), dead, "dead letters");

        for job in &self.manifest.jobs {
            if let (Some(id), JobState::Waiting | JobState::Delayed) = (&job.id, job.state) {
                let found = self.json(&format!("queue job {name} --id {id}"));
                assert_eq!(found["offset"], job.offset, "the job with the id {id}");
            }
        }
        self.has_endings(name);
    }

    fn has_endings(&self, queue: &str) {
        let jobs = self.manifest.jobs.iter();
        for job in jobs.filter(|job| job.outcome.is_some()) {
            let found = self.json(&format!("queue job {queue} 0-{}", job.offset));
            assert_eq!(found["outcome"], json!(job.outcome), "{found}");
            if let Some(detail) = &job.detail {
                let place = found["letter"].as_str().expect("a dead letter");
                let letter = self.json(&format!("queue job dlq.{queue} {place}"));
                assert_eq!(letter["detail"], *detail);
            }
        }
    }

    /// A schedule that had lost its position would not know its last job.
    fn has_schedules(&self) {
        if self.manifest.schedules.is_empty() {
            return;
        }
        let mut expected = Vec::new();
        let mut jobs = Vec::new();
        for schedule in &self.manifest.schedules {
            expected.push(json!([
                schedule.name,
                schedule.cron,
                schedule.tz,
                schedule.every_ms,
                schedule.value,
                schedule.is_paused || self.manifest.is_restored,
                format!("0-{}", schedule.offset),
            ]));
            jobs.push(json!([schedule.offset, schedule.value]));
        }
        let mut listed = list(&self.json("queue schedule list reports")).to_vec();
        for schedule in &mut listed {
            schedule["job"] = schedule["last_run"]["job"].clone();
        }
        let fields = [
            "schedule", "cron", "tz", "every_ms", "value", "paused", "job",
        ];
        assert_same_rows(columns(&listed, &fields), expected, "schedules");
        let found = self.documents("queue peek reports");
        assert_same_rows(columns(&found, &["offset", "value"]), jobs, "reports");
    }

    /// The export names no inherited number of replicas. The nodes have a longer default retention than those of the release had, and
    /// the export declares it, because it exceeds seven days.
    fn follows_defaults(&self) {
        for name in &self.manifest.following_topics {
            if !self.manifest.schemas.is_empty() {
                let stopped = said(&mut self.command("cluster export"));
                assert_eq!(stopped.code, Some(1), "{stopped:?}");
                assert!(stopped.stderr.contains("--schemas"), "{stopped:?}");
            }
            let export = ok(&mut self.command("cluster export --allow-partial"));
            let table = format!("[topics.{name}]\npartitions = 1\nretention = \"14d\"\n\n");
            assert!(export.contains(&table), "{export}");
            let described = self.json(&format!("topic describe {name}"));
            let settings = columns(list(&described["settings"]), &["name", "value"]);
            let expected = json!(["retention.ms", DEFAULT_RETENTION_MS.to_string()]);
            assert!(settings.contains(&expected), "{described}");
        }
    }

    pub(super) fn accepts_a_record(&self) {
        ok(&mut self.command("produce orders -p 0 --value new"));
        let last = self.documents("consume orders -p 0 -o -1 -e");
        let expected = json!([self.manifest.last_order() + 1, "new"]);
        assert_eq!(columns(&last, &["offset", "value"]), [expected]);
    }

    /// Restores a plain topic, one with transactions, and the queue, under new names.
    pub(super) fn restores_topics(&self, history: &str, point: u64) {
        for topic in ["orders", "payments", "mails"] {
            let line = format!(
                "topic restore {topic} --as {topic}-restored --history {history} --point {point}"
            );
            ok(&mut self.command(&line));
        }
        self.has_records("orders-restored", "orders");
        self.has_records("payments-restored", "payments");
        self.has_jobs("mails-restored");
    }
}
