//! A consumer group whose real members join, leave, are killed and frozen. Together they read all records,
//! and the committed offsets never go back.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use laminarmq_e2e::group_journal::{judge_readings, read_journal};
use laminarmq_e2e::librdkafka::{self, Partitions, Rec};
use laminarmq_e2e::{is_long, seed};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_groups::DescribedGroup;
use laminarmq_kafka::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use laminarmq_kafka::messages::offset_fetch::OffsetFetchRequestGroup;
use laminarmq_kafka::messages::{
    DescribeGroupsRequest, IncrementalAlterConfigsRequest, OffsetFetchRequest,
};
use laminarmq_testkit::{
    BrokerProcess, Client, Deadline, Stopwatch, TestDir, eventually, pause, run,
};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use self::Kind::{Java, Rust};

const TOPIC: &str = "shared";
const GROUP: &str = "stress";
const PARTITIONS: i32 = 64;
const MEMBERS_MAX: usize = 20;
const CHAOS: Duration = Duration::from_secs(40);
const CHAOS_LONG: Duration = Duration::from_secs(300);
/// Longer than the session timeout, so that some frozen members lose their partitions.
const FROZEN_MIN_MS: u64 = 500;
const FROZEN_MAX_MS: u64 = 12_000;
const SETTLE_SECONDS: u64 = 120;

#[test]
fn eager_members_read_everything() {
    stress(&[Rust("range,roundrobin")]);
}

#[test]
#[ignore = "ci/all runs it"]
fn cooperative_members_read_everything() {
    stress(&[Rust("cooperative-sticky")]);
}

#[test]
fn members_of_both_protocols_read_everything() {
    stress(&[
        Rust("consumer"),
        Rust("consumer"),
        Rust("cooperative-sticky"),
    ]);
}

#[test]
#[ignore = "ci/all runs it"]
fn members_of_the_consumer_protocol_read_everything() {
    stress(&[Rust("consumer")]);
}

#[test]
#[ignore = "needs Java and KAFKA_CLASSPATH; ci/all runs it"]
fn java_members_of_the_consumer_protocol_read_everything() {
    stress(&[Java("consumer")]);
}

#[test]
#[ignore = "needs Java and KAFKA_CLASSPATH; ci/all runs it"]
fn java_and_librdkafka_members_of_both_protocols_read_everything() {
    stress(&[
        Java("consumer"),
        Java("range"),
        Rust("consumer"),
        Rust("range"),
    ]);
}

