//! Takes one sample of the node, its topics, queues and groups. It reads only what the shards have published.

use super::in_sync::is_in_sync;
use super::series::{Reading, Row};
use crate::{NodeContext, RequestContext, metadata};
use laminarmq_broker_node::cluster::control::usage::Resolution;
use laminarmq_broker_node::limits::api::HISTORY_NAME_BYTES_MAX;
use laminarmq_broker_node::metrics::resident_bytes;
use laminarmq_coordinator::groups::GroupLag;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::{Image, TopicImage};
use laminarmq_replica::GroupId;
use laminarmq_shard::PartitionStatus;
use laminarmq_types::limits::RECOVERED_OFFSETS;
use std::collections::BTreeMap;
use std::time::Duration;

/// Turns growth into rates, for each [`Resolution`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Meter<const N: usize> {
    /// The start of the current interval on the monotonic clock, and the growth since then.
    intervals: [(Duration, [u64; N]); 2],
}

impl<const N: usize> Meter<N> {
    pub(super) fn new(now: Duration) -> Self {
        Self {
            intervals: [(now, [0; N]); 2],
        }
    }

    pub(super) fn add(&mut self, growth: [u64; N]) {
        for (_, sums) in &mut self.intervals {
            *sums = std::array::from_fn(|index| sums[index].saturating_add(growth[index]));
        }
    }

    /// Ends the interval. Its rates are unknown if it has only just begun.
    pub(super) fn take_rates(&mut self, resolution: Resolution, now: Duration) -> Row<N> {
        let interval = &mut self.intervals[resolution as usize];
        let (start, sums) = std::mem::replace(interval, (now, [0; N]));
        let seconds = Some(now.saturating_sub(start).as_secs_f32()).filter(|time| *time >= 1.0);
        sums.map(|sum| sum as f32 / seconds.unwrap_or(f32::NAN))
    }
}

#[derive(Debug)]
struct Replica {
    status: PartitionStatus,
    /// Records and bytes.
    meter: Meter<2>,
    rates: Row<2>,
}

/// The local replicas that are in sync. The log of another one grows as it catches up, and not as clients write.
#[derive(Debug, Default)]
pub(super) struct Replicas(BTreeMap<GroupId, Replica>);

impl Replicas {
    pub(super) fn observe(&mut self, context: RequestContext<'_>, now: Duration) {
        let mut earlier = std::mem::take(&mut self.0);
        for (group, status) in context.node.router.status() {
            let follows = || status.leader.is_some() && is_in_sync(context, group);
            if status.high_watermark.is_none() || !(status.leads || follows()) {
                continue;
            }
            let meter = earlier.remove(&group).map_or(Meter::new(now), |mut known| {
                known.meter.add(growth(&known.status, &status));
                known.meter
            });
            let rates = [f32::NAN; 2];
            self.0.insert(
                group,
                Replica {
                    status,
                    meter,
                    rates,
                },
            );
        }
    }

    pub(super) fn end_interval(&mut self, resolution: Resolution, now: Duration) {
        for replica in self.0.values_mut() {
            replica.rates = replica.meter.take_rates(resolution, now);
        }
    }

    pub(super) fn records_per_second(&self) -> BTreeMap<GroupId, f32> {
        let rates = self
            .0
            .iter()
            .map(|(group, replica)| (*group, replica.rates[0]));
        rates.filter(|(_, rate)| !rate.is_nan()).collect()
    }

    pub(super) fn topics(&self, image: &Image) -> BTreeMap<Uuid, Reading<4>> {
        let reading = |topic: &TopicImage| Some((topic.topic.id, self.topic(topic)?));
        image.topics().filter_map(|topic| reading(topic)).collect()
    }

    /// Covers the whole topic if this node has all partitions, so that its history survives the loss of other nodes.
    /// Otherwise it covers the partitions that this node leads, so that the readings of all nodes add up.
    fn topic(&self, topic: &TopicImage) -> Option<Reading<4>> {
        let placed = &topic.topic.partitions;
        let mut replicas = Vec::from_iter(placed.iter().filter_map(|one| self.0.get(&one.group)));
        if replicas.len() < placed.len() {
            replicas.retain(|replica| replica.status.leads);
        }
        let sum = |value: fn(&Replica) -> f32| replicas.iter().map(|one| value(one)).sum::<f32>();
        let records = sum(|replica| replica.rates[0]);
        (!replicas.is_empty()).then(|| Reading {
            row: [
                replicas.len() as f32 / placed.len() as f32,
                records,
                sum(|replica| replica.rates[1]),
                sum(|replica| replica.status.log_bytes as f32),
            ],
            is_active: records > 0.0,
        })
    }

