//! The load during the recording of a broker.
//!
//! Each partition has one producer, which sends the batches of one stream in order, with several requests in
//! flight. Those of odd partitions use `acks=1`, and the others `acks=all`.
//! At the same time one client creates topics, appends to them and deletes them, and another client
//! reads the end offsets of the partitions.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use laminarmq_kafka::ErrorCode;

use super::content::{self, Stream};
use super::journal::{Journal, Operation};
use crate::{Client, Deadline};

/// A topic that exists during the whole recording.
struct PermanentTopic {
    name: &'static str,
    partitions: i32,
    segment_bytes: &'static str,
}

const PERMANENT: [PermanentTopic; 3] = [
    PermanentTopic {
        name: "short",
        partitions: 2,
        segment_bytes: "16384",
    },
    PermanentTopic {
        name: "long",
        partitions: 4,
        segment_bytes: "262144",
    },
    PermanentTopic {
        name: content::DIRECT_TOPIC,
        partitions: 1,
        segment_bytes: "16777216",
    },
];
/// The name of the topics that are created and deleted in a loop.
const TEMPORARY: &str = "temporary";
const TEMPORARY_PARTITIONS: i32 = 2;
const TEMPORARY_SEGMENT_BYTES: &str = "4096";
/// Number of batches for each partition of a temporary topic.
const TEMPORARY_BATCHES: u32 = 4;
/// More than the number of temporary topics in one run.
const INCARNATIONS: u32 = 10_000;
/// Timeout for the leader election of a topic's partitions.
const LEADER_SECONDS: u64 = 60;
/// Timeout for the next acknowledgement.
const PAUSE_SECONDS: u64 = 120;
/// Maximum number of requests in flight on each connection.
const IN_FLIGHT_MAX: usize = 4;

/// The end condition of the load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Until {
    /// Each producer has received this number of acknowledgements.
    Acknowledged(u32),
    /// The connections are broken because the broker was killed.
    Broken,
}

/// One run of the load, against one run of the broker.
#[derive(Debug)]
pub(crate) struct Load<'a> {
    pub(crate) run: usize,
    pub(crate) addr: SocketAddr,
    pub(crate) journal: &'a Journal,
    pub(crate) until: Until,
    /// Number of batches acknowledged so far.
    pub(crate) acknowledged: &'a AtomicUsize,
}

impl Load<'_> {
    /// Creates the permanent topics.
    pub(crate) fn create_topics(&self) {
        let mut client = self.connect().expect("the broker accepts connections");
        for topic in &PERMANENT {
            client
                .create(topic.name, 0, topic.partitions, topic.segment_bytes)
                .expect("a CreateTopics response");
        }
    }

    /// Runs the load until its end condition holds.
    pub(crate) fn run(&self) {
        let producing = AtomicBool::new(true);
        thread::scope(|scope| {
            let mut producers = Vec::new();
            for topic in &PERMANENT {
                for partition in 0..topic.partitions {
                    producers
                        .push(scope.spawn(move || self.judge(self.produce(topic.name, partition))));
                }
            }
            producers.push(scope.spawn(|| self.judge(self.create_and_delete())));
            let watcher = scope.spawn(|| self.judge(self.watch(&producing)));
            let ended: Vec<_> = producers.into_iter().map(|thread| thread.join()).collect();
            producing.store(false, Ordering::Relaxed);
            for ended in ended.into_iter().chain([watcher.join()]) {
                ended.expect("the load does not panic");
            }
        });
    }

    /// Reads the end offsets of the permanent topics in a loop.
    fn watch(&self, producing: &AtomicBool) -> io::Result<()> {
        let mut client = self.connect()?;
        for topic in &PERMANENT {
            client.wait_for_leaders(topic.name, topic.partitions)?;
        }
        while producing.load(Ordering::Relaxed) {
            let acknowledged = self.acknowledged.load(Ordering::Relaxed);
            for topic in &PERMANENT {
                for partition in 0..topic.partitions {
                    client.end_offset(topic.name, 0, partition)?;
                }
            }
            let goes_on = || {
                let more = self.acknowledged.load(Ordering::Relaxed) > acknowledged;
                (more || !producing.load(Ordering::Relaxed)).then_some(())
            };
            let waited = Deadline::seconds(PAUSE_SECONDS).wait_for("acknowledgements", goes_on);
            waited.map_err(io::Error::other)?;
        }
        Ok(())
    }

    fn judge(&self, ended: io::Result<()>) {
        match (ended, self.until) {
            (Ok(()), _) | (Err(_), Until::Broken) => {}
            (Err(error), Until::Acknowledged(_)) => panic!("the load was interrupted: {error}"),
        }
    }

    fn count(&self) -> u32 {
        match self.until {
            Until::Acknowledged(count) => count,
            Until::Broken => u32::MAX,
        }
    }

    fn produce(&self, topic: &str, partition: i32) -> io::Result<()> {
        let mut client = self.connect()?;
        let partitions = PERMANENT.iter().find(|permanent| permanent.name == topic);
        client.wait_for_leaders(topic, partitions.map_or(0, |topic| topic.partitions))?;
        client.end_offset(topic, 0, partition)?;
        client.produce(topic, 0, partition, self.count())?;
        client.end_offset(topic, 0, partition)
    }

    fn create_and_delete(&self) -> io::Result<()> {
        let mut client = self.connect()?;
        let run = u32::try_from(self.run).expect("a few runs");
        if run > 0 {
            // The previous run may have left a topic.
            client.delete(TEMPORARY, run * INCARNATIONS - 1)?;
        }
        let rounds = match self.until {
            Until::Acknowledged(count) => count.div_ceil(TEMPORARY_BATCHES * 4),
            Until::Broken => INCARNATIONS,
        };
        for round in 0..rounds {
            let incarnation = run * INCARNATIONS + round;
            client.create(
                TEMPORARY,
                incarnation,
                TEMPORARY_PARTITIONS,
                TEMPORARY_SEGMENT_BYTES,
            )?;
            for partition in 0..TEMPORARY_PARTITIONS {
                client.produce(TEMPORARY, incarnation, partition, TEMPORARY_BATCHES)?;
                client.end_offset(TEMPORARY, incarnation, partition)?;
            }
            client.delete(TEMPORARY, incarnation)?;
        }
        Ok(())
    }

    fn connect(&self) -> io::Result<Journaling<'_>> {
        let client = Client::connect(self.addr)?;
        let peer = client.local_addr()?.to_string();
        Ok(Journaling {
            client,
            peer,
            load: self,
        })
    }
}

