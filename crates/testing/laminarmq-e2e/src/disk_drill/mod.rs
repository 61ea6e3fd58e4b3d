//! Damages one file after another in a cluster of three brokers under load, and lets a disk hang.
//!
//! - No step needs an operator: the node starts, its log verifies, and the cluster becomes healthy.
//! - A file that is damaged while its node runs does not end its process, although the node starts again if it writes a file that was
//!   deleted. The process is restarted afterwards, because it reads most files only at a start.
//! - At the end every acknowledged record and offset is read back, and all logs verify.

mod clients;
mod hung_disk;
mod step;

pub use step::Step;

use std::fs;
use std::path::Path;
use std::time::Duration;

use laminarmq_kafka::ErrorCode;
use laminarmq_testkit::cluster::{NODES, TestCluster};
use laminarmq_testkit::{
    Client, Deadline, Finished, Stopwatch, TestDir, eventually, laminarmq, pause, run,
};

use crate::chaos::{PARTITIONS, TOPIC, check_with_each_node_away, others, shut_down};
use crate::load;
use clients::{Activity, Clients};
use hung_disk::HungDisk;
use step::{Damage, File, Moment, Role};

/// Timeout of each wait.
const WAIT_SECONDS: u64 = 90;
/// Pause between two commands of a wait.
const ASK_EVERY: Duration = Duration::from_millis(200);
/// A disk hangs at least this long.
const HUNG_TIME: Duration = Duration::from_secs(15);
/// A node notices a deleted file within two checks of a second each.
const NOTICE_TIME: Duration = Duration::from_secs(5);
const SERVE: [&str; 4] = ["--scrub-interval", "500ms", "--scrub-rate", "256MiB"];

/// A topic whose log starts inside a segment, so that it has a `log.start`.
const TRIMMED: &str = "trimmed";
const TRIMMED_BATCHES: usize = 10;
const METADATA: &str = "__cluster_metadata";
const OFFSETS: &str = "__consumer_offsets";
const ALL_NODES: [usize; NODES] = [0, 1, 2];

/// The brokers and their load.
pub struct DiskDrill {
    cluster: TestCluster,
    clients: Clients,
    /// The offsets that [`TRIMMED`] has.
    trimmed: std::ops::Range<i64>,
    steps_done: usize,
}

impl DiskDrill {
    /// Starts the brokers and the load, and prints the head of the table.
    ///
    /// # Panics
    /// If they do not start.
    #[must_use]
    pub fn start(dir: &TestDir) -> Self {
        let cluster = TestCluster::start_with(dir, &SERVE);
        let mut client = Client::connect(cluster.brokers[0].addr()).expect("connected");
        client.create_topic(TOPIC, PARTITIONS, &[("segment.bytes", "65536")]);
        client.create_topic(TRIMMED, 1, &[]);
        let drill = Self {
            trimmed: write_trimmed(&cluster),
            clients: Clients::start(&cluster.bootstrap()),
            cluster,
            steps_done: 0,
        };
        drill.wait_until_healthy();
        drill.take_pauses();
        println!("| step | node | seconds | longest pause: producer | consumer | commits |");
        println!("|---|---|---|---|---|---|");
        drill
    }

    /// Damages a file, and waits for the repair.
    ///
    /// # Panics
    /// If the cluster does not recover.
    pub fn damage(&mut self, step: Step) {
        let (log, leader) = self.group_of(step.file);
        let place = match step.role {
            Role::Leader => leader,
            Role::Follower => (leader + 1 + self.steps_done % 2) % NODES,
        };
        let root = self.cluster.brokers[place].data_dir().to_owned();
        let (log, turn) = (root.join("topics").join(log), self.steps_done);
        let find = || {
            eventually("the file", Deadline::seconds(WAIT_SECONDS), || {
                step.file.find(&root, &log, turn)
            })
        };
        find();
        let clock = begin_row(&step.to_string(), place);
        match step.moment {
            Moment::Running => {}
            Moment::Stopped => shut_down(&mut self.cluster, place),
            Moment::Killed => self.cluster.brokers[place].kill9(),
        }
        let path = find();
        step.damage.apply(&path).expect("the file can be changed");
        if step.moment == Moment::Running {
            if step.file == File::SealedSegment && step.damage != Damage::Deleted {
                self.wait_until_verified(place, &log);
            }
            if step.damage == Damage::Deleted {
                pause(NOTICE_TIME);
            }
            self.wait_until_healthy();
            shut_down(&mut self.cluster, place);
        }
        self.cluster.restart(&[place]);
        self.wait_until_verified(place, &log);
        self.end_row(&clock);
    }

