//! `consume --order`, and `-o -10 -n 10` for the ten latest records of a topic: all partitions in
//! the order of time.

use std::cell::RefCell;
use std::ops::Range;

use laminarmq_client::{Assignment, Client};
use laminarmq_query::merge::{Limits, Merge, Order};
use laminarmq_query::{Filter, Position};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;

use super::ConsumeArgs;
use super::render::Renderer;
use crate::topic_log::TopicLog;

/// For the records that are read ahead.
const MEMORY_BYTES: usize = 128 << 20;
/// Limit of the printed size of the latest records, which are printed in reverse.
const KEPT_BYTES_MAX: usize = 512 << 20;

pub(super) fn parse_order(text: &str) -> Result<Order, &'static str> {
    match text.trim().to_ascii_lowercase().as_str() {
        "oldest" => Ok(Order::OldestFirst),
        "newest" => Ok(Order::NewestFirst),
        _ => Err("use oldest or newest"),
    }
}

/// The records to merge.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Plan {
    partitions: Vec<(i32, Range<i64>)>,
}

impl Plan {
    /// `None`: records are printed as they arrive. Each assignment comes with the end of its partition.
    pub(super) fn of(args: &ConsumeArgs, assignments: &[(Assignment, i64)]) -> Option<Self> {
        let partitions = assignments.iter().map(|(assignment, end)| {
            (
                assignment.partition,
                assignment.from..assignment.to.unwrap_or(*end),
            )
        });
        let plan = Self {
            partitions: partitions.collect(),
        };
        (args.order.is_some() || plan.has_the_latest(args)).then_some(plan)
    }

    fn has_the_latest(&self, args: &ConsumeArgs) -> bool {
        let (Some(count), Some(Position::BeforeEnd(_)), None) =
            (args.num, args.offset().open_position(), args.search_flag())
        else {
            return false;
        };
        let offsets = self
            .partitions
            .iter()
            .map(|(_, offsets)| offsets.end.abs_diff(offsets.start));
        // If there are fewer, the missing ones are new records that have not arrived yet.
        self.partitions.len() > 1 && (args.exit_at_end || offsets.sum::<u64>() >= count)
    }

    /// Returns the number of printed records.
    pub(super) async fn print(
        self,
        client: &Client,
        args: &ConsumeArgs,
        filter: &Filter,
        out: &mut Out,
    ) -> Result<u64, Failure> {
        let renderer = RefCell::new(Renderer::new(args, out.is_terminal()));
        let render = |partition, record| {
            let record = args.decoding.record(partition, record)?;
            Ok(filter
                .matches(&record)
                .then(|| renderer.borrow_mut().render(partition, &record)))
        };
        let log = TopicLog {
            client,
            topic: &args.topic,
            render,
        };
        let count_max = args.num.unwrap_or(u64::MAX);
        let limits = Limits {
            memory_bytes: MEMORY_BYTES,
            scan_bytes: usize::MAX,
            expected_offsets: usize::try_from(count_max).unwrap_or(usize::MAX),
        };
        let mut merge = Merge::new(
            args.order.unwrap_or(Order::NewestFirst),
            self.partitions,
            limits,
        );
        let mut latest = Latest::default();
        let mut count = 0;
        while count < count_max
            && let Some((_, text)) = merge.next(&log).await?
        {
            count += 1;
            match args.order {
                Some(_) => out.bytes(&text)?,
                None => latest.push(text)?,
            }
        }
        latest
            .texts
            .iter()
            .rev()
            .try_for_each(|text| out.bytes(text))?;
        out.flush().map(|()| count)
    }
}

#[derive(Default)]
struct Latest {
    texts: Vec<Vec<u8>>,
    bytes: usize,
}

impl Latest {
    fn push(&mut self, text: Vec<u8>) -> Result<(), Failure> {
        self.bytes += text.len();
        self.texts.push(text);
        if self.bytes > KEPT_BYTES_MAX {
            return Err(Failure::failed("these records are too many to sort")
                .hint("add --order newest, or read one partition at a time with -p"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, FromArgMatches as _};

    use super::*;

    fn plan(typed: &str) -> Option<Vec<(i32, Range<i64>)>> {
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
        Some(Plan::of(&args, &assignments)?.partitions)
    }

    #[test]
    fn there_is_a_choice_only_where_enough_is_there() {
        for typed in ["-o -10 -n 10", "-o -10 -n 20 -e", "--order oldest"] {
            assert_eq!(plan(typed), Some(vec![(0, 90..100), (1, 0..3)]));
        }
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