/// A client that records its requests and their responses in the journal.
struct Journaling<'a> {
    client: Client,
    peer: String,
    load: &'a Load<'a>,
}

impl Journaling<'_> {
    fn record(&self, operation: Operation) -> usize {
        let Load { run, journal, .. } = self.load;
        journal.record(*run, &self.peer, self.client.next_correlation(), operation)
    }

    fn create(
        &mut self,
        topic: &str,
        incarnation: u32,
        partitions: i32,
        segment_bytes: &str,
    ) -> io::Result<()> {
        let place = self.record(Operation::CreateTopic {
            topic: topic.to_owned(),
            incarnation,
            partitions,
        });
        let configs = [("flush", "sync"), ("segment.bytes", segment_bytes)];
        let error = self.client.try_create_topic(topic, partitions, &configs)?;
        self.load.journal.answered(place);
        self.expect(error)?;
        self.wait_for_leaders(topic, partitions)
    }

    fn wait_for_leaders(&mut self, topic: &str, partitions: i32) -> io::Result<()> {
        let led = Deadline::seconds(LEADER_SECONDS).wait_for("leaders", || {
            match self.client.is_led(topic, partitions) {
                Ok(false) => None,
                Ok(true) => Some(Ok(())),
                Err(error) => Some(Err(error)),
            }
        });
        led.expect("every partition gets a leader")
    }

    fn delete(&mut self, topic: &str, incarnation: u32) -> io::Result<()> {
        let place = self.record(Operation::DeleteTopic {
            topic: topic.to_owned(),
            incarnation,
        });
        let error = self.client.delete_topic(topic)?;
        self.load.journal.answered(place);
        if error == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
            return Ok(());
        }
        self.expect(error)
    }

    fn end_offset(&mut self, topic: &str, incarnation: u32, partition: i32) -> io::Result<()> {
        let place = self.record(Operation::EndOffset {
            topic: topic.to_owned(),
            incarnation,
            partition,
        });
        self.client.end_offset(topic, partition)?;
        self.load.journal.answered(place);
        Ok(())
    }

    /// Sends the batches `0..count` of a stream, and checks that they are acknowledged in order.
    fn produce(
        &mut self,
        topic: &str,
        incarnation: u32,
        partition: i32,
        count: u32,
    ) -> io::Result<()> {
        let stream = Stream {
            run: self.load.run,
            topic: topic.to_owned(),
            incarnation,
            partition,
        };
        let acks = if partition % 2 == 0 { -1 } else { 1 };
        let mut in_flight = std::collections::VecDeque::new();
        let mut number = 0;
        while number < count || !in_flight.is_empty() {
            while number < count && in_flight.len() < IN_FLIGHT_MAX {
                let operation = Operation::Produce {
                    stream: stream.clone(),
                    number,
                };
                let place = self.record(operation);
                let batch = content::batch(&stream, number);
                let sent = self.client.send_batch(topic, partition, acks, batch)?;
                in_flight.push_back((place, sent));
                number += 1;
            }
            let Some((correlation, ack)) = self.client.receive_ack()? else {
                return Err(io::ErrorKind::UnexpectedEof.into());
            };
            let (place, sent) = in_flight.pop_front().expect("a request is in flight");
            assert_eq!(
                correlation, sent,
                "responses arrive in the order of requests"
            );
            self.load.journal.answered(place);
            self.expect(ack.error_code)?;
            self.load.acknowledged.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Fails on an error response: this load gives the broker no reason to reject a request.
    fn expect(&self, error: ErrorCode) -> io::Result<()> {
        assert_eq!(error, ErrorCode::NONE, "the broker rejected a request");
        Ok(())
    }
}
