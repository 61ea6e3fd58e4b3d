//! Requests whose checks wait for other nodes.

use super::Trio;
use crate::common::{batch, create_request, in_time, produce_request};
use futures_util::FutureExt;
use laminarmq_kafka::messages::ProduceRequest;
use laminarmq_kafka::{ErrorCode, encode_request};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn response_does_not_wait_for_the_schema_of_a_later_batch() {
    let mut trio = Trio::start().await;
    let mut client = trio.client(1).await;
    let mut create = create_request("t", 1, &[("schema.validation", "value")]);
    create.topics[0].replication_factor = 3;
    let creating = async {
        while client.ask(7, &create).await.topics[0].error_code == ErrorCode::NOT_CONTROLLER {}
    };
    in_time("a controller", creating).await;
    trio.until_whole().await;
    trio.stop(2).await;
    trio.stop(3).await;
    // There is no partition 9. Without a majority, the node cannot find out whether the schema exists.
    let frames = [9, 0].map(|partition| {
        let produce = produce_request("t", &[(partition, batch(&["\0\0\0\0\x07"]))], -1);
        let pieces = encode_request(9, partition, None, &produce).unwrap();
        pieces.concat()
    });
    client.write(&frames.concat()).await;
    assert_eq!(client.receive::<ProduceRequest>(9).await.0, 9);
    // Responses that are complete together arrive together.
    assert_eq!(client.receive_frame().now_or_never(), None);
    drop(client);
    trio.stop_all().await;
}