/// The client of a member, with its classic assignors or `consumer`.
#[derive(Debug, Clone, Copy)]
enum Kind {
    Rust(&'static str),
    Java(&'static str),
}

impl Kind {
    fn command(self, addr: SocketAddr) -> Command {
        let (mut command, strategy) = match self {
            Rust(strategy) => (Command::new(env!("CARGO_BIN_EXE_group-member")), strategy),
            Java(strategy) => {
                let mut java = Command::new("java");
                java.args([
                    "-Xmx128m",
                    "-XX:+UseSerialGC",
                    "-XX:TieredStopAtLevel=1",
                    "-cp",
                ])
                .arg(
                    std::env::var("KAFKA_CLASSPATH")
                        .expect("the output of `ci/ecosystem/run --classpath`"),
                )
                .arg(concat!(
                    env!("CARGO_MANIFEST_DIR"),
                    "/tests/it/GroupMember.java"
                ));
                (java, strategy)
            }
        };
        command.args([&addr.to_string(), TOPIC, GROUP, strategy]);
        command
    }
}

/// Members of the consumer protocol cannot choose their session timeout.
fn shorten_sessions(addr: SocketAddr) {
    let config = AlterableConfig {
        name: "consumer.session.timeout.ms".to_owned(),
        value: Some("6000".to_owned()),
        ..Default::default()
    };
    let group = AlterConfigsResource {
        resource_type: 32,
        resource_name: GROUP.to_owned(),
        configs: vec![config],
    };
    let response = connect(addr).call(
        1,
        &IncrementalAlterConfigsRequest {
            resources: vec![group],
            ..Default::default()
        },
    );
    assert_eq!(
        response.expect("a response").responses[0].error_code,
        ErrorCode::NONE
    );
}

/// New members are of these kinds in turn.
fn stress(kinds: &'static [Kind]) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed());
    let dir = TestDir::new("group-stress");
    let mut broker = BrokerProcess::start(&dir.join("data"));
    let addr = broker.addr();
    connect(addr).create_topic(TOPIC, PARTITIONS, &[("flush", "os")]);
    shorten_sessions(addr);
    let watch = Watch::start(addr);
    let mut group = Members::new(addr, kinds, &dir);
    let mut sent = 0;

    let chaos = if is_long() { CHAOS_LONG } else { CHAOS };
    let clock = Stopwatch::start();
    let mut changes = BTreeMap::<&str, u32>::new();
    while clock.elapsed() < chaos {
        produce(addr, 5);
        sent += 5;
        let change = match rng.random_range(0..10) {
            0..=3 => group.join(),
            4 => group.leave(&mut rng),
            5..=6 => group.kill(&mut rng),
            7..=8 => group.freeze(&mut rng),
            _ if rng.random_range(0..4) == 0 => {
                broker.kill9();
                broker.restart();
                "broker killed"
            }
            _ => "nothing",
        };
        *changes.entry(change).or_default() += 1;
        group.thaw(clock.elapsed());
        pause(Duration::from_millis(rng.random_range(100..1_000)));
    }
    // Every run loses its coordinator at least once.
    broker.kill9();
    broker.restart();
    group.thaw(Duration::MAX);
    if group.running.is_empty() {
        group.join();
    }
    let members = group.running.len();
    produce(addr, 5);
    sent += 5;

    // No more changes: the assignment becomes complete and disjoint, and all records are read.
    let settle = Deadline::seconds(SETTLE_SECONDS);
    eventually("a complete and disjoint assignment", settle, || {
        is_settled(addr, members)
    });
    let settle = Deadline::seconds(SETTLE_SECONDS);
    eventually("the end offsets are committed", settle, || {
        let offsets = committed(addr)?;
        let all = (0..PARTITIONS).all(|partition| offsets.get(&partition) == Some(&sent));
        all.then_some(())
    });
    watch.stop();
    let journals = group.finish();
    let events: Vec<_> = journals.iter().map(|path| read_journal(path)).collect();
    let ends = vec![sent; usize::try_from(PARTITIONS).expect("64")];
    let readings = judge_readings(&events, &ends).unwrap_or_else(|broken| panic!("{broken}"));
    println!(
        "{kinds:?}: {changes:?}; {} members over time, {members} at the end; {sent} records in each \
         of {PARTITIONS} partitions, {readings} readings",
        journals.len()
    );
    let happened = |change: &str| changes.get(change).is_some_and(|times| *times > 0);
    assert!(
        happened("join") && happened("kill") && happened("freeze"),
        "{changes:?}"
    );
}

/// `Some` if the group is stable with that many members, and each partition has one owner.
fn is_settled(addr: SocketAddr, members: usize) -> Option<()> {
    let group = describe(addr)?;
    let mut assigned: Vec<i32> = Vec::new();
    for member in &group.members {
        assigned.extend(partitions_of(&member.member_assignment)?);
    }
    assigned.sort_unstable();
    let complete = assigned == (0..PARTITIONS).collect::<Vec<_>>();
    (group.group_state == "Stable" && group.members.len() == members && complete).then_some(())
}

fn connect(addr: SocketAddr) -> Client {
    Client::connect(addr).expect("the broker accepts connections")
}

/// Appends the next records to every partition.
fn produce(addr: SocketAddr, count: usize) {
    let record = Rec {
        key: None,
        value: Some(b"value".to_vec()),
        headers: Vec::new(),
        timestamp: 1,
    };
    let partitions: Partitions = (0..PARTITIONS)
        .map(|partition| (partition, vec![record.clone(); count]))
        .collect();
    librdkafka::produce_more(addr, TOPIC, &[("acks", "all")], &partitions);
}

fn describe(addr: SocketAddr) -> Option<DescribedGroup> {
    let request = DescribeGroupsRequest {
        groups: vec![GROUP.to_owned()],
        ..Default::default()
    };
    let response = Client::connect(addr).ok()?.call(5, &request).ok()?;
    response.groups.into_iter().next()
}

/// Parses the partitions of a member's assignment: version i16, then for each topic its name and partitions.
fn partitions_of(assignment: &[u8]) -> Option<Vec<i32>> {
    if assignment.is_empty() {
        return Some(Vec::new());
    }
    let mut rest = assignment.get(2..)?;
    let mut number = |bytes: usize| {
        let (head, tail) = rest.split_at_checked(bytes)?;
        rest = tail;
        Some(head.to_vec())
    };
    let int = |bytes: Vec<u8>| Some(i32::from_be_bytes(bytes.try_into().ok()?));
    let mut partitions = Vec::new();
    for _ in 0..int(number(4)?)? {
        let length = u16::from_be_bytes(number(2)?.try_into().ok()?);
        if number(length.into())? != TOPIC.as_bytes() {
            return None;
        }
        for _ in 0..int(number(4)?)? {
            partitions.push(int(number(4)?)?);
        }
    }
    Some(partitions)
}

/// The committed offsets of the group, by partition; `None` if the broker does not respond.
fn committed(addr: SocketAddr) -> Option<BTreeMap<i32, i64>> {
    let request = OffsetFetchRequest {
        groups: vec![OffsetFetchRequestGroup {
            group_id: GROUP.to_owned(),
            topics: None,
            ..Default::default()
        }],
        ..Default::default()
    };
    let response = Client::connect(addr).ok()?.call(8, &request).ok()?;
    let group = response.groups.into_iter().next()?;
    if group.error_code != ErrorCode::NONE {
        return None;
    }
    let partitions = group.topics.into_iter().flat_map(|topic| topic.partitions);
    let offsets = partitions.filter(|partition| partition.committed_offset >= 0);
    Some(
        offsets
            .map(|partition| (partition.partition_index, partition.committed_offset))
            .collect(),
    )
}

/// Polls the committed offsets in a thread: none may decrease or disappear.
struct Watch {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<u64>,
}

impl Watch {
    fn start(addr: SocketAddr) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = thread::spawn(move || {
            let mut highest = BTreeMap::<i32, i64>::new();
            let mut polls = 0;
            while !stopped.load(Ordering::SeqCst) {
                if let Some(offsets) = committed(addr) {
                    polls += 1;
                    for (partition, before) in &mut highest {
                        let now = offsets.get(partition).copied();
                        assert!(
                            now.is_some_and(|now| now >= *before),
                            "partition {partition}: committed offset is {now:?}, but was {before}"
                        );
                    }
                    highest.extend(offsets);
                }
                pause(Duration::from_millis(100));
            }
            polls
        });
        Self { stop, thread }
    }

    fn stop(self) {
        self.stop.store(true, Ordering::SeqCst);
        let polls = self
            .thread
            .join()
            .expect("committed offsets never went back");
        assert!(polls > 10, "read the committed offsets only {polls} times");
    }
}

/// The member processes, and the journals of all members so far.
struct Members {
    addr: SocketAddr,
    kinds: &'static [Kind],
    dir: PathBuf,
    running: Vec<Member>,
    journals: Vec<PathBuf>,
}

struct Member {
    process: Child,
    /// Closing it makes the member leave the group.
    stdin: Option<ChildStdin>,
    /// The time at which a frozen member continues.
    frozen_until: Option<Duration>,
    clock: Stopwatch,
}

impl Members {
    fn new(addr: SocketAddr, kinds: &'static [Kind], dir: &TestDir) -> Self {
        Self {
            addr,
            kinds,
            dir: dir.join("members"),
            running: Vec::new(),
            journals: Vec::new(),
        }
    }