    pub(super) fn queues(&self, node: &NodeContext, image: &Image) -> BTreeMap<Uuid, Reading<5>> {
        let mut sums = BTreeMap::<Uuid, (usize, [u64; 5])>::new();
        for report in node.queues.reports.latest().iter() {
            // A report is about a second old, so it may be from a former leader.
            let leads = image
                .partition(&report.topic, report.partition)
                .and_then(|placed| self.0.get(&placed.group))
                .is_some_and(|replica| replica.status.leads);
            let queue = image.queue(&report.topic);
            let Some(queue) = queue.filter(|_| leads && *report.group == *report.topic) else {
                continue;
            };
            let jobs = &report.progress;
            let unfinished = jobs.ready + jobs.held + jobs.delayed + jobs.failed;
            let counts = [1, jobs.ready, jobs.held, jobs.delayed, unfinished];
            let empty = (queue.topic.partitions.len(), [0; 5]);
            let (_, sum) = sums.entry(queue.topic.id).or_insert(empty);
            *sum = std::array::from_fn(|index| sum[index] + counts[index]);
        }
        let readings = sums.into_iter().map(|(queue, (partitions, sum))| {
            let mut row = sum.map(|count| count as f32);
            row[0] /= partitions as f32;
            let is_active = sum[4] > 0;
            (queue, Reading { row, is_active })
        });
        readings.collect()
    }
}

/// The records and bytes that were appended. If a deletion hides the growth of the log, the mean size of its records stands in.
fn growth(before: &PartitionStatus, now: &PartitionStatus) -> [u64; 2] {
    let end = |status: &PartitionStatus| status.readable_end.get();
    let records = end(now).saturating_sub(end(before));
    if records >= RECOVERED_OFFSETS {
        // The log has skipped the offsets of lost records.
        return [0, 0];
    }
    if now.local_start_offset == before.local_start_offset && now.log_bytes >= before.log_bytes {
        return [records, now.log_bytes - before.log_bytes];
    }
    let mean = |status: &PartitionStatus| {
        let stored = end(status).saturating_sub(status.local_start_offset.get());
        status.log_bytes.checked_div(stored)
    };
    let mean = mean(now).or(mean(before)).unwrap_or(0);
    [records, records.saturating_mul(mean)]
}

pub(super) fn groups(groups: &[GroupLag]) -> BTreeMap<String, Reading<1>> {
    let reading = |group: &GroupLag| {
        let unread = group.unread()?;
        let row = [unread as f32];
        let is_active = unread > 0;
        (group.group.len() <= HISTORY_NAME_BYTES_MAX)
            .then(|| (group.group.clone(), Reading { row, is_active }))
    };
    groups.iter().filter_map(reading).collect()
}

/// The records and bytes that were produced since the start, and the bytes that were fetched.
pub(super) fn traffic(node: &NodeContext) -> [u64; 3] {
    let [produced, fetched] = node.metrics.data.totals();
    [produced.records, produced.bytes, fetched.bytes]
}

/// `groups` is `None` if the coordinators have not responded.
pub(super) fn node(
    context: RequestContext<'_>,
    [records_in, bytes_in, bytes_out]: Row<3>,
    groups: Option<&[GroupLag]>,
) -> Row<8> {
    let known = |value: Option<u64>| value.map_or(f32::NAN, |value| value as f32);
    let disk = context.node.disk.space.numbers().measure;
    [
        1.0 / metadata::brokers(context).len().max(1) as f32,
        records_in,
        bytes_in,
        bytes_out,
        known(groups.map(|groups| groups.iter().filter_map(GroupLag::unread).sum())),
        disk.total.saturating_sub(disk.free) as f32,
        known(resident_bytes()),
        context.node.clients.admission.count() as f32,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_replica::Offset;

    #[test]
    fn deletion_does_not_hide_written_bytes() {
        let log = |start, end, log_bytes| PartitionStatus {
            local_start_offset: Offset(start),
            readable_end: Offset(end),
            log_bytes,
            ..PartitionStatus::default()
        };
        assert_eq!(growth(&log(0, 10, 1000), &log(0, 15, 1700)), [5, 700]);
        assert_eq!(growth(&log(0, 10, 1000), &log(10, 15, 500)), [5, 500]);
        assert_eq!(growth(&log(0, 10, 1000), &log(10, 10, 0)), [0, 0]);
    }

    #[test]
    fn skipped_offsets_are_no_growth() {
        let ending_at = |end| PartitionStatus {
            readable_end: Offset(end),
            ..PartitionStatus::default()
        };
        assert_eq!(
            growth(&ending_at(10), &ending_at(RECOVERED_OFFSETS + 10)),
            [0, 0]
        );
    }

    #[test]
    fn coarse_rate_is_mean_of_its_interval() {
        let (mut meter, at) = (Meter::new(Duration::ZERO), Duration::from_secs);
        meter.add([2400]);
        assert_eq!(meter.take_rates(Resolution::Fine, at(10)), [240.0]);
        assert_eq!(meter.take_rates(Resolution::Fine, at(240)), [0.0]);
        assert_eq!(meter.take_rates(Resolution::Coarse, at(240)), [10.0]);
    }
}
