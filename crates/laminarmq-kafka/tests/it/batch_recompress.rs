//! A batch that is converted to another codec keeps its records and its producer.

use crate::batch_support::{Plain, push_all};
use laminarmq_kafka::batch::{
    BatchBuilder, BatchError, BatchLimits, CheckedBatch, Compression, ProducerStamp, validate,
    verify,
};

/// A batch with one record whose value has `length` bytes of text.
fn batch(codec: Compression, length: usize) -> CheckedBatch {
    let text = (0_u64..).flat_map(|n| format!("order {} ", n * n % 1009).into_bytes());
    let record = Plain {
        timestamp: 5,
        key: Some("key".into()),
        value: Some(text.take(length).collect()),
        headers: Vec::new(),
    };
    let mut builder = BatchBuilder::new(codec);
    builder.set_producer(Some(ProducerStamp {
        id: 5,
        epoch: 2,
        base_sequence: 30,
    }));
    push_all(&mut builder, &[record]);
    validate(builder.build(), &BatchLimits::default()).unwrap()
}

#[test]
fn every_pair_of_codecs_keeps_the_batch() {
    let limits = BatchLimits::default();
    let one_block = 30_000 + (32 << 10) - batch(Compression::None, 30_000).body().len();
    for length in [0, one_block - 1, one_block, one_block + 1, 150_000] {
        let plain = batch(Compression::None, length);
        for from in Compression::ALL {
            for to in Compression::ALL {
                let converted = batch(from, length).recompress(to, None, &limits).unwrap();
                let read = validate(converted.to_bytes(0, -1), &limits).unwrap();
                assert!(
                    read == converted && read.codec() == to,
                    "{from} to {to}, {length} bytes"
                );
                let back = read.recompress(Compression::None, None, &limits).unwrap();
                assert!(back == plain, "{from} to {to} and back, {length} bytes");
            }
        }
    }
}

#[test]
fn a_higher_level_gives_a_smaller_batch() {
    let plain = batch(Compression::None, 100_000);
    for (codec, low, high) in [
        (Compression::Gzip, 1, i32::MAX),
        (Compression::Zstd, i32::MIN, i32::MAX),
    ] {
        let size = |level| {
            plain
                .recompress(codec, Some(level), &BatchLimits::default())
                .unwrap()
                .size()
        };
        assert!(size(high) < size(low), "{codec}");
    }
}

#[test]
fn the_conversion_stops_at_the_size_limit() {
    let limits = BatchLimits::default();
    let error = batch(Compression::Zstd, 4 << 20)
        .recompress(Compression::None, None, &limits)
        .map(drop);
    assert!(
        matches!(error, Err(BatchError::TooLarge { size, max }) if size < max + (64 << 10)),
        "{error:?}"
    );
}

#[test]
fn the_log_append_time_is_kept() {
    let mut stamped = batch(Compression::Gzip, 100);
    stamped.set_log_append_time(77);
    let converted = stamped
        .recompress(Compression::Zstd, None, &BatchLimits::default())
        .unwrap();
    let header = verify(&converted.to_bytes(3, 1)).unwrap();
    assert!(header.attributes.is_log_append_time());
    assert_eq!(
        (header.max_timestamp, header.attributes.codec()),
        (77, Ok(Compression::Zstd))
    );
}