    fn join(&mut self) -> &'static str {
        if self.running.len() >= MEMBERS_MAX {
            return "nothing";
        }
        std::fs::create_dir_all(&self.dir).expect("a directory");
        let journal = self.dir.join(self.journals.len().to_string());
        let mut process = self.kinds[self.journals.len() % self.kinds.len()]
            .command(self.addr)
            .arg(&journal)
            .stdin(Stdio::piped())
            .spawn()
            .expect("a member starts");
        let stdin = process.stdin.take();
        eventually("its journal", Deadline::seconds(30), || {
            journal.exists().then_some(())
        });
        self.journals.push(journal);
        self.running.push(Member {
            process,
            stdin,
            frozen_until: None,
            clock: Stopwatch::start(),
        });
        "join"
    }

    fn pick(&mut self, rng: &mut ChaCha8Rng) -> Option<usize> {
        (!self.running.is_empty()).then(|| rng.random_range(0..self.running.len()))
    }

    fn leave(&mut self, rng: &mut ChaCha8Rng) -> &'static str {
        let Some(at) = self
            .pick(rng)
            .filter(|at| self.running[*at].frozen_until.is_none())
        else {
            return "nothing";
        };
        self.running.swap_remove(at).leave();
        "leave"
    }

    fn kill(&mut self, rng: &mut ChaCha8Rng) -> &'static str {
        let Some(at) = self.pick(rng) else {
            return "nothing";
        };
        drop(self.running.swap_remove(at));
        "kill"
    }

    fn freeze(&mut self, rng: &mut ChaCha8Rng) -> &'static str {
        let Some(at) = self
            .pick(rng)
            .filter(|at| self.running[*at].frozen_until.is_none())
        else {
            return "nothing";
        };
        let member = &mut self.running[at];
        member.signal("STOP");
        let pause = Duration::from_millis(rng.random_range(FROZEN_MIN_MS..FROZEN_MAX_MS));
        member.frozen_until = Some(member.clock.elapsed() + pause);
        "freeze"
    }

    /// Resumes the members whose time has come, or all of them if `now` is `Duration::MAX`.
    fn thaw(&mut self, now: Duration) {
        for member in &mut self.running {
            let due = now == Duration::MAX
                || member
                    .frozen_until
                    .is_some_and(|until| until <= member.clock.elapsed());
            if member.frozen_until.is_some() && due {
                member.signal("CONT");
                member.frozen_until = None;
            }
        }
    }

    /// All members leave the group; returns the journals.
    fn finish(mut self) -> Vec<PathBuf> {
        for member in self.running.drain(..) {
            member.leave();
        }
        self.journals
    }
}

impl Member {
    #[track_caller]
    fn signal(&self, name: &str) {
        let pid = self.process.id().to_string();
        let mut kill = Command::new("sh");
        let _ = run(
            kill.args(["-c", "kill -\"$1\" \"$2\"", "sh", name, &pid]),
            Deadline::seconds(10),
        )
        .success();
    }

    fn leave(mut self) {
        drop(self.stdin.take());
        let ended = || self.process.try_wait().expect("a child can be waited for");
        let status = eventually("a member leaves", Deadline::seconds(60), ended);
        assert!(status.success(), "{status}");
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // The process may have exited already. SIGKILL also ends a frozen one.
        drop(self.process.kill());
        drop(self.process.wait());
    }
}
