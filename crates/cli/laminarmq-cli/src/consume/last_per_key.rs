//! `consume --last-per-key`: the present value of each key.
//!
//! The topic is read once to find the records, and again to print them, so that no value is kept in memory.

use laminarmq_client::{Assignment, Client, Consumer};
use laminarmq_kafka::batch::Record;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless, Out, human};
use laminarmq_text::print::filter::Filter;
use laminarmq_text::print::key_index::{KeyIndex, Scan};

use super::decoding::Decoding;
use super::render::Renderer;
use crate::memory;

/// The range of a topic in which keys are looked up.
pub(super) struct LastPerKey<'a> {
    pub(super) client: &'a Client,
    pub(super) topic: &'a str,
    /// Each has an end.
    pub(super) assignments: &'a [Assignment],
    /// The range ends with the topic, so that newer records may replace those that are compacted meanwhile.
    pub(super) is_present: bool,
    pub(super) decoding: &'a Decoding,
}

impl LastPerKey<'_> {
    pub(super) async fn print(
        &self,
        filter: &Filter,
        renderer: &mut Renderer<'_>,
        out: &mut Out,
    ) -> Result<(), Failure> {
        let mut index = self.index(filter).await?;
        let ends = self.assignments.iter().map(|it| (it.partition, it.to));
        if !self.print_up_to(ends, &mut index, renderer, out).await? || index.remaining() == 0 {
            return Ok(());
        }
        if !self.is_present {
            let keys = human::plural(index.remaining() as u64, "key");
            let what = format_args!("the records of {keys} were compacted while they were read");
            return Err(Failure::failed(what).hint("run the command again"));
        }
        // Keys that remain after this have been deleted.
        let partitions: Vec<i32> = index.first_offsets().into_keys().collect();
        let bounds = self.client.bounds(self.topic, &partitions).await?;
        let ends = bounds.into_iter().map(|(it, (_, end))| (it, Some(end)));
        self.print_up_to(ends, &mut index, renderer, out).await?;
        Ok(())
    }

    async fn index<'f>(&self, filter: &'f Filter) -> Result<KeyIndex<'f>, Failure> {
        let bytes_max = memory::default_memory();
        let mut scan = Scan::new(filter);
        let add = |partition, record: &Record| {
            scan.add(partition, record);
            if scan.bytes <= bytes_max {
                Ok(())
            } else {
                Err(too_many_keys(self.topic, bytes_max))
            }
        };
        self.read(self.assignments, add).await?;
        if scan.keyless > 0 {
            let records = human::plural(scan.keyless, "record");
            output::warn(
                Harmless::Found,
                format_args!("skipped {records} without a key"),
            );
        }
        let mut index = scan.finish();
        if index.spans_partitions() {
            output::warn(
                Harmless::Found,
                "some keys are in several partitions; the latest timestamp counts",
            );
        }
        let mut removing = self.assignments.to_vec();
        removing.retain(|it| index.removing.contains(&it.partition));
        let remove = |partition, record: &Record| {
            index.remove_elsewhere(partition, record);
            Ok(())
        };
        self.read(&removing, remove).await?;
        Ok(index)
    }

    async fn read(
        &self,
        assignments: &[Assignment],
        mut visit: impl FnMut(i32, &Record) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut consumer = Consumer::open(self.client, self.topic, assignments);
        while let Some(delivery) = consumer.next().await {
            let delivery = delivery?;
            for record in self.decoding.records(&delivery) {
                visit(delivery.partition, &record?)?;
            }
        }
        Ok(())
    }

    /// Prints the records of the index before the end of each partition. Returns false when no more are needed.
    async fn print_up_to(
        &self,
        ends: impl Iterator<Item = (i32, Option<i64>)>,
        index: &mut KeyIndex<'_>,
        renderer: &mut Renderer<'_>,
        out: &mut Out,
    ) -> Result<bool, Failure> {
        let first = index.first_offsets();
        let assignments = ends.filter_map(|(partition, to)| {
            Some(Assignment {
                partition,
                from: *first.get(&partition)?,
                to,
            })
        });
        let assignments: Vec<_> = assignments.collect();
        let mut consumer = Consumer::open(self.client, self.topic, &assignments);
        while index.remaining() > 0
            && let Some(delivery) = consumer.next().await
        {
            let delivery = delivery?;
            let take = |record: &Record| index.take(delivery.partition, record);
            if !renderer.print(&delivery, take, out)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

fn too_many_keys(topic: &str, bytes_max: u64) -> Failure {
    Failure::failed(format_args!(
        "the keys of `{topic}` need more than {} of memory",
        human::bytes(bytes_max)
    ))
    .hint("read one partition at a time with -p, or select keys with --key or --grep")
}
