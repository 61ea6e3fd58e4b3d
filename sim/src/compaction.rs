//! Compacts the logs: each node by itself, at its own times, one segment after the other.
//!
//! The key of a record is a part of its value, so that clients are the same with and without compaction. Between the
//! time when a segment is written and the time when it is installed, anything can happen to the node.

use std::collections::BTreeMap;

use laminarmq::{ReadError, Rewrite, RewriteError, SegmentRewrite};
use laminarmq_kafka::batch::{BatchLimits, retain_records};
use laminarmq_replica::EntryKind;

use crate::checkers::Broken;
use crate::cluster::{Cluster, Event};
use crate::consumer::records_of;
use crate::disk::Disk;

/// Number of keys: few, so that most records are superseded.
const KEYS: u64 = 12;

/// The key of a record with this value, which begins with the number of its request.
pub(crate) fn key_of(value: &str) -> u64 {
    let number = value
        .split('.')
        .next()
        .and_then(|it| it.parse::<u64>().ok());
    number.unwrap_or_default() % KEYS
}

impl Cluster {
    pub(crate) fn plan_compaction(&mut self) {
        if let Some(every) = self.plan.compact_every_millis {
            let pause = self.compactions.between(every / 4, every * 2) * 1000;
            self.clock.in_micros(pause, Event::Compact);
        }
    }

    /// Continues the compaction of a node: writes a segment, or installs the one that was written.
    pub(crate) fn compact(&mut self) -> Result<(), Broken> {
        self.plan_compaction();
        let ids: Vec<_> = self.nodes.keys().copied().collect();
        let id = self.compactions.pick(&ids);
        let Some(up) = self.nodes.get_mut(&id).and_then(|node| node.up.as_mut()) else {
            return Ok(());
        };
        if let Some(compacted) = up.compacted.take() {
            let base = compacted.base_index();
            let is_used = match up.replica.install_compacted(compacted) {
                Ok(is_used) => is_used,
                Err(error) => return self.ended(id, &error.to_string()),
            };
            let counts = &mut self.counts;
            *if is_used {
                &mut counts.compacted
            } else {
                &mut counts.compacted_for_nothing
            } += 1;
            self.note(format_args!(
                "{id} installs the compacted segment {base}: {is_used}"
            ));
            return self.pump(id);
        }
        if let Some(ticket) = up.replica.sync_sealed()
            && let Err(error) = up.replica.on_sealed_synced(ticket.run())
        {
            return self.ended(id, &error.to_string());
        }
        let mut segments = up.replica.compactable();
        let newest = match newest(id, &segments) {
            Ok(newest) => newest,
            Err(error) => return self.ended(id, &error),
        };
        if segments.is_empty() {
            return Ok(());
        }
        // Not always in order, and sometimes the same one again.
        let number = self.compactions.below(segments.len() as u64);
        let segment = segments.swap_remove(usize::try_from(number).expect("an index"));
        let base = segment.info().base_index;
        let removes_newest = self.plan.removes_newest;
        let is_superseded = |offset: i64| {
            let offset = u64::try_from(offset).unwrap_or_default();
            let (key, first) = newest.keys[&offset];
            first > offset || (removes_newest && key == 0)
        };
        let written = segment.run(true, |record| {
            if record.kind != EntryKind::Data.as_u8() {
                return Rewrite::Keep;
            }
            let limits = BatchLimits::default();
            let retained =
                retain_records(record.value, &limits, None, |it| !is_superseded(it.offset));
            match retained.expect("a stored batch is valid") {
                None => Rewrite::Keep,
                Some(batch) => Rewrite::Replace(batch),
            }
        });
        let outcome = match written {
            Ok(compacted) => {
                up.compacted = Some(compacted);
                "written".to_owned()
            }
            Err(error) if error.is_out_of_room() => {
                self.counts.compactions_on_full_disk += 1;
                error.to_string()
            }
            Err(RewriteError::Outdated { .. }) => "outdated".to_owned(),
            Err(error) => return self.ended(id, &error.to_string()),
        };
        self.note(format_args!("{id} compacts segment {base}: {outcome}"));
        Ok(())
    }
}

/// The records of some segments.
struct Newest {
    /// By offset: the key, and the offset of the newest record with that key.
    keys: BTreeMap<u64, (u64, u64)>,
}

fn newest(node: u64, segments: &[SegmentRewrite<Disk>]) -> Result<Newest, String> {
    let text = |error: ReadError| error.to_string();
    let (mut keys, mut newest) = (BTreeMap::new(), BTreeMap::new());
    for segment in segments {
        let mut records = segment.records().map_err(text)?;
        while let Some(record) = records.next().map_err(text)? {
            if record.kind != EntryKind::Data.as_u8() {
                continue;
            }
            for read in records_of(node, record.value.to_vec().into(), record.key)? {
                let key = key_of(&read.value);
                keys.insert(read.offset, (key, 0));
                newest.insert(key, read.offset);
            }
        }
    }
    for (key, first) in keys.values_mut() {
        *first = newest[key];
    }
    Ok(Newest { keys })
}
