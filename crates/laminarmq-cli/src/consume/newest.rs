//! `consume -o -10 -n 10`: the ten latest records of the topic, across all partitions.
//!
//! Records are compared by timestamp. Those of one partition keep their order, whatever their timestamps are.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use laminarmq_client::{Assignment, Consumer};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;

use super::ConsumeArgs;
use super::render::Renderer;
use crate::offset_position::OffsetPosition;

/// Limit of the printed size of the selected records.
const KEPT_BYTES_MAX: usize = 512 << 20;

/// The records to select from.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Plan {
    /// Number of records to print.
    count: usize,
    pub(super) assignments: Vec<Assignment>,
}

impl Plan {
    /// `None`: the records need no selection. `assignments` contains the end offset of each partition.
    pub(super) fn of(args: &ConsumeArgs, assignments: &[(Assignment, i64)]) -> Option<Self> {
        let count = args.num.filter(|_| args.search_flag().is_none())?;
        let positions = args.offset?.open_position()?;
        if !matches!(positions, OffsetPosition::BeforeEnd(_)) || assignments.len() < 2 {
            return None;
        }
        // No partition contributes more than `count` records.
        let most = i64::try_from(count).unwrap_or(i64::MAX);
        let assignments = assignments.iter().map(|(assignment, end)| Assignment {
            from: assignment.from.max(end.saturating_sub(most)),
            to: Some(*end),
            ..*assignment
        });
        let assignments: Vec<_> = assignments.collect();
        let there: i64 = assignments
            .iter()
            .map(|a| a.to.unwrap_or(a.from) - a.from)
            .sum();
        // If there are fewer, the missing ones are new records that have not arrived yet.
        let enough = args.exit_at_end || there >= most;
        enough.then_some(Self {
            count: usize::try_from(count).unwrap_or(usize::MAX),
            assignments,
        })
    }

    /// Reads all candidates, and prints the latest ones in order.
    pub(super) async fn print(
        &self,
        consumer: &mut Consumer,
        renderer: &mut Renderer<'_>,
        out: &mut Out,
    ) -> Result<(), Failure> {
        // Ordered by time, partition and offset, with the oldest on top.
        let mut kept = BinaryHeap::new();
        let mut kept_bytes = 0;
        let mut times: BTreeMap<i32, i64> = BTreeMap::new();
        while let Some(delivery) = consumer.next().await {
            let delivery = delivery?;
            let partition = delivery.partition;
            let time = times.entry(partition).or_insert(i64::MIN);
            for record in renderer.decoding.records(&delivery) {
                let record = record?;
                *time = record.timestamp.max(*time);
                let position = (*time, partition, record.offset);
                let is_newer = |oldest: &Reverse<(_, Vec<u8>)>| position > oldest.0.0;
                if kept.len() >= self.count && !kept.peek().is_some_and(is_newer) {
                    continue;
                }
                let text = renderer.render(partition, &record);
                kept_bytes += text.len();
                kept.push(Reverse((position, text)));
                if kept.len() > self.count
                    && let Some(Reverse((_, text))) = kept.pop()
                {
                    kept_bytes -= text.len();
                }
                if kept_bytes > KEPT_BYTES_MAX {
                    let what = format_args!("{} records are too many to sort", self.count);
                    return Err(Failure::failed(what).hint("read one partition at a time with -p"));
                }
            }
        }
        // In reversed order, the oldest is last.
        for Reverse((_, text)) in kept.into_sorted_vec().iter().rev() {
            out.bytes(text)?;
        }
        out.flush()
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, FromArgMatches as _};

    use super::*;

    fn plan(typed: &str) -> Option<Vec<(i64, Option<i64>)>> {
        let command = ConsumeArgs::augment_args(clap::Command::new("consume"));
        let words = ["consume", "t"].into_iter().chain(typed.split_whitespace());
        let matches = command.try_get_matches_from(words).expect("good flags");
        let args = ConsumeArgs::from_arg_matches(&matches).expect("good flags");
        let assignments = [(0, 90, 100), (1, 0, 3)].map(|(partition, from, end)| {
            let to = args.exit_at_end.then_some(end);
            (
                Assignment {
                    partition,
                    from,
                    to,
                },
                end,
            )
        });
        let plan = Plan::of(&args, &assignments)?;
        Some(plan.assignments.iter().map(|a| (a.from, a.to)).collect())
    }

    #[test]
    fn there_is_a_choice_only_where_enough_is_there() {
        let ranges =
            |ranges: [(i64, i64); 2]| Some(ranges.map(|(from, to)| (from, Some(to))).to_vec());
        assert_eq!(plan("-o -10 -n 10"), ranges([(90, 100), (0, 3)]));
        assert_eq!(plan("-o -10 -n 2"), ranges([(98, 100), (1, 3)]));
        assert_eq!(plan("-o -10 -n 20 -e"), ranges([(90, 100), (0, 3)]));
        for typed in [
            "-o -10 -n 20",
            "-o -10",
            "-n 5",
            "-o start -n 5",
            "-o -5:end -n 2",
            "-o -10 -n 2 --grep x",
        ] {
            assert_eq!(plan(typed), None, "{typed}");
        }
    }
}
