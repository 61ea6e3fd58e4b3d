//! The `manifest.json` of a fixture: what `tests/upgrades/freeze.py` has sent, and the release has acknowledged.

use std::collections::BTreeMap;

use serde::Deserialize;

#[derive(Deserialize)]
pub(super) struct Manifest {
    /// The feature level that the release has finalized.
    pub level: u64,
    pub topics: BTreeMap<String, Topic>,
    pub records: Vec<Record>,
    pub offsets: Vec<CommittedOffset>,
    pub configs: Vec<Config>,
    /// Passwords by the name of the user.
    pub users: BTreeMap<String, String>,
    pub acls: Vec<Acl>,
    pub quotas: Vec<Quota>,
    pub schemas: Vec<Schema>,
    /// The jobs of the queue `mails`.
    pub jobs: Vec<Job>,
    /// Those of the queue `reports`.
    #[serde(default)]
    pub schedules: Vec<Schedule>,
    /// The topics whose retention and replication factor are defaults.
    #[serde(default)]
    pub following_topics: Vec<String>,
    /// Number of the restore point that has all of this, if the release has backups.
    pub point: Option<u64>,
    /// Whether this describes what a restore yields.
    #[serde(skip)]
    pub is_restored: bool,
}

impl Manifest {
    /// Removes what was written after the restore point.
    pub(super) fn keep_only_backup(&mut self) {
        self.topics.retain(|_, topic| topic.is_in_backup);
        self.is_restored = true;
    }

    /// The offset of the last record in partition 0 of `orders`. Its batch has no other record.
    pub(super) fn last_order(&self) -> i64 {
        let records = self.records.iter();
        let orders = records.filter(|record| record.topic == "orders" && record.partition == 0);
        orders.map(|record| record.offset).max().expect("a record")
    }
}

#[derive(Deserialize)]
pub(super) struct Topic {
    pub partitions: usize,
    pub configs: BTreeMap<String, String>,
    pub is_in_backup: bool,
}

#[derive(Deserialize)]
pub(super) struct Record {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    pub timestamp: i64,
    pub key: Option<String>,
    pub value: Option<String>,
    pub headers: Vec<(String, String)>,
    pub state: RecordState,
}

#[derive(Deserialize, Clone, Copy, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(super) enum RecordState {
    Committed,
    Aborted,
    /// Its transaction had not ended.
    Open,
    /// Compaction has removed it.
    Superseded,
}

#[derive(Deserialize)]
pub(super) struct CommittedOffset {
    pub group: String,
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    #[serde(default)]
    pub metadata: String,
}

/// A config that was changed after the creation of its topic, group or broker.
#[derive(Deserialize)]
pub(super) struct Config {
    pub kind: String,
    pub name: String,
    pub key: String,
    pub value: String,
}

#[derive(Deserialize)]
pub(super) struct Acl {
    pub principal: String,
    pub topic: String,
    pub operation: String,
    pub permission: String,
}

#[derive(Deserialize)]
pub(super) struct Quota {
    pub principal: String,
    pub producer_byte_rate: u64,
}

#[derive(Deserialize)]
pub(super) struct Schema {
    pub subject: String,
    pub version: u32,
    pub id: u32,
    #[serde(rename = "schema")]
    pub text: String,
}

#[derive(Deserialize)]
pub(super) struct Job {
    pub offset: i64,
    pub value: String,
    pub state: JobState,
    pub id: Option<String>,
    /// How it has ended, if the release stores that.
    pub outcome: Option<String>,
    /// The account of the failure that has made it a dead letter.
    pub detail: Option<String>,
}

#[derive(Deserialize, Clone, Copy, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(super) enum JobState {
    Waiting,
    Delayed,
    Leased,
    Finished,
    Dead,
    Cancelled,
    Replaced,
}

/// Its only job is unfinished, so it makes no further one.
#[derive(Deserialize)]
pub(super) struct Schedule {
    pub name: String,
    pub cron: Option<String>,
    pub tz: Option<String>,
    pub every_ms: Option<u64>,
    pub value: String,
    pub is_paused: bool,
    /// The offset of that job.
    pub offset: i64,
}
