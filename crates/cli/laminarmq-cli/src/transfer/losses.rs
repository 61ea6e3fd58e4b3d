//! Reports what a copy or an export cannot keep, above all what its topic has lost since the last run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use laminarmq_client::{Delivery, clock};
use laminarmq_kafka::batch::Record;
use laminarmq_text::output;
use serde_json::{Value, json};

use crate::topic_config::Cleanup;

/// The losses of one run.
#[derive(Debug)]
pub(crate) struct Losses {
    topic: String,
    /// `copied` or `exported`.
    verb: &'static str,
    gaps: BTreeMap<i32, Range<i64>>,
    /// Whether compaction has had the time to remove a tombstone that the earlier run did not read.
    may_miss_tombstones: bool,
    /// The partitions in which it has also removed records that were not read.
    missed_tombstones: BTreeSet<i32>,
    has_changed_headers: bool,
}

impl Losses {
    /// `read_ms` is the time of the earlier run, if there was one.
    pub(crate) fn new(
        topic: &str,
        verb: &'static str,
        cleanup: Cleanup,
        read_ms: Option<i64>,
    ) -> Self {
        let is_late = |read_ms| clock::wall_ms().saturating_sub(read_ms) >= cleanup.tombstone_ms;
        Self {
            topic: topic.to_owned(),
            verb,
            gaps: BTreeMap::new(),
            may_miss_tombstones: cleanup.compacts && read_ms.is_some_and(is_late),
            missed_tombstones: BTreeSet::new(),
            has_changed_headers: false,
        }
    }

    /// Warns that these offsets were deleted before they were read.
    pub(crate) fn gap(&mut self, partition: i32, offsets: Range<i64>) {
        output::warn(format_args!(
            "offsets {} to {} of partition {partition} of `{}` were deleted before they were {}: \
             any records that they had are missing",
            offsets.start,
            offsets.end - 1,
            self.topic,
            self.verb
        ));
        self.gaps.insert(partition, offsets);
    }

    /// Warns if a tombstone may be missing in `delivery`.
    pub(crate) fn check(&mut self, delivery: &Delivery) {
        let partition = delivery.partition;
        if self.may_miss_tombstones
            && delivery.has_holes()
            && self.missed_tombstones.insert(partition)
        {
            output::warn(format_args!(
                "partition {partition} of `{}` was compacted, and the last run is longer ago than \
                 delete.retention.ms: a tombstone may be missing, so that a deleted key keeps the value that \
                 was {} before; start again with a new destination to be sure",
                self.topic, self.verb
            ));
        }
    }

    /// Warns of the first record with a header name that is not UTF-8, as the protocol requires.
    pub(crate) fn check_headers(&mut self, record: &Record) {
        let mut names = record.headers.iter().map(|header| &header.key);
        if !self.has_changed_headers && names.any(|name| std::str::from_utf8(name).is_err()) {
            self.has_changed_headers = true;
            output::warn(format_args!(
                "`{}` has header names that are not UTF-8: their invalid bytes are {} as U+FFFD",
                self.topic, self.verb
            ));
        }
    }

    /// Adds the losses to the JSON output of a command.
    pub(crate) fn add_to(&self, object: &mut Value) {
        let gaps = self.gaps.iter().map(|(partition, offsets)| {
            json!({ "partition": partition, "first_offset": offsets.start, "last_offset": offsets.end - 1 })
        });
        object["gaps"] = gaps.collect();
        object["may_lack_tombstones"] = json!(self.missed_tombstones);
    }
}
