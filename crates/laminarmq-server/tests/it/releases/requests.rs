//! Checks with Kafka's requests what the command line does not show.

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::OffsetFetchRequest;
use laminarmq_testkit::{BrokerProcess, Client, Deadline, eventually};

use super::WAIT_SECONDS;
use super::manifest::Manifest;

/// Asks the nodes in turn until the leader or the coordinator has responded.
fn ask_in_turn<T>(nodes: &[BrokerProcess], ask: impl Fn(Client) -> Option<T>) -> T {
    eventually("a response", Deadline::seconds(WAIT_SECONDS), || {
        let connect = |node: &BrokerProcess| Client::connect(node.addr()).expect("a connection");
        nodes.iter().map(connect).find_map(&ask)
    })
}

pub(super) fn offsets_have_their_metadata(nodes: &[BrokerProcess], manifest: &Manifest) {
    for offset in &manifest.offsets {
        let request = OffsetFetchRequest {
            group_id: offset.group.clone(),
            topics: None,
            ..OffsetFetchRequest::default()
        };
        let topics = ask_in_turn(nodes, |mut client| {
            let response = client.call(7, &request).expect("a response");
            (response.error_code == ErrorCode::NONE).then_some(response.topics)
        });
        let found = topics
            .into_iter()
            .filter(|topic| topic.name == offset.topic)
            .flat_map(|topic| topic.partitions)
            .find(|partition| partition.partition_index == offset.partition);
        let metadata = found.expect("an offset").metadata.unwrap_or_default();
        // The client that wrote the fixtures appends a NUL.
        assert_eq!(metadata.trim_end_matches('\0'), offset.metadata);
    }
}

/// The last batch of an idempotent producer is sent again, and gets the offset that it had.
pub(super) fn a_retry_is_not_stored_again(nodes: &[BrokerProcess], manifest: &Manifest) {
    let offset = manifest.last_order();
    let retried = ask_in_turn(nodes, |mut client| {
        let fetched = client.fetch("orders", 0, offset).expect("a response");
        let mut batch = fetched.records.into_bytes().to_vec();
        // A producer sends the base offset 0. It is the first field, and outside the checksum.
        batch.get_mut(..size_of::<i64>())?.fill(0);
        let sent = client.send_batch("orders", 0, -1, batch.into());
        sent.expect("the batch is sent");
        let (_, response) = client.receive_ack().expect("a response")?;
        (response.error_code == ErrorCode::NONE).then_some(response.base_offset)
    });
    assert_eq!(retried, offset);
}
