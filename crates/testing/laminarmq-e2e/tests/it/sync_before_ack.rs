//! Under strace: with `flush=sync` each response is sent after a completed sync of the partition's data, in its segment or in the journal,
//! and of its name.

use std::net::SocketAddr;
use std::path::Path;

use bytes::Bytes;
use laminarmq_e2e::load;
use laminarmq_e2e::trace::{Responses, STRACE, Watch, responses};
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord};
use laminarmq_testkit::strace::{Call, Trace, parse};
use laminarmq_testkit::{BrokerBuilder, Client, Deadline, TestDir, eventually};

const TOPIC: &str = "synced";
const SENDS: i32 = 100;

/// Builds a batch from the number of its first record.
type Batch = fn(u64) -> Bytes;

fn short_batch(number: u64) -> Bytes {
    load::batch(0, number)
}

/// It is too long for the journal.
fn long_batch(_number: u64) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None);
    let value = vec![b'x'; 100_000];
    let record = NewRecord {
        value: Some(&value),
        ..NewRecord::default()
    };
    builder.push(&record).expect("it fits into a batch");
    builder.build()
}

#[test]
fn responses_to_long_batches_are_sent_after_the_sync_of_the_segment() {
    let (judged, sent) = traced_sends("sync", long_batch);
    assert_eq!(judged.violation(sent), None);
    let is_in_segment = judged.responses.iter().all(|it| it.wrote && it.synced);
    assert!(is_in_segment, "{judged:?}");
}

#[test]
fn with_flush_sync_responses_are_sent_after_the_sync() {
    let (judged, sent) = traced_sends("sync", short_batch);
    println!(
        "flush=sync: {} responses, {} writes, {} syncs",
        judged.responses.len(),
        judged.writes,
        judged.syncs
    );
    assert_eq!(judged.violation(sent), None);
}

/// The same check on a broker that does not sync: it must fail.
#[test]
fn with_flush_os_responses_are_sent_before_a_sync() {
    let (judged, sent) = traced_sends("os", short_batch);
    let unsynced = judged
        .responses
        .iter()
        .filter(|response| !response.synced)
        .count();
    println!(
        "flush=os: {} responses, {unsynced} of them before a sync",
        judged.responses.len()
    );
    assert_eq!(judged.responses.len(), sent.len());
    assert!(
        judged.responses.iter().all(|response| response.wrote),
        "written before the response"
    );
    assert!(unsynced > 0 && judged.violation(sent).is_some());
}

/// The killed broker may have created the directory of a partition without syncing its name. A power loss would then remove that.
#[test]
fn names_that_a_killed_broker_has_left_are_synced_before_anything_is_written() {
    let dir = TestDir::new("sync-after-kill");
    let data = dir.join("data");
    let mut killed = BrokerBuilder::new(&data).start();
    send(killed.addr(), "sync", short_batch);
    killed.kill9();

    let (trace, ()) = traced(&dir, |_| ());
    let data = data.canonicalize().expect("the data directory exists");
    let has_state =
        |call: &Call| call.target().ends_with("/raft-state") || call.target().ends_with(".log");
    let first_write = |call: &&Call| call.name.contains("write") && has_state(call);
    let early = trace.calls.iter().take_while(|call| !first_write(call));
    let synced = Vec::from_iter(
        early
            .filter(|call| call.name == "fsync")
            .map(|call| Path::new(call.target())),
    );
    for directory in [data.join("topics"), data] {
        assert!(synced.contains(&&*directory), "{directory:?}: {synced:?}");
    }
}

/// Runs a broker under strace while `work` lasts.
fn traced<T>(dir: &TestDir, work: impl FnOnce(SocketAddr) -> T) -> (Trace, T) {
    let output = dir.join("trace");
    let output_text = output.to_str().expect("a path in UTF-8");
    let wrapper = [&STRACE[..], &[output_text]].concat();
    let mut broker = BrokerBuilder::new(&dir.join("data"))
        .wrapper(&wrapper)
        .start();

    let result = work(broker.addr());
    broker.sigterm();
    assert!(
        broker.wait_for_exit().success(),
        "a clean shutdown of the traced broker"
    );
    let trace = eventually("strace exits", Deadline::seconds(60), || {
        let trace = std::fs::read_to_string(&output).expect("the trace is read");
        trace
            .trim_end()
            .ends_with("+++ exited with 0 +++")
            .then_some(trace)
    });
    (parse(&trace).expect("a trace"), result)
}

/// Sends batches one after another, each with acks=all, to a broker under strace.
fn traced_sends(flush: &str, batch: Batch) -> (Responses, std::ops::Range<i32>) {
    let dir = TestDir::new("sync-before-ack");
    let data = dir.join("data");
    let (trace, (addr, sent)) = traced(&dir, |addr| (addr, send(addr, flush, batch)));

    let data = data.canonicalize().expect("the data directory exists");
    let directory = format!("{}/topics/{TOPIC}-0/", data.display());
    let journal = format!("{}/journal-", data.display());
    let watch = Watch {
        directory: &directory,
        suffix: ".log",
        journal: &journal,
        listener: &addr.to_string(),
        correlations: sent.clone(),
    };
    (responses(&trace, &watch), sent)
}

/// Returns the correlation ids of the requests.
fn send(addr: SocketAddr, flush: &str, batch: Batch) -> std::ops::Range<i32> {
    let mut client = Client::connect(addr).expect("connected");
    client.create_topic(TOPIC, 1, &[("flush", flush)]);
    let first = client.next_correlation();
    let mut number = 0;
    for _ in 0..SENDS {
        client.produce(TOPIC, 0, batch(number));
        number += u64::from(load::batch_count(number));
    }
    first..client.next_correlation()
}