    /// Lets the syncs of the metadata's leader hang. It must hand over its partitions, and the clients must continue meanwhile.
    ///
    /// # Panics
    /// If that does not happen, or the cluster does not recover afterwards.
    pub fn hang_disk(&mut self) {
        let place = self.controller();
        let clock = begin_row("hung disk, leader of the metadata", place);
        let hung = HungDisk::of_process(self.cluster.brokers[place].pid());
        pause(HUNG_TIME);
        let others = others(place);
        for topic in [TOPIC, OFFSETS] {
            drop(self.cluster.leaders(others[0], topic, &others));
        }
        self.clients.wait_for_progress();
        drop(hung);
        self.end_row(&clock);
    }

    /// Reads everything back, stops the brokers, and verifies their logs.
    ///
    /// # Panics
    /// If anything that was acknowledged is lost or changed, or a log is corrupt.
    pub fn finish(mut self) {
        let (sent, delivered) = self.clients.finish();
        check_trimmed(&self.cluster, &self.trimmed);
        check_with_each_node_away(&mut self.cluster, sent, &delivered);
        let mut logs = 0;
        for broker in &self.cluster.brokers {
            for entry in fs::read_dir(broker.data_dir().join("topics")).expect("a directory") {
                let log = entry.expect("an entry").path();
                assert!(log.extension().is_none(), "{} is stray", log.display());
                drop(verify(&log).success());
                logs += 1;
            }
        }
        println!(
            "\n{sent} records in each of {PARTITIONS} partitions: each stored and consumed once, in order; {logs} logs verify"
        );
    }

    /// Returns the directory and the leader of the group that has such a file.
    fn group_of(&self, file: File) -> (String, usize) {
        let (topic, partition) = match file {
            File::MetadataLog | File::Root(_) => {
                return (format!("{METADATA}-0"), self.controller());
            }
            File::LogStart => (TRIMMED, 0),
            File::OffsetsLog => (OFFSETS, self.partition_of_commits()),
            _ => (TOPIC, self.steps_done % PARTITIONS.unsigned_abs() as usize),
        };
        let leaders = self.cluster.leaders(0, topic, &ALL_NODES);
        (format!("{topic}-{partition}"), leaders[partition])
    }

    /// There is one consumer group, so its partition is the largest.
    fn partition_of_commits(&self) -> usize {
        let topics = self.cluster.brokers[0].data_dir().join("topics");
        let bytes = |partition: &usize| -> u64 {
            let segments = step::segments(&topics.join(format!("{OFFSETS}-{partition}")));
            segments.iter().map(|it| step::used_bytes(it)).sum()
        };
        let partitions = self.cluster.leaders(0, OFFSETS, &ALL_NODES).len();
        (0..partitions)
            .max_by_key(bytes)
            .expect("there are partitions")
    }

    fn health(&self) -> Finished {
        command(&[
            "cluster",
            "health",
            "--json",
            "-b",
            &self.cluster.bootstrap(),
        ])
    }

    fn controller(&self) -> usize {
        eventually("a controller", Deadline::seconds(WAIT_SECONDS), || {
            let health: serde_json::Value = serde_json::from_slice(&self.health().stdout).ok()?;
            usize::try_from(health["controller"].as_u64()?.checked_sub(1)?).ok()
        })
    }

    fn wait_until_healthy(&self) {
        self.clients.wait_for_progress();
        self.wait_for_success(&ALL_NODES, || self.health());
    }

