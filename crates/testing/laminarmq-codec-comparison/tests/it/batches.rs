//! Each codec reads the record batches of the other.

use crate::batch_support::{Plain, plain, push_all, read};
use bytes::{Bytes, BytesMut};
use kafka_protocol::indexmap::IndexMap;
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records as theirs;
use laminarmq_kafka::batch::{BatchBuilder, BatchLimits, Compression, ProducerStamp, validate};
use proptest::prelude::*;

proptest! {
    #[test]
    fn the_other_crate_reads_ours(plain in prop::collection::vec(plain(), 1..20)) {
        let plain = with_distinct_header_keys(plain);
        let mut builder = BatchBuilder::new(Compression::None);
        builder.set_producer(Some(ProducerStamp { id: 77, epoch: 3, base_sequence: 500 }));
        push_all(&mut builder, &plain);
        let checked = validate(builder.build(), &BatchLimits::default()).unwrap();

        let mut bytes = checked.to_bytes(9_000, 4);
        let set = theirs::RecordBatchDecoder::decode(&mut bytes).unwrap();
        prop_assert!(bytes.is_empty());
        prop_assert_eq!(set.version, 2);
        for (index, (ours, read)) in (0..).zip(plain.iter().zip(&set.records)) {
            prop_assert_eq!(read, &their_record(ours, index));
        }
        prop_assert_eq!(set.records.len(), plain.len());
    }

    #[test]
    fn ours_reads_the_other_crates(plain in prop::collection::vec(plain(), 1..20)) {
        let plain = with_distinct_header_keys(plain);
        let list: Vec<_> = (0..).zip(&plain).map(|(i, r)| their_record(r, i)).collect();
        let mut bytes = BytesMut::new();
        let options = theirs::RecordEncodeOptions { version: 2, compression: theirs::Compression::None };
        theirs::RecordBatchEncoder::encode(&mut bytes, &list, &options).unwrap();

        let checked = validate(bytes.freeze(), &BatchLimits::default()).unwrap();
        prop_assert_eq!(checked.producer(), Some(ProducerStamp { id: 77, epoch: 3, base_sequence: 500 }));
        prop_assert_eq!(Some(checked.max_timestamp()), plain.iter().map(|record| record.timestamp).max());
        prop_assert_eq!(checked.header().partition_leader_epoch, 4);
        let back = read(&checked.to_bytes(9_000, 4)).unwrap();
        prop_assert_eq!(back.iter().map(Plain::from).collect::<Vec<_>>(), plain);
        prop_assert_eq!(back[0].offset, 9_000);
    }
}

/// The other crate stores headers in a map.
fn with_distinct_header_keys(mut records: Vec<Plain>) -> Vec<Plain> {
    for record in &mut records {
        for (index, (key, _)) in record.headers.iter_mut().enumerate() {
            key.push_str(&index.to_string());
        }
    }
    records
}

fn their_record(record: &Plain, index: i32) -> theirs::Record {
    let headers: IndexMap<_, _> = record
        .headers
        .iter()
        .map(|(key, value)| {
            let key = StrBytes::from_string(key.clone());
            (key, value.clone().map(Bytes::from))
        })
        .collect();
    theirs::Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: 4,
        producer_id: 77,
        producer_epoch: 3,
        timestamp_type: theirs::TimestampType::Creation,
        offset: 9_000 + i64::from(index),
        sequence: 500 + index,
        timestamp: record.timestamp,
        key: record.key.clone().map(Bytes::from),
        value: record.value.clone().map(Bytes::from),
        headers,
    }
}
