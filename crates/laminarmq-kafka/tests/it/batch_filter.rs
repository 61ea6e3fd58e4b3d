//! Records that compaction removes from a batch: the others stay as they were, with their offsets.

use crate::batch_support::{Plain, codec, plain, push_all, read};
use bytes::Bytes;
use laminarmq_kafka::batch::{
    BatchBuilder, BatchError, BatchHeader, BatchLimits, Compression, HEAD_BYTES, NO_TIMESTAMP,
    ProducerStamp, RecordKey, retain_records, validate, verify, visit_keys,
};
use proptest::prelude::*;

const BASE: i64 = 7_000;

/// A batch as it is stored, with this base offset.
fn stored(codec: Compression, records: &[Plain]) -> Bytes {
    let mut builder = BatchBuilder::new(codec);
    builder.set_producer(Some(ProducerStamp {
        id: 5,
        epoch: 2,
        base_sequence: 30,
    }));
    push_all(&mut builder, records);
    let batch = validate(builder.build(), &BatchLimits::default()).unwrap();
    batch.to_bytes(BASE, 9)
}

fn filter(
    batch: &[u8],
    horizon: Option<i64>,
    retain: impl FnMut(RecordKey<'_>) -> bool,
) -> Option<Bytes> {
    retain_records(batch, &BatchLimits::default(), horizon, retain).unwrap()
}

fn record(timestamp: i64, key: &str, value: Option<&str>) -> Plain {
    Plain {
        timestamp,
        key: Some(key.into()),
        value: value.map(Into::into),
        headers: vec![("h".to_owned(), Some(b"x".to_vec()))],
    }
}

proptest! {
    #[test]
    fn retained_records_are_unchanged(
        plain in prop::collection::vec((plain(), any::<bool>()), 1..30),
        codec in codec(),
        horizon in prop::option::of(0i64..1 << 50),
    ) {
        let (records, kept): (Vec<_>, Vec<_>) = plain.into_iter().unzip();
        let before = stored(codec, &records);
        let mut seen = Vec::new();
        let after = filter(&before, horizon, |key| {
            let index = usize::try_from(key.offset - BASE).unwrap();
            seen.push((key.key.map(Vec::from), key.has_value));
            kept[index]
        });
        let keys: Vec<_> = records.iter().map(|r| (r.key.clone(), r.value.is_some())).collect();
        prop_assert_eq!(seen, keys);

        let after = after.unwrap_or_else(|| before.clone());
        let (old, new) = (verify(&before).unwrap(), verify(&after).unwrap());
        prop_assert_eq!(new.base_offset, BASE);
        prop_assert_eq!(new.next_offset(), old.next_offset());
        prop_assert_eq!(new.partition_leader_epoch, 9);
        prop_assert_eq!(new.max_timestamp, old.max_timestamp);
        prop_assert_eq!((new.producer_id, new.producer_epoch, new.base_sequence), (5, 2, 30));
        let want = read(&before).unwrap().into_iter().zip(&kept).filter(|(_, kept)| **kept);
        let want: Vec<_> = want.map(|(record, _)| record).collect();
        prop_assert_eq!(read(&after).unwrap(), want);
        if new.record_count > 0 {
            prop_assert_eq!(new.attributes.codec().unwrap(), codec);
        }
    }

    #[test]
    fn corrupt_batches_are_errors(
        plain in prop::collection::vec(plain(), 1..5),
        codec in codec(),
        flips in prop::collection::vec((any::<prop::sample::Index>(), 1u8..), 1..4),
        cut in 0usize..80,
    ) {
        let mut batch = stored(codec, &plain).to_vec();
        for (at, flip) in flips {
            let at = at.index(batch.len());
            batch[at] ^= flip;
        }
        batch.truncate(batch.len() - cut.min(batch.len()));
        // Any result without a panic.
        let limits = BatchLimits { decompressed_bytes_max: 1 << 20, ..BatchLimits::default() };
        let _ = visit_keys(&batch, &limits, |_| ());
        let _ = retain_records(&batch, &limits, Some(5), |key| key.offset % 2 == 0);
    }
}

#[test]
fn unchanged_batch_is_not_encoded_again() {
    for codec in Compression::ALL {
        let batch = stored(codec, &[record(5, "a", Some("1")), record(6, "b", None)]);
        assert_eq!(filter(&batch, None, |_| true), None);
        let without_tombstone = stored(codec, &[record(5, "a", Some("1"))]);
        assert_eq!(filter(&without_tombstone, Some(100), |_| true), None);
    }
}

#[test]
fn batch_without_records_is_a_header() {
    for codec in Compression::ALL {
        let before = stored(codec, &[record(5, "a", Some("1")), record(6, "b", None)]);
        let after = filter(&before, Some(100), |_| false).unwrap();
        assert_eq!(after.len(), HEAD_BYTES);
        let header = verify(&after).unwrap();
        assert_eq!((header.record_count, header.last_offset_delta), (0, 1));
        assert_eq!(header.attributes.codec(), Ok(Compression::None));
        assert_eq!(header.base_timestamp, NO_TIMESTAMP);
        assert_eq!(read(&after).unwrap(), []);
        assert_eq!(filter(&after, Some(100), |_| false), None);
    }
}

#[test]
fn first_delete_horizon_is_kept() {
    let records = [record(5, "a", Some("1")), record(900, "b", None)];
    for codec in Compression::ALL {
        let before = stored(codec, &records);
        let horizon = |batch: &[u8]| BatchHeader::parse(batch).unwrap().delete_horizon_ms();
        assert_eq!(horizon(&before), None);
        let marked = filter(&before, Some(100), |_| true).unwrap();
        assert_eq!(horizon(&marked), Some(100));
        assert_eq!(read(&marked).unwrap(), read(&before).unwrap());
        assert_eq!(filter(&marked, Some(200), |_| true), None);
        let later = filter(&marked, Some(200), |key| !key.has_value).unwrap();
        assert_eq!(horizon(&later), Some(100));
        assert_eq!(read(&later).unwrap(), read(&before).unwrap()[1..]);
    }
    // The timestamp delta would overflow.
    let far = stored(Compression::None, &[record(i64::MAX, "b", None)]);
    assert_eq!(filter(&far, Some(-2), |_| true), None);
}

#[test]
fn decompressed_size_is_limited() {
    let batch = stored(
        Compression::Zstd,
        &[record(5, "a", Some(&"x".repeat(9_000)))],
    );
    let limits = BatchLimits {
        decompressed_bytes_max: 8_000,
        ..BatchLimits::default()
    };
    let want = BatchError::DecompressedTooLarge { max: 8_000 };
    assert_eq!(visit_keys(&batch, &limits, |_| ()), Err(want));
}
