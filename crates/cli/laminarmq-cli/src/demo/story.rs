//! The first minute: a topic fills with events, a node joins, the leader of a partition is killed, and every acknowledged event is
//! read back.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use laminarmq_client::clock;
use laminarmq_client::{
    Acks, Assignment, Client, ClientOptions, Consumer, Missing, NewTopic, Producer,
    ProducerOptions, Topic,
};
use laminarmq_kafka::batch::{Compression, NewRecord};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{Out, bold, human, styled};

use super::events::{event, number_of};
use super::nodes::Node;
use super::{JOINER, Place};
use crate::moves;
use crate::values::address::{self, Brokers};

pub(super) const TOPIC: &str = "orders";
const PARTITIONS: i32 = 4;
/// Events that are written together; the next ones follow when all of them are acknowledged.
const AT_ONCE: u64 = 250;
/// The pause between them: about a thousand events per second.
const PAUSE: Duration = Duration::from_millis(230);
/// Events between two lines of output.
const SHOWN_EVERY: u64 = 1000;
/// Lines of output between two changes of the cluster.
const LINES_PER_CHAPTER: u64 = 2;
/// About a minute.
const CHAPTERS_TO_MOVE_MAX: u32 = 30;

/// Plays the story with the running `nodes`.
pub(super) async fn play(place: &Place, nodes: &mut Vec<Node>) -> Result<(), Failure> {
    let Brokers(brokers) = address::parse_brokers(&place.brokers()).map_err(Failure::failed)?;
    let client = Client::connect(&brokers, ClientOptions::default()).await?;
    let topic = NewTopic {
        name: String::from(TOPIC),
        partitions: Some(PARTITIONS),
        replicas: Some(3),
        configs: Vec::new(),
    };
    client.create_topic(&topic, false).await?;
    let mut story = Story {
        out: Out::stdout(),
        began: clock::now(),
        acknowledged: 0,
        client,
    };
    story.say(format_args!(
        "topic `{TOPIC}` has {PARTITIONS} partitions, each with a replica on every node"
    ))?;
    story.say("an order is acknowledged when two of the three nodes have synced it to disk")?;
    story.write_chapter().await?;

    story.title(format_args!(
        "laminarmq serve --join {}: node {JOINER} joins and takes its share",
        place.kafka(1)
    ))?;
    nodes.push(Node::start(&place.program, place, JOINER)?);
    nodes[usize::from(JOINER) - 1].ready().await?;
    story.write_until_moved().await?;

    let topic = story.topic().await?;
    let partition = &topic.partitions[0];
    let leader = partition
        .leader
        .and_then(|id| u16::try_from(id).ok())
        .unwrap_or(1);
    let victim = nodes.iter_mut().find(|node| node.id == leader);
    let victim = victim.expect("the leader is one of the nodes");
    let pid = victim.pid().unwrap_or(0);
    story.title(format_args!(
        "kill -9 {pid}: node {leader}, the leader of partition {}, is gone",
        partition.index
    ))?;
    let killed = clock::now();
    // An error means that the process has ended already.
    let _ = victim.child.kill().await;
    story.write(AT_ONCE).await?;
    let pause = human::duration(clock::now() - killed);
    let topic = story.topic().await?;
    let successor = topic.partitions[0].leader.unwrap_or(-1);
    story.say(format_args!(
        "node {successor} leads the partition now; writing continued after {pause}"
    ))?;
    story.write_chapter().await?;

    story.title(format_args!(
        "node {leader} starts again and copies the records that it is missing"
    ))?;
    *victim = Node::start(&place.program, place, leader)?;
    victim.ready().await?;
    story.write_chapter().await?;
    story.check().await
}

struct Story {
    out: Out,
    began: Instant,
    /// The number of acknowledged events, and the number of the next one.
    acknowledged: u64,
    client: Client,
}

impl Story {
    fn say(&mut self, text: impl std::fmt::Display) -> Result<(), Failure> {
        self.out.line(text)?;
        self.out.flush()
    }

    fn title(&mut self, text: impl std::fmt::Display) -> Result<(), Failure> {
        let text = bold(text, styled(self.out.is_terminal()));
        self.out.bytes(format!("\n{text}\n").as_bytes())?;
        self.out.flush()
    }