    fn wait_until_verified(&self, place: usize, log: &Path) {
        self.wait_for_success(&[place], || verify(log));
    }

    /// Repeats a command until it succeeds. Otherwise, shows the output of these nodes.
    fn wait_for_success(&self, places: &[usize], command: impl Fn() -> Finished) {
        let deadline = Deadline::seconds(WAIT_SECONDS);
        loop {
            let finished = command();
            if finished.status.success() {
                return;
            }
            if deadline.is_past() {
                let outputs: Vec<_> = places
                    .iter()
                    .map(|it| self.cluster.brokers[*it].output())
                    .collect();
                panic!(
                    "{}\n{}{}",
                    outputs.join("\n"),
                    finished.text(),
                    finished.stderr
                );
            }
            pause(ASK_EVERY);
        }
    }

    fn take_pauses(&self) -> [f64; 3] {
        [Activity::Produce, Activity::Consume, Activity::Commit]
            .map(|it| self.clients.take_longest_pause(it).as_secs_f64())
    }

    fn end_row(&mut self, clock: &Stopwatch) {
        self.wait_until_healthy();
        let [produce, consume, commit] = self.take_pauses();
        let seconds = clock.elapsed().as_secs_f64();
        println!(" {seconds:.1} | {produce:.1} | {consume:.1} | {commit:.1} |");
        self.steps_done += 1;
    }
}

/// Printed before the fault, so that the output of a failure names it.
fn begin_row(step: &str, place: usize) -> Stopwatch {
    print!("| {step} | {} |", place + 1);
    std::io::Write::flush(&mut std::io::stdout()).expect("the output can be written");
    Stopwatch::start()
}

fn command(arguments: &[&str]) -> Finished {
    run(laminarmq().args(arguments), Deadline::seconds(WAIT_SECONDS))
}

fn verify(log: &Path) -> Finished {
    command(&["log", "verify", &log.to_string_lossy()])
}

fn leader_of_trimmed(cluster: &TestCluster) -> Option<Client> {
    let leader = cluster.leaders(0, TRIMMED, &ALL_NODES)[0];
    Client::connect(cluster.brokers[leader].addr()).ok()
}

/// Writes [`TRIMMED`], and deletes its first half. Returns the remaining offsets, which are also the numbers of the records.
fn write_trimmed(cluster: &TestCluster) -> std::ops::Range<i64> {
    let mut client = leader_of_trimmed(cluster).expect("connected");
    let (mut offsets, mut end) = (Vec::new(), 0);
    for _ in 0..TRIMMED_BATCHES {
        offsets.push(client.produce(TRIMMED, 0, load::batch(0, end)));
        end += u64::from(load::batch_count(end));
    }
    let start = offsets[TRIMMED_BATCHES / 2];
    let (before, brokers) = (start.to_string(), cluster.bootstrap());
    drop(command(&["topic", "trim", TRIMMED, "--to", &before, "-b", &brokers]).success());
    start..end.cast_signed()
}

/// Checks that the records are there, and that the deleted ones have not returned.
fn check_trimmed(cluster: &TestCluster, offsets: &std::ops::Range<i64>) {
    let batches = eventually("the trimmed topic", Deadline::seconds(WAIT_SECONDS), || {
        let mut client = leader_of_trimmed(cluster)?;
        let deleted = client.fetch(TRIMMED, 0, offsets.start - 1).ok()?.error_code;
        assert_ne!(deleted, ErrorCode::NONE, "deleted records have returned");
        (deleted == ErrorCode::OFFSET_OUT_OF_RANGE)
            .then(|| client.read_while_leader(TRIMMED, 0, offsets.start))?
    });
    let records = batches.into_iter().flat_map(|batch| batch.records);
    let found = records.map(|it| (it.offset, it.value.map(|value| value.to_vec())));
    let written = offsets
        .clone()
        .map(|it| (it, Some(load::value(0, it.unsigned_abs()))));
    assert!(found.eq(written), "the trimmed topic has other records");
}
