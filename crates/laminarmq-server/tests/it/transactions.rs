//! `laminarmq transaction`, and lists that lack a coordinator.

use std::fs;
use std::path::Path;

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord, ProducerStamp};
use laminarmq_kafka::messages::add_partitions_to_txn::AddPartitionsToTxnTopic;
use laminarmq_kafka::messages::find_coordinator::KEY_TYPE_TRANSACTION;
use laminarmq_kafka::messages::{
    AddPartitionsToTxnRequest, EndTxnRequest, FindCoordinatorRequest, InitProducerIdRequest,
    ProduceRequest,
};
use laminarmq_testkit::{Client, Deadline, eventually, produce_request};
use serde_json::{Value, json};

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::words;

const ID: &str = "billing";

/// A transaction with partition 0 of the topic `t`.
struct Transaction {
    client: Client,
    producer_id: i64,
    producer_epoch: i16,
}

impl Transaction {
    fn begin(broker: &Broker) -> Self {
        let mut client =
            Client::connect(broker.address.parse().expect("an address")).expect("connects");
        let find = FindCoordinatorRequest {
            key: ID.into(),
            key_type: KEY_TYPE_TRANSACTION,
            ..Default::default()
        };
        let init = InitProducerIdRequest {
            transactional_id: Some(ID.into()),
            transaction_timeout_ms: 600_000,
            ..Default::default()
        };
        let producer = eventually("a producer", Deadline::seconds(60), || {
            client.call(3, &find).expect("a response");
            Some(client.call(4, &init).expect("a response")).filter(|it| it.error_code.is_none())
        });
        let add = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: ID.into(),
            v3_and_below_producer_id: producer.producer_id,
            v3_and_below_producer_epoch: producer.producer_epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: "t".into(),
                partitions: vec![0],
            }],
        };
        client.call(3, &add).expect("a response");
        Self {
            client,
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
        }
    }

    /// Writes the first record of this epoch of the producer.
    fn write(&mut self, value: &str) {
        let mut batch = BatchBuilder::new(Compression::None);
        batch.set_producer(Some(ProducerStamp {
            id: self.producer_id,
            epoch: self.producer_epoch,
            base_sequence: 0,
        }));
        let record = NewRecord {
            timestamp: -1,
            value: Some(value.as_bytes()),
            ..NewRecord::default()
        };
        batch.push(&record).expect("a small record");
        let request = ProduceRequest {
            transactional_id: Some(ID.into()),
            ..produce_request("t", 0, -1, batch.build_transactional())
        };
        let response = self.client.call(9, &request).expect("a response");
        let result = &response.responses[0].partition_responses[0];
        assert_eq!(result.error_code, ErrorCode::NONE, "{result:?}");
    }

    fn commit(mut self) -> ErrorCode {
        let request = EndTxnRequest {
            transactional_id: ID.into(),
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            committed: true,
        };
        self.client
            .call(3, &request)
            .expect("a response")
            .error_code
    }
}

fn start(directory: &Path) -> Broker {
    let broker = Broker::start(directory);
    broker.ok(&["topic", "create", "t"]);
    broker
}

#[track_caller]
fn transaction(broker: &Broker, arguments: &[&str]) -> Value {
    let text = broker.ok(&[&["transaction"], arguments, &["--json"]].concat());
    serde_json::from_str(&text).expect("JSON")
}

#[test]
fn only_committed_records_are_read_after_a_kill() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = start(dir.path());
    Transaction::begin(&broker).write("aborted");
    // A new producer with the same id aborts the open transaction.
    let mut second = Transaction::begin(&broker);
    second.write("committed");
    assert_eq!(second.commit(), ErrorCode::NONE);
    drop(broker);

    let broker = Broker::start(dir.path());
    assert_eq!(broker.ok(&words("consume t -o start -n 1")), "committed\n");
    let all = broker.ok(&words(
        "consume t -o start -e --isolation-level read_uncommitted",
    ));
    assert_eq!(all, "aborted\ncommitted\n");
}

#[test]
fn an_abort_needs_a_confirmation_and_fences_the_producer() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = start(dir.path());
    let open = Transaction::begin(&broker);
    assert!(
        broker
            .fails(&["transaction", "abort", ID])
            .contains("--yes")
    );
    assert_eq!(
        transaction(&broker, &["abort", ID, "--dry-run"])["aborted"],
        false
    );
    let described = transaction(&broker, &["describe", ID]);
    assert_eq!(described["state"], "Ongoing");
    assert_eq!(described["partitions"], json!(["t/0"]));
    assert_eq!(
        transaction(&broker, &["abort", ID, "--yes"])["aborted"],
        true
    );
    assert_eq!(open.commit(), ErrorCode::PRODUCER_FENCED);
    assert_eq!(transaction(&broker, &["list"]), json!([]));
    let described = transaction(&broker, &["describe", ID]);
    assert_eq!(described["age_seconds"], Value::Null);
    assert_eq!(described["overdue"], false);
}

#[test]
fn an_abort_creates_no_id_and_leaves_a_committed_transaction() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = start(dir.path());
    let abort = ["transaction", "abort", ID, "--yes"];
    for command in [&abort[..], &["transaction", "describe", ID]] {
        let error = broker.fails(command);
        assert!(error.contains("there is no such id"), "{error}");
    }
    let open = Transaction::begin(&broker);
    let epoch = open.producer_epoch;
    assert_eq!(open.commit(), ErrorCode::NONE);
    assert!(broker.fails(&abort).contains("has committed"));
    assert_eq!(
        transaction(&broker, &["describe", ID])["producer_epoch"],
        epoch
    );
}

/// Flips a bit in the first entry with [`ID`] of each log.
fn corrupt(directory: &Path) {
    for entry in fs::read_dir(directory).expect("readable") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            corrupt(&path);
        } else if path.extension().is_some_and(|it| it == "log") {
            let mut bytes = fs::read(&path).expect("readable");
            if let Some(at) = bytes.windows(ID.len()).position(|it| it == ID.as_bytes()) {
                bytes[at] ^= 1;
                fs::write(&path, bytes).expect("written");
            }
        }
    }
}

#[test]
fn a_list_that_lacks_a_coordinator_fails_although_all_nodes_respond() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = start(dir.path());
    for _ in 0..3 {
        broker.produce(&["t"], b"record");
        broker.ok(&["group", "seek", ID, "--topic", "t", "--to", "end"]);
        assert_eq!(Transaction::begin(&broker).commit(), ErrorCode::NONE);
    }
    broker.stop();
    corrupt(&dir.path().join("data/topics"));
    let broker = Broker::start(dir.path());
    for (kind, topic) in [
        ("transaction", "__transaction_state"),
        ("group", "__consumer_offsets"),
    ] {
        let error = broker.fails(&[kind, "list"]);
        assert!(
            error.contains(&format!("of `{topic}` (no coordinator)")),
            "{error}"
        );
    }
}
