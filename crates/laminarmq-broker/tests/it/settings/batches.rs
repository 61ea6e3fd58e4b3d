//! Topic configs that change or reject batches.

use crate::common::*;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{Compression, batches};
use laminarmq_kafka::messages::ProduceRequest;

#[tokio::test(flavor = "multi_thread")]
async fn batches_are_stored_with_the_codec_of_the_topic_in_order() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    for (name, want) in ["uncompressed", "gzip", "snappy", "lz4", "zstd"]
        .into_iter()
        .zip(Compression::ALL)
    {
        client.create(name, 1, &[("compression.type", name)]).await;
        // Pipelined: the batch that needs no conversion must not be appended before the others.
        for sent in Compression::ALL {
            let batch = batch_of(sent, 1000, &[sent.name()]);
            client
                .send(9, &produce_request(name, &[(0, batch)], -1))
                .await;
        }
        for _ in Compression::ALL {
            client.receive::<ProduceRequest>(9).await;
        }
        let fetched = client.fetch(name, 0, 0).await;
        assert_eq!(values(&fetched), Compression::ALL.map(Compression::name));
        for batch in batches(fetched.records.into_bytes()) {
            assert_eq!(batch.unwrap().header().attributes.codec(), Ok(want));
        }
    }
    let small = batch_of(Compression::Zstd, 1000, &[&"x".repeat(2 << 20)]);
    let produced = client.produce("uncompressed", 0, small).await;
    assert_eq!(produced.error_code, ErrorCode::MESSAGE_TOO_LARGE);
}
