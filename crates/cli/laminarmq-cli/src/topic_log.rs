//! A topic as the [`Log`] of a merge.

use std::collections::BTreeMap;
use std::ops::Range;

use futures_util::{StreamExt, TryStreamExt, stream};
use laminarmq_admin::positions::Records;
use laminarmq_admin::{Isolation, Reply};
use laminarmq_client::{Assignment, Client, ClientError, Consumer};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::Record;
use laminarmq_query::merge::{Entry, Log, Run, first_at_time, start_of_last};
use laminarmq_query::{Bounds, Decoded, Lookups, Position};
use laminarmq_text::output::{self, Harmless};

/// The number of partitions that are searched at once.
const PARTITIONS_AT_ONCE: usize = 16;
/// A read ends once it has decompressed this many bytes.
const RUN_BYTES_MAX: usize = 32 << 20;

pub(crate) struct TopicLog<'a, F> {
    pub(crate) client: &'a Client,
    pub(crate) topic: &'a str,
    /// Takes a partition and its record, and returns the output for it, or `None` to hide it.
    pub(crate) render: F,
}

impl<F: Fn(i32, Record) -> Result<Option<Vec<u8>>, ClientError>> Log for TopicLog<'_, F> {
    type Record = Vec<u8>;
    type Error = ClientError;

    async fn read(
        &self,
        partition: i32,
        offsets: Range<i64>,
        bytes: usize,
    ) -> Result<Run<Vec<u8>>, ClientError> {
        let assignment = Assignment {
            partition,
            from: offsets.start,
            to: Some(offsets.end),
        };
        let fetching = Consumer::fetch_once(self.client, self.topic, assignment, bytes);
        let Some(delivery) = fetching.await? else {
            return Ok(Run::ending_at(offsets.end));
        };
        let mut run = Run::ending_at(delivery.next);
        for record in delivery.records() {
            let record = record?;
            let Record {
                offset, timestamp, ..
            } = record;
            if run.scanned_bytes >= RUN_BYTES_MAX {
                run.next = offset;
                break;
            }
            run.scanned_bytes += Decoded::default().size_with(&record);
            match (self.render)(partition, record)? {
                Some(text) => run.push(Entry {
                    offset,
                    timestamp,
                    bytes: text.capacity(),
                    record: text,
                }),
                None => run.push_hidden(timestamp),
            }
        }
        Ok(run)
    }
}

pub(crate) struct Reader<'a>(pub(crate) &'a Client);

impl Records for Reader<'_> {
    fn starts_of_last<'a>(
        &'a self,
        topic: &'a str,
        partitions: Vec<(i32, Bounds)>,
        count: i64,
        isolation: Isolation,
    ) -> Reply<'a, BTreeMap<i32, i64>> {
        let client = self.0.with_isolation(isolation);
        Box::pin(async move { starts_of_last(&client, topic, partitions, count).await })
    }
}

/// For a search that only counts the records.
type Blank = fn(i32, Record) -> Result<Option<Vec<u8>>, ClientError>;
const BLANK: Blank = |_, _| Ok(Some(Vec::new()));

async fn starts_of_last(
    client: &Client,
    topic: &str,
    partitions: Vec<(i32, Bounds)>,
    count: i64,
) -> Result<BTreeMap<i32, i64>, ClientError> {
    let log = &TopicLog {
        client,
        topic,
        render: BLANK,
    };
    let sharing = partitions.len();
    let counts = stream::iter(partitions).map(|(partition, bounds)| async move {
        let start = start_of_last(log, partition, bounds, count, sharing).await?;
        Ok::<_, ClientError>((partition, start))
    });
    match counts
        .buffer_unordered(PARTITIONS_AT_ONCE)
        .try_collect()
        .await
    {
        Err(error) if error.code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => {
            output::warn(
                Harmless::Found,
                format_args!(
                    "the user may not read `{topic}`, so -{count} counts offsets instead of records"
                ),
            );
            Ok(BTreeMap::new())
        }
        result => result,
    }
}

/// Moves the offsets that were found by time to records that a reader gets.
pub(crate) async fn skip_to_records(
    client: &Client,
    topic: &str,
    known: &mut BTreeMap<i32, (Bounds, Lookups)>,
) -> Result<(), ClientError> {
    let log = &TopicLog {
        client,
        topic,
        render: BLANK,
    };
    let sharing = known.len();
    let searches = stream::iter(known).map(|(&partition, (bounds, found))| async move {
        for (position, offset) in found {
            if let Position::Time(time) = *position {
                *offset = first_at_time(log, partition, *offset..bounds.end, time, sharing).await?;
            }
        }
        Ok(())
    });
    searches
        .buffer_unordered(PARTITIONS_AT_ONCE)
        .try_collect()
        .await
}
