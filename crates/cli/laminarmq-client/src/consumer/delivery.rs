//! The batches of one partition in a fetch response, and the requested records in them.

use bytes::Bytes;
use laminarmq_kafka::batch::{
    BatchError, BatchLimits, Batches, Compression, Record, Records, batches,
};

use crate::ClientError;
use laminarmq_kafka::batch::AbortFilter;

/// Limit of the decompressed size of a batch: higher than any broker accepts, and low enough for
/// the memory.
pub(super) const LIMITS: BatchLimits = BatchLimits {
    batch_bytes_max: crate::FRAME_BYTES_MAX,
    decompressed_bytes_max: 512 << 20,
};

/// Complete batches. Only the records from `from` up to `to` are returned.
#[derive(Debug, Clone)]
pub struct Delivery {
    pub partition: i32,
    pub(super) data: Bytes,
    pub(super) aborted: AbortFilter,
    pub(super) from: i64,
    /// Exclusive; `None`: all.
    pub(super) to: Option<i64>,
    /// The next offset to fetch. It is after the last record if the batch ends with offsets that
    /// have none.
    pub next: i64,
    /// The leader epoch of `next`, if the consumer [rewinds](super::Consumer::open_rewinding).
    pub leader_epoch: Option<i32>,
    /// The number of connections that the client had opened before the request.
    pub(super) connections: u64,
}

impl Delivery {
    /// Iterates over the batches, whose records have not been checked.
    pub fn batches(&self) -> Batches {
        batches(self.data.clone())
    }

    /// Iterates over the records, without control records and aborted transactions. The CRC of each
    /// batch is verified first. The iterator ends after an error.
    pub fn records(&self) -> impl Iterator<Item = Result<Record, ClientError>> + use<> {
        let records = self.records_with_codec();
        records.map(|record| record.map(|(record, _)| record))
    }

    /// The same, with the codec of the batch of each record.
    pub fn records_with_codec(
        &self,
    ) -> impl Iterator<Item = Result<(Record, Compression), ClientError>> + use<> {
        let partition = self.partition;
        Wanted {
            batches: batches(self.data.clone()),
            aborted: self.aborted.clone(),
            records: None,
            from: self.from,
            to: self.to,
        }
        .map(move |record| record.map_err(|source| ClientError::Batch { partition, source }))
    }

    /// Whether compaction has removed records from the offsets of this delivery, or from its first or last batch.
    pub fn has_holes(&self) -> bool {
        let mut expected = self.from;
        let headers = self.batches().flatten().map(|batch| *batch.header());
        for header in headers.filter(|header| header.next_offset() > self.from) {
            if expected >= self.next {
                break;
            }
            if header.base_offset > expected || header.record_count <= header.last_offset_delta {
                return true;
            }
            expected = header.next_offset();
        }
        false
    }
}

/// The offset after the last complete batch in `data`; `None`: there is no complete batch.
pub(super) fn next_offset(data: &Bytes) -> Result<Option<i64>, BatchError> {
    let mut next = None;
    for batch in batches(data.clone()) {
        next = Some(batch?.header().next_offset());
    }
    Ok(next)
}

struct Wanted {
    batches: Batches,
    aborted: AbortFilter,
    /// The remaining records of the current batch.
    records: Option<Records>,
    from: i64,
    to: Option<i64>,
}

impl Wanted {
    /// Returns the records of the next batch in the requested range; `None`: there are no more.
    fn next_batch(&mut self) -> Option<Result<Records, BatchError>> {
        loop {
            let batch = match self.batches.next()? {
                Ok(batch) => batch,
                Err(error) => return Some(Err(error)),
            };
            match self.aborted.admits(&batch) {
                Ok(true) => {}
                Ok(false) => continue,
                Err(error) => return Some(Err(error)),
            }
            let header = batch.header();
            // A fetch may begin with a batch that ends before the requested offset.
            let before = header.next_offset() <= self.from;
            let behind = self.to.is_some_and(|to| header.base_offset >= to);
            if before || behind {
                continue;
            }
            return Some(batch.verify().and_then(|()| batch.records(&LIMITS)));
        }
    }
}

