//! Counts the forms in which points have their logs, by the fields of `docs/formats/backup.md`. No check depends on it.

use std::collections::{BTreeMap, BTreeSet};

use laminarmq_backup::{HistoryId, Point};
use laminarmq_replica::GroupId;
use serde_json::{Value, json};

use crate::report::Counts;

#[derive(Default)]
pub(super) struct Coverage {
    /// As of the previous point.
    heads: BTreeMap<(HistoryId, GroupId), Value>,
}

impl Coverage {
    /// The catalog of the point was read from `paths`.
    pub(super) fn count(
        &mut self,
        history: HistoryId,
        point: &Point,
        paths: &BTreeSet<String>,
        counts: &mut Counts,
    ) {
        let read_in = |folder: &str| paths.iter().filter(|it| it.contains(folder)).count();
        counts.chained_points += u64::from(read_in("/points/") > 1);
        counts.paged_points += u64::from(read_in("/data/") > 0);
        counts.points_after_deletions += u64::from(!point.summary.deleted_topics.is_empty());
        for (group, log) in &point.catalog.logs {
            let pages = || log.tier.iter().flat_map(|tier| &tier.pages);
            counts.higher_pages += u64::from(pages().any(|page| page.level > 1));
            counts.clipped_pages += u64::from(pages().any(|page| page.written_end.is_some()));
            let log = json!(log);
            let (head, runs) = (&log["head"], log["runs"].as_array().expect("a list"));
            for run in runs
                .iter()
                .filter(|it| it["id"]["point"] == point.summary.number)
            {
                counts.runs += 1;
                counts.split_entries += u64::from(run["span"]["first"] == run["span"]["end"]);
            }
            counts.packed_logs += u64::from(!head["tail"].is_null());
            let Some(before) = self.heads.insert((history, *group), head.clone()) else {
                continue;
            };
            if head["base"] != before["base"] {
                counts.new_bases += 1;
            } else if head["tail"].is_null() && !before["tail"].is_null() {
                counts.rewritten_tails += 1;
            }
            let is_behind = point.catalog.incomplete.contains(group);
            counts.divided_uploads += u64::from(is_behind && head["end"] != before["end"]);
        }
    }
}
