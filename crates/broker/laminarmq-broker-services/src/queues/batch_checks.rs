//! Checks the due times, the sizes, the ids and the partitions of the jobs in a batch.

use crate::client::produce::REDRIVE_CLIENT_ID;
use crate::partitions::PartitionService;
pub(super) use crate::partitions::error::{InvalidJob, InvalidJobs, ProduceError};
use crate::queues::limits::{LARGE_JOB_BYTES_MIN, NEW_JOB_BYTES_MAX};
use crate::queues::seen_keys::Placement;
use bytes::Bytes;
use laminarmq_broker_node::base::routing::Handover;
use laminarmq_broker_node::limits::RECORD_ERRORS_MAX;
use laminarmq_control::queues::Job;
use laminarmq_kafka::batch::{BatchHeader, BatchLimits, Compression, Record, records};
use laminarmq_metadata::TopicImage;
use laminarmq_metadata::topics::TopicSettings;
use laminarmq_metadata::topics::settings::QueueSettings;
use laminarmq_replica::queues::{BatchIds, IDS_MAX, IdHash};
use laminarmq_types::queues::ids::{self, ID_BATCH_BYTES_MAX, InvalidId};
use laminarmq_types::queues::limits::REASON_BYTES_MAX;
use laminarmq_types::queues::{Order, delay};

/// A queue without delays rejects a delayed job, which it would deliver early. Other topics ignore the headers.
#[inline]
pub(crate) fn are_checked(settings: &TopicSettings) -> bool {
    settings.queue.is_declared || settings.queue.delay_max().is_some()
}

/// How the records of a batch come to their topic. Only the sizes, ids and partitions of new jobs are checked.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Arrival {
    New,
    Redriven,
    /// They are copies, dead letters, or no jobs of a queue.
    Other,
}

/// The check of one batch.
struct Scan {
    settings: QueueSettings,
    max_message_bytes: usize,
    now_ms: i64,
    arrival: Arrival,
    /// Why no record of this batch may have an id.
    against_ids: Option<InvalidId>,
    ids: Vec<(u32, IdHash)>,
    /// The last record whose id is not checked for duplicates.
    last_unclaimed: Option<u32>,
    /// The size of the keys, values and headers.
    record_bytes: usize,
    /// `None`: the queue has one partition.
    placement: Option<Placement>,
}

impl PartitionService<'_> {
    fn arrival(self, settings: QueueSettings) -> Arrival {
        match self.client_id {
            _ if !settings.sends_dead_letters() => Arrival::Other,
            REDRIVE_CLIENT_ID => Arrival::Redriven,
            ids::COPY_CLIENT_ID => Arrival::Other,
            _ => Arrival::New,
        }
    }

    /// Returns the ids of the jobs. Before it waits, it sends the earlier batches of the request.
    pub(crate) async fn check_jobs(
        self,
        topic: &TopicImage,
        partition: i32,
        batch: Bytes,
        limits: BatchLimits,
        earlier: &mut Handover,
    ) -> Result<Option<Box<BatchIds>>, ProduceError> {
        let node = self.context;
        let settings = topic.settings.queue;
        let attributes = BatchHeader::parse(&batch)?.attributes;
        let scan = Scan {
            settings,
            max_message_bytes: topic.settings.max_message_bytes as usize,
            now_ms: node.time.for_queues().wall_ms,
            arrival: self.arrival(settings),
            against_ids: attributes
                .is_transactional()
                .then_some(InvalidId::InTransaction),
            ids: Vec::new(),
            last_unclaimed: None,
            record_bytes: 0,
            placement: Placement::new(partition, topic.topic.partitions.len()),
        };
        let mut scan = if attributes.codec() == Ok(Compression::None) {
            scan.run(&batch, &limits)?
        } else {
            earlier.send(&node.router).await;
            node.run_batch_job(move || scan.run(&batch, &limits))
                .await??
        };
        if let Some(placement) = &scan.placement {
            self.check_placement(topic, placement, earlier).await?;
        }
        let kind = match scan.arrival {
            Arrival::Redriven | Arrival::Other => BatchIds::Returning,
            Arrival::New => BatchIds::New,
        };
        if settings.sends_dead_letters()
            && scan.against_ids.is_none()
            && scan.arrival != Arrival::New
        {
            scan.ids.extend(
                scan.last_unclaimed
                    .map(|index| (index, IdHash::of_unclaimed())),
            );
        }
        Ok(ids::claim(
            kind,
            scan.ids,
            scan.now_ms,
            settings.id_window(),
        ))
    }
}

impl Scan {
    fn run(mut self, batch: &Bytes, limits: &BatchLimits) -> Result<Self, ProduceError> {
        let mut invalid = Vec::new();
        for (index, record) in (0..).zip(records(batch, limits)?.bounded()) {
            invalid.extend(
                self.check(index, &record?)
                    .err()
                    .map(|why| (index.cast_signed(), why)),
            );
            if invalid.len() == RECORD_ERRORS_MAX {
                break;
            }
        }
        if BatchHeader::parse(batch)?.record_count > 1
            && !self.ids.is_empty()
            && self.record_bytes > ID_BATCH_BYTES_MAX
        {
            invalid.push((0, InvalidJob::TooManyIds));
        }
        if invalid.is_empty() {
            Ok(self)
        } else {
            Err(InvalidJobs(invalid).into())
        }
    }

    fn check(&mut self, index: u32, record: &Record) -> Result<(), InvalidJob> {
        delay::check(record, self.now_ms, self.settings.delay_max())?;
        if self.arrival == Arrival::Redriven
            && self.against_ids.is_none()
            && self.ids.len() < IDS_MAX
        {
            self.ids
                .extend(ids::id_of(record).ok().flatten().map(|id| (index, id)));
        }
        if self.arrival != Arrival::New {
            self.last_unclaimed = ids::text_of(record).map(|_| index).or(self.last_unclaimed);
            return Ok(());
        }
        let headers = record
            .headers
            .iter()
            .flat_map(|header| header.value.iter().chain([&header.key]));
        let bytes = headers
            .chain(&record.key)
            .chain(&record.value)
            .map(|field| field.len() + 1)
            .sum::<usize>();
        self.record_bytes += bytes;
        // Compression must not let in a job that the workers may be unable to receive.
        let permitting_bytes = bytes.max(LARGE_JOB_BYTES_MIN);
        if self.max_message_bytes < permitting_bytes
            && Job::json_bytes_of(record, REASON_BYTES_MAX) > NEW_JOB_BYTES_MAX
        {
            return Err(InvalidJob::TooLarge(permitting_bytes));
        }
        let id = ids::claimed_by(record)?;
        // librdkafka gives an empty key no partition of its own.
        let key = record.key.as_deref().filter(|key| !key.is_empty());
        if let Some(id) = id {
            let lacks_key = key.is_none() && self.placement.is_some();
            if let Some(error) = self.against_ids.or(lacks_key.then_some(InvalidId::NoKey)) {
                return Err(error.into());
            }
            if self.ids.len() == IDS_MAX {
                return Err(InvalidJob::TooManyIds);
            }
            self.ids.push((index, id));
        }
        if let Some((placement, key)) = self.placement.as_mut().zip(key)
            && (id.is_some() || self.settings.order == Order::Key)
        {
            placement.add(key);
        }
        Ok(())
    }
}