    async fn topic(&self) -> Result<Topic, Failure> {
        Ok(self.client.topic(TOPIC, Missing::Refuse).await?)
    }

    async fn write_chapter(&mut self) -> Result<(), Failure> {
        self.write_until((self.acknowledged / SHOWN_EVERY + LINES_PER_CHAPTER) * SHOWN_EVERY)
            .await
    }

    /// Writes until the new node has replicas, and no partition moves.
    async fn write_until_moved(&mut self) -> Result<(), Failure> {
        for _ in 0..CHAPTERS_TO_MOVE_MAX {
            self.write_chapter().await?;
            let has_begun = self
                .topic()
                .await?
                .partitions
                .iter()
                .any(|it| it.replicas.contains(&JOINER.into()));
            if has_begun && self.client.moves().await?.is_empty() {
                for it in self.topic().await?.partitions {
                    self.say(format_args!(
                        "partition {} is on the nodes {}",
                        it.index,
                        moves::list(&it.replicas)
                    ))?;
                }
                return Ok(());
            }
        }
        Err(Failure::failed("no partition has moved to the new node")
            .hint("check that the disk has free space"))
    }

    async fn write_until(&mut self, end: u64) -> Result<(), Failure> {
        while self.acknowledged < end {
            self.write(AT_ONCE).await?;
            if self.acknowledged.is_multiple_of(SHOWN_EVERY) {
                let time = (clock::now() - self.began).as_secs_f32();
                let count = human::count(self.acknowledged);
                let last = event(self.acknowledged - 1).value;
                self.say(format_args!(
                    "{time:5.1} s {count:>7} acknowledged   {last}"
                ))?;
            }
            clock::pause(PAUSE).await;
        }
        Ok(())
    }

    /// Writes the next events, and waits until all of them are acknowledged.
    async fn write(&mut self, count: u64) -> Result<(), Failure> {
        let topic = self.topic().await?;
        let options = ProducerOptions {
            acks: Acks::All,
            codec: Compression::None,
            linger: Duration::ZERO,
            batch_bytes: 1 << 20,
            first_partition: 0,
        };
        let mut producer = Producer::open(&self.client, &topic, options).await?;
        for number in self.acknowledged..self.acknowledged + count {
            let event = event(number);
            let record = NewRecord {
                timestamp: clock::wall_ms(),
                key: Some(event.key.as_bytes()),
                value: Some(event.value.as_bytes()),
                headers: &[],
            };
            // The summary has the reason of a failure.
            if producer
                .push(&record, None, number, clock::now())
                .await
                .is_err()
            {
                break;
            }
        }
        let summary = producer.finish().await;
        if let Some(unwritten) = summary.failures.first() {
            return Err(unwritten.error.clone().into());
        }
        self.acknowledged += summary.records();
        Ok(())
    }

    /// Reads all events, and compares them with the acknowledged ones.
    async fn check(&mut self) -> Result<(), Failure> {
        self.title("reading all orders back")?;
        let topic = self.topic().await?;
        let bounds = self.client.bounds(TOPIC, &topic.numbers()).await?;
        let all = bounds
            .into_iter()
            .map(|(partition, (from, to))| Assignment {
                partition,
                from,
                to: Some(to),
            });
        let mut consumer = Consumer::open(&self.client, TOPIC, &all.collect::<Vec<_>>());
        let mut found: BTreeMap<u64, u64> = BTreeMap::new();
        while let Some(delivery) = consumer.next().await {
            for record in delivery?.records() {
                let number = record?.value.as_deref().and_then(number_of);
                *found.entry(number.unwrap_or(u64::MAX)).or_default() += 1;
            }
        }
        let lost = (0..self.acknowledged)
            .filter(|number| !found.contains_key(number))
            .count();
        let repeated = found.values().filter(|count| **count > 1).count();
        let acknowledged = human::count(self.acknowledged);
        self.say(format_args!(
            "{acknowledged} acknowledged, {} found: {lost} lost, {repeated} repeated",
            human::count(found.len() as u64)
        ))?;
        if lost + repeated == 0 {
            return Ok(());
        }
        Err(Failure::failed("acknowledged orders were lost or repeated")
            .hint("this is a bug: please report it with the logs of the nodes (--data-dir keeps them)"))
    }
}