impl Iterator for Wanted {
    type Item = Result<(Record, Compression), BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let records = match &mut self.records {
                Some(records) => records,
                None => match self.next_batch()? {
                    Ok(records) => self.records.insert(records),
                    Err(error) => {
                        self.batches = batches(Bytes::new());
                        return Some(Err(error));
                    }
                },
            };
            match records.next() {
                None => self.records = None,
                Some(Err(error)) => {
                    self.records = None;
                    self.batches = batches(Bytes::new());
                    return Some(Err(error));
                }
                Some(Ok(record)) => {
                    let wanted =
                        record.offset >= self.from && self.to.is_none_or(|to| record.offset < to);
                    if wanted {
                        let codec = records.header().attributes.codec();
                        return Some(codec.map(|codec| (record, codec)));
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use laminarmq_kafka::batch::{
        BatchBuilder, BatchHeader, HEAD_BYTES, NewRecord, set_base_offset_and_epoch,
    };

    use super::*;

    /// A batch whose values are its offsets.
    fn batch(codec: Compression, base: i64, count: i64) -> Bytes {
        let mut builder = BatchBuilder::new(codec);
        for offset in base..base + count {
            let value = offset.to_string();
            let record = NewRecord {
                value: Some(value.as_bytes()),
                ..NewRecord::default()
            };
            builder.push(&record).expect("a small record");
        }
        let mut bytes = BytesMut::from(&builder.build()[..]);
        let head = bytes.first_chunk_mut::<HEAD_BYTES>().expect("a head");
        set_base_offset_and_epoch(head, base, 0);
        bytes.freeze()
    }

    fn read(data: &[Bytes], from: i64, to: Option<i64>) -> Result<Vec<i64>, ClientError> {
        let delivery = Delivery {
            partition: 0,
            data: Bytes::from(data.concat()),
            aborted: AbortFilter::default(),
            from,
            to,
            next: 0,
            leader_epoch: None,
            connections: 0,
        };
        let mut offsets = Vec::new();
        for record in delivery.records() {
            let record = record?;
            let value = record.value.expect("a value");
            assert_eq!(&value[..], record.offset.to_string().as_bytes());
            offsets.push(record.offset);
        }
        Ok(offsets)
    }

    #[test]
    fn only_the_wanted_records_of_the_batches() {
        let data = [
            batch(Compression::None, 0, 5),
            batch(Compression::Zstd, 5, 5),
            batch(Compression::None, 10, 5),
        ];
        assert_eq!(
            read(&data, 0, None).expect("good"),
            (0..15).collect::<Vec<_>>()
        );
        assert_eq!(
            read(&data, 3, Some(12)).expect("good"),
            (3..12).collect::<Vec<_>>()
        );
        assert_eq!(
            read(&data, 5, Some(10)).expect("good"),
            (5..10).collect::<Vec<_>>()
        );
        assert_eq!(read(&data, 15, None).expect("good"), Vec::<i64>::new());
    }

    #[test]
    fn holes_are_found_within_the_requested_offsets() {
        let emptied = Bytes::copy_from_slice(&BatchHeader::empty_batch(15, 4, 0));
        let data = [
            batch(Compression::None, 0, 5),
            batch(Compression::None, 10, 5),
            emptied,
        ];
        for (from, next, has_holes) in
            [(2, 5, false), (2, 6, true), (10, 15, false), (10, 20, true)]
        {
            let delivery = Delivery {
                partition: 0,
                data: Bytes::from(data.concat()),
                aborted: AbortFilter::default(),
                from,
                to: Some(next),
                next,
                leader_epoch: None,
                connections: 0,
            };
            assert_eq!(delivery.has_holes(), has_holes, "{from}..{next}");
        }
    }

    #[test]
    fn a_batch_that_was_cut_off_is_for_the_next_fetch() {
        let whole = batch(Compression::None, 0, 5);
        let cut = batch(Compression::None, 5, 5).slice(..70);
        let data = [whole, cut];
        assert_eq!(
            read(&data, 0, None).expect("good"),
            (0..5).collect::<Vec<_>>()
        );
        assert_eq!(next_offset(&Bytes::from(data.concat())), Ok(Some(5)));
        assert_eq!(next_offset(&data[1]), Ok(None));
    }

    #[test]
    fn a_damaged_batch_is_an_error_and_not_an_end() {
        // A changed byte in a value: the records can still be decoded, so only the CRC detects it.
        let mut damaged = batch(Compression::None, 0, 5).to_vec();
        let at = damaged.len() - 2;
        assert_eq!(damaged[at], b'4');
        damaged[at] = b'5';
        let data = [batch(Compression::None, 0, 1), Bytes::from(damaged)];
        let error = read(&data, 0, None).expect_err("damaged");
        let is_crc = |source| matches!(source, BatchError::Crc { .. });
        assert!(matches!(error, ClientError::Batch { source, .. } if is_crc(source)));
    }
}
