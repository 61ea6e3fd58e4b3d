//! Metrics of produced and fetched record batches.

use super::counter;
use bytes::{Buf, Bytes};
use laminarmq_kafka::batch::BatchHeader;
use prometheus::{IntCounter, Registry};

#[derive(Debug)]
pub struct DataMetrics {
    produced: Flow,
    fetched: Flow,
}

#[derive(Debug)]
struct Flow {
    bytes: IntCounter,
    batches: IntCounter,
    records: IntCounter,
}

/// Totals of a set of batches.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Amount {
    pub bytes: u64,
    pub batches: u64,
    pub records: u64,
}

impl DataMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        Self {
            produced: Flow {
                bytes: counter(
                    registry,
                    "laminarmq_produced_bytes_total",
                    "Bytes of acknowledged batches, as received (compressed).",
                ),
                batches: counter(
                    registry,
                    "laminarmq_produced_batches_total",
                    "Acknowledged batches.",
                ),
                records: counter(
                    registry,
                    "laminarmq_produced_records_total",
                    "Acknowledged records.",
                ),
            },
            fetched: Flow {
                bytes: counter(
                    registry,
                    "laminarmq_fetched_bytes_total",
                    "Bytes of batches in fetch responses (compressed).",
                ),
                batches: counter(
                    registry,
                    "laminarmq_fetched_batches_total",
                    "Batches in fetch responses.",
                ),
                records: counter(
                    registry,
                    "laminarmq_fetched_records_total",
                    "Records in fetch responses.",
                ),
            },
        }
    }

    pub fn produced(&self, amount: Amount) {
        self.produced.add(amount);
    }

    /// What was produced and what was fetched since the start.
    pub fn totals(&self) -> [Amount; 2] {
        [&self.produced, &self.fetched].map(|counters| Amount {
            bytes: counters.bytes.get(),
            batches: counters.batches.get(),
            records: counters.records.get(),
        })
    }

    /// Counts the batches of one partition in a fetch response.
    pub fn fetched(&self, pieces: &[Bytes]) {
        self.fetched.add(amount_of(pieces));
    }
}

impl Flow {
    fn add(&self, amount: Amount) {
        if amount.batches > 0 {
            self.bytes.inc_by(amount.bytes);
            self.batches.inc_by(amount.batches);
            self.records.inc_by(amount.records);
        }
    }
}

/// Counts batches by their headers. A header is always in one buffer; the rest of its batch can continue in the next
/// ones.
fn amount_of(pieces: &[Bytes]) -> Amount {
    let mut amount = Amount {
        bytes: pieces.iter().map(|piece| piece.len() as u64).sum(),
        ..Amount::default()
    };
    // Remaining bytes of the current batch.
    let mut rest = 0;
    for piece in pieces {
        let mut piece = &piece[..];
        loop {
            let skipped = piece.len().min(rest);
            piece.advance(skipped);
            rest -= skipped;
            if piece.is_empty() {
                break;
            }
            let Ok(header) = BatchHeader::parse(piece) else {
                // Impossible, because batches are validated before they are stored. The bytes are counted.
                return amount;
            };
            amount.batches += 1;
            amount.records += u64::from(header.record_count.unsigned_abs());
            rest = header.size;
        }
    }
    amount
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_kafka::batch::{BatchBuilder, Compression, HEAD_BYTES, NewRecord};

    fn batch(records: usize) -> Bytes {
        let mut builder = BatchBuilder::new(Compression::None);
        for _ in 0..records {
            builder.push(&NewRecord::default()).unwrap();
        }
        builder.build()
    }

    #[test]
    fn batches_split_over_buffers_are_counted() {
        let (one, two) = (batch(1), batch(7));
        let bytes = (one.len() + two.len()) as u64;
        let want = Amount {
            bytes,
            batches: 2,
            records: 8,
        };
        let joined = Bytes::from([&one[..], &two[..]].concat());
        assert_eq!(amount_of(std::slice::from_ref(&joined)), want);
        assert_eq!(amount_of(&[one.clone(), two.clone()]), want);
        let head = |batch: &Bytes| batch.slice(..HEAD_BYTES);
        let body = |batch: &Bytes| batch.slice(HEAD_BYTES..);
        assert_eq!(
            amount_of(&[head(&one), body(&one), head(&two), body(&two)]),
            want
        );
        let middle = one.len() + HEAD_BYTES + 3;
        assert_eq!(
            amount_of(&[joined.slice(..middle), joined.slice(middle..)]),
            want
        );
        assert_eq!(amount_of(&[]), Amount::default());
    }
}
