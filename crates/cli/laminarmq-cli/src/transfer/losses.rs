//! Finds what a copy or an export cannot keep, above all what its topic has lost since the last run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use laminarmq_admin::{Consent, Doubt};
use laminarmq_client::{Delivery, clock};
use laminarmq_kafka::batch::Record;
use laminarmq_text::failure::Failure;
use laminarmq_text::output;
use serde_json::{Value, json};

use super::parts::LossArgs;
use crate::topic_config::Cleanup;

/// The losses of one run. Each is an error, unless the user has accepted it.
#[derive(Debug)]
pub(crate) struct Losses {
    topic: String,
    /// `copied` or `exported`.
    verb: &'static str,
    args: LossArgs,
    gaps: BTreeMap<i32, Range<i64>>,
    /// Whether compaction has had the time to remove a tombstone that the earlier run did not read.
    may_miss_tombstones: bool,
    /// The partitions in which it has also removed records that were not read.
    missed_tombstones: BTreeSet<i32>,
    has_changed_headers: bool,
}

impl Losses {
    pub(crate) fn new(topic: &str, verb: &'static str, args: LossArgs) -> Self {
        Self {
            topic: topic.to_owned(),
            verb,
            args,
            gaps: BTreeMap::new(),
            may_miss_tombstones: false,
            missed_tombstones: BTreeSet::new(),
            has_changed_headers: false,
        }
    }

    /// `read_ms` is the time of the earlier run, if there was one.
    pub(crate) fn continue_after(&mut self, read_ms: Option<i64>, cleanup: Cleanup) {
        let is_late = |read_ms| clock::wall_ms().saturating_sub(read_ms) >= cleanup.tombstone_ms;
        self.may_miss_tombstones = cleanup.compacts && read_ms.is_some_and(is_late);
    }

    /// These offsets were deleted before they were read.
    pub(crate) fn gap(&mut self, partition: i32, offsets: Range<i64>) -> Result<(), Failure> {
        let what = format_args!(
            "offsets {} to {} of partition {partition} of `{}` were deleted before they were {}, \
             so any records that they had are missing",
            offsets.start,
            offsets.end - 1,
            self.topic,
            self.verb
        );
        output::resolve(Doubt::new(what, Consent::AcceptGaps), self.args.accept_gaps)?;
        self.gaps.insert(partition, offsets);
        Ok(())
    }

    /// Checks whether a tombstone may be missing in `delivery`.
    pub(crate) fn check(&mut self, delivery: &Delivery) -> Result<(), Failure> {
        let partition = delivery.partition;
        if !self.may_miss_tombstones
            || !delivery.has_holes()
            || self.missed_tombstones.contains(&partition)
        {
            return Ok(());
        }
        let what = format_args!(
            "partition {partition} of `{}` was compacted, and the last run is longer ago than \
             delete.retention.ms, so a tombstone may be missing, and a deleted key may keep the value that \
             was {} before",
            self.topic, self.verb
        );
        let doubt =
            Doubt::new(what, Consent::AcceptGaps).remedy("start again with a new destination");
        output::resolve(doubt, self.args.accept_gaps)?;
        self.missed_tombstones.insert(partition);
        Ok(())
    }

    /// Checks that the names of the headers are UTF-8, as the protocol requires.
    pub(crate) fn check_headers(&mut self, record: &Record) -> Result<(), Failure> {
        let mut names = record.headers.iter().map(|header| &header.key);
        if self.has_changed_headers || names.all(|name| str::from_utf8(name).is_ok()) {
            return Ok(());
        }
        let what = format_args!(
            "`{}` has header names that are not UTF-8, whose invalid bytes can only be {} as U+FFFD",
            self.topic, self.verb
        );
        let doubt = Doubt::new(what, Consent::ReplaceInvalidHeaders);
        output::resolve(doubt, self.args.replace_invalid_headers)?;
        self.has_changed_headers = true;
        Ok(())
    }

    /// Adds the accepted losses to the JSON output of a command.
    pub(crate) fn add_to(&self, object: &mut Value) {
        let gaps = self.gaps.iter().map(|(partition, offsets)| {
            json!({ "partition": partition, "first_offset": offsets.start, "last_offset": offsets.end - 1 })
        });
        object["gaps"] = gaps.collect();
        object["may_lack_tombstones"] = json!(self.missed_tombstones);
    }
}
