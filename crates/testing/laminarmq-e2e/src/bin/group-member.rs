//! A consumer group member in its own process: a librdkafka consumer with a journal of the records that it
//! read.
//!
//!     group-member ADDRESS TOPIC GROUP STRATEGY JOURNAL
//!
//! The strategy is a list of classic assignors, or `consumer` for the consumer protocol.
//!
//! It writes the offset of a record to its journal before it commits an offset after it, and leaves the group
//! at the end of its standard input. `laminarmq_e2e::group_journal` describes the journal.

use std::io::{self, Read};
use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use laminarmq_e2e::group_journal::{MemberEvent, MemberJournal};
use rdkafka::client::ClientContext;
use rdkafka::config::{ClientConfig, RDKafkaLogLevel};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext, Rebalance};
use rdkafka::error::KafkaError;
use rdkafka::message::Message;

/// Number of records between two commits.
const RECORDS_PER_COMMIT: usize = 50;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("group-member: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Records the assignments of the member in its journal.
struct Context {
    journal: Arc<Mutex<MemberJournal>>,
}

impl ClientContext for Context {
    // Connection errors are expected while the coordinator is down.
    fn log(&self, _: RDKafkaLogLevel, _: &str, _: &str) {}
    fn error(&self, _: KafkaError, _: &str) {}
}

impl ConsumerContext for Context {
    fn post_rebalance(&self, consumer: &BaseConsumer<Self>, _: &Rebalance<'_>) {
        let Ok(assignment) = consumer.assignment() else {
            return;
        };
        let mut partitions: Vec<i32> = assignment
            .elements()
            .iter()
            .map(|element| element.partition())
            .collect();
        partitions.sort_unstable();
        let mut journal = self.journal.lock().unwrap_or_else(PoisonError::into_inner);
        journal
            .write(&MemberEvent::Assigned(partitions))
            .expect("the journal can be written");
    }
}

fn run(arguments: &[String]) -> Result<(), Box<dyn std::error::Error>> {
    let [addr, topic, group, strategy, path] = arguments else {
        return Err("expected ADDRESS TOPIC GROUP STRATEGY JOURNAL".into());
    };
    let journal = Arc::new(Mutex::new(MemberJournal::create(Path::new(path))?));
    let context = Context {
        journal: Arc::clone(&journal),
    };
    let mut config = ClientConfig::new();
    match strategy.as_str() {
        "consumer" => config.set("group.protocol", strategy),
        classic => config
            .set("partition.assignment.strategy", classic)
            .set("session.timeout.ms", "6000")
            .set("heartbeat.interval.ms", "500"),
    };
    let consumer: BaseConsumer<Context> = config
        .set("bootstrap.servers", addr)
        .set("group.id", group)
        .set("enable.auto.commit", "false")
        .set("enable.auto.offset.store", "false")
        .set("auto.offset.reset", "earliest")
        .set("reconnect.backoff.max.ms", "500")
        .set("fetch.wait.max.ms", "100")
        .create_with_context(context)?;
    consumer.subscribe(&[topic])?;

    let leave = Arc::new(AtomicBool::new(false));
    let leaving = Arc::clone(&leave);
    thread::spawn(move || {
        let _ = io::stdin().read_to_end(&mut Vec::new());
        leaving.store(true, Ordering::SeqCst);
    });
    let mut since_commit = 0;
    while !leave.load(Ordering::SeqCst) {
        let polled = consumer.poll(Duration::from_millis(100));
        let idle = polled.is_none();
        if let Some(Ok(message)) = polled {
            let read = MemberEvent::Read {
                partition: message.partition(),
                offset: message.offset(),
            };
            let mut journal = journal.lock().unwrap_or_else(PoisonError::into_inner);
            journal.write(&read)?;
            drop(journal);
            // An error means that the partition was revoked meanwhile.
            let _ = consumer.store_offset_from_message(&message);
            since_commit += 1;
        }
        if since_commit >= RECORDS_PER_COMMIT || (idle && since_commit > 0) {
            // A rejected commit (during a rebalance) is retried, because a member does not reread the
            // partitions that it keeps over a rebalance. For revoked partitions, their new owner commits.
            if consumer.commit_consumer_state(CommitMode::Sync).is_ok() {
                since_commit = 0;
            }
        }
    }
    if since_commit > 0 {
        let _ = consumer.commit_consumer_state(CommitMode::Sync);
    }
    drop(consumer);
    Ok(())
}
