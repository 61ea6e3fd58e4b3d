//! The scenarios, and the plan of a run.

use std::fmt;
use std::str::FromStr;

use crate::cluster::Cluster;
use crate::disk::DiskFaults;
use crate::faults::SLOWEST_TICK_MICROS;
use crate::liveness::NODE_TIMEOUT_TICKS;
use crate::network::NetworkFaults;
use crate::random::Random;
use crate::report::{Counts, Outcome};
use crate::script::Script;
use crate::trace::Hash;
use crate::workload::Defects;
use laminarmq_replica::{ELECTION_TICKS, Flush};

/// Number of events in the report of a failure.
const LAST_EVENTS: usize = 200;

/// The kind of run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scenario {
    /// One node, with a power loss at every sync of a workload, and some additional faults.
    Single,
    /// Three replicas of one group, with all faults of the model.
    Trio,
    /// Three or five whole nodes, with metadata, partitions and consumer groups.
    Nodes,
    /// Whole nodes that join, leave and are lost, and partitions that move.
    Membership,
    /// As [`Self::Trio`], with leaders that withdraw their uncommitted batches, as they do for a trim on full disks.
    Withdrawals,
    /// As [`Self::Trio`], with many corrupt files.
    Corruption,
    /// As [`Self::Nodes`], with corrupt files and disks that hang.
    Disks,
    /// One to three whole nodes with disks of a few megabytes, which producers and another program fill.
    FullDisks,
    /// Three whole nodes whose links one topic saturates. That may cause no election, and a node that fails then must be replaced.
    FullLinks,
    /// As [`Self::Membership`], with more partitions, small and large batches, and a check of each log after each crash.
    Journal,
    /// Whole nodes with transactional producers. A quarter of the seeds each has the faults of [`Self::Nodes`] and of
    /// [`Self::Disks`], and half of them those of [`Self::Membership`].
    Transactions,
    /// Whole nodes with a group whose members use the consumer protocol, and in two of three seeds also the classic one. The faults are
    /// those of [`Self::Transactions`].
    Groups,
    /// Whole nodes with work queues, a plain share group, and their producers and workers. The faults are those of
    /// [`Self::Transactions`].
    Queues,
    /// Whole nodes with schedules and a rate. Leaders change, steps arrive late or twice, and in most seeds clocks jump.
    Schedules,
    /// Three whole nodes with a rate of 10/s, a backlog and 20 workers. Leaders are killed, and then nothing disturbs the queue.
    Rate,
    /// Whole nodes with a topic that is mirrored and promoted. The faults are those of [`Self::Transactions`].
    Mirrors,
    /// One or three whole nodes with transactional producers, which are restored from logs of different ages or from a snapshot.
    Restores,
    /// One or three whole nodes with a continuous backup to a faulty store. Each point is restored.
    Backups,
    /// As [`Self::Backups`], with tiered topics, whose responses are compared with those of partitions without a tier.
    Tiers,
    /// A short run of [`Self::Journal`], repeated with a power loss at every sync of the first node.
    JournalSyncs,
    /// Two whole nodes, of which the one without a vote loses its directories. Some seeds of [`Self::Membership`] are the same.
    Pair,
    /// As [`Self::Nodes`], but at each fault all wall clocks jump a month ahead.
    ClockJumps,
    /// As [`Self::Nodes`] or [`Self::Pair`], but all clocks except one may be wrong from their first start, and none jumps.
    WrongClocks,
    /// Members of the consumer protocol join one after another, and wait for partitions. No fault causes a further rebalance, which
    /// would hide a member that is stuck.
    GroupJoins,
    /// Three replicas of one group, with the faults of a script.
    Scripted(Script),
}

const SCENARIOS: &[(Scenario, &str)] = &[
    (Scenario::Single, "single"),
    (Scenario::Trio, "trio"),
    (Scenario::Withdrawals, "withdrawals"),
    (Scenario::Nodes, "nodes"),
    (Scenario::Membership, "membership"),
    (Scenario::Corruption, "corruption"),
    (Scenario::Disks, "disks"),
    (Scenario::FullDisks, "full-disks"),
    (Scenario::FullLinks, "full-links"),
    (Scenario::Journal, "journal"),
    (Scenario::JournalSyncs, "journal-syncs"),
    (Scenario::Transactions, "transactions"),
    (Scenario::Groups, "groups"),
    (Scenario::Queues, "queues"),
    (Scenario::Schedules, "schedules"),
    (Scenario::Rate, "rate"),
    (Scenario::Mirrors, "mirrors"),
    (Scenario::Restores, "restores"),
    (Scenario::Backups, "backups"),
    (Scenario::Tiers, "tiers"),
    (Scenario::Pair, "pair"),
    (Scenario::ClockJumps, "clock-jumps"),
    (Scenario::WrongClocks, "wrong-clocks"),
    (Scenario::GroupJoins, "group-joins"),
    (
        Scenario::Scripted(Script::WipeAfterCommit),
        "wipe-after-commit",
    ),
    (
        Scenario::Scripted(Script::RestoreAfterCommit),
        "restore-after-commit",
    ),
    (
        Scenario::Scripted(Script::CrashAfterCommit),
        "crash-after-commit",
    ),
    (
        Scenario::Scripted(Script::CrashAfterVote),
        "crash-after-vote",
    ),
    (Scenario::Scripted(Script::HostCrash), "host-crash"),
    (
        Scenario::Scripted(Script::OverwrittenRetry),
        "overwritten-retry",
    ),
    (Scenario::Scripted(Script::StaleLeader), "stale-leader"),
    (Scenario::Scripted(Script::ReturnedDisk), "returned-disk"),
];

/// Whether the store of the tiers is away for most of the run. These seeds also have an operator who moves partitions.
pub(crate) fn has_long_outage(seed: u64) -> bool {
    seed.is_multiple_of(10)
}

/// A fault outside of the model, which the checkers must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Canary {
    /// Batches are acknowledged when they are written, before the sync.
    EarlyAck,
    /// Disks do not sync segments, and report success.
    LyingSync,
    /// Disks do not sync votes, and report success.
    ForgottenVote,
    /// The network sometimes flips a byte of a batch.
    FlippedByte,
    /// A node with an emptied disk votes as if it were new.
    WipedVoter,
    /// A node does not recognise an older copy of its data directory.
    TrustedCopy,
    /// A replica does not learn that it may be missing entries after a host crash.
    ForgottenDoubt,
    /// Leaders know only the batches of idempotent producers that they have accepted themselves.
    ForgottenProducers,
    /// A duplicate is acknowledged when its index is committed, even after a change of leader.
    LateAnswer,
    /// Former leaders respond to reads as if they were still the leader.
    DeposedReads,
    /// New leaders return their high watermark before they know it.
    EarlyWatermark,
    /// Compaction also removes the newest record of a key.
    RemovedNewest,
    /// Whole nodes expire records by a wall clock that has jumped, or differs from the others.
    TrustedClock,
    /// Whole nodes expire committed offsets by such a clock.
    ExpiredOffsets,
}

/// All canaries.
const CANARIES: &[(Canary, &str)] = &[
    (Canary::EarlyAck, "early-ack"),
    (Canary::LyingSync, "lying-sync"),
    (Canary::ForgottenVote, "forgotten-vote"),
    (Canary::FlippedByte, "flipped-byte"),
    (Canary::WipedVoter, "wiped-voter"),
    (Canary::TrustedCopy, "trusted-copy"),
    (Canary::ForgottenDoubt, "forgotten-doubt"),
    (Canary::ForgottenProducers, "forgotten-producers"),
    (Canary::LateAnswer, "late-answer"),
    (Canary::DeposedReads, "deposed-reads"),
    (Canary::EarlyWatermark, "early-watermark"),
    (Canary::RemovedNewest, "removed-newest"),
    (Canary::TrustedClock, "trusted-clock"),
    (Canary::ExpiredOffsets, "expired-offsets"),
];

/// The options of a run.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The seed, which determines the run.
    pub seed: u64,
    /// The kind of run.
    pub scenario: Scenario,
    /// A fault outside of the model.
    pub canary: Option<Canary>,
    /// Nodes compact their logs.
    pub compaction: bool,
    /// Write the events to [`Outcome::trace`].
    pub keep_all: bool,
}

impl Options {
    /// The options of a test, whose first seed is `LAMINARMQ_SEED`, or else 1.
    ///
    /// # Panics
    /// If that variable is not a number.
    #[must_use]
    pub fn from_environment(scenario: Scenario) -> Self {
        let seed = match std::env::var("LAMINARMQ_SEED") {
            Ok(text) => text.parse().expect("LAMINARMQ_SEED is a number"),
            Err(_) => 1,
        };
        Self {
            seed,
            scenario,
            canary: None,
            compaction: false,
            keep_all: false,
        }
    }
}

/// The parameters of one run.
#[derive(Clone)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    /// Changes the faults and the data that survives power losses, in an otherwise equal run.
    pub(crate) variant: u64,
    pub(crate) nodes: Vec<u64>,
    pub(crate) producers: usize,
    pub(crate) consumers: usize,
    pub(crate) network_faults: NetworkFaults,
    /// Duration of the phase with faults.
    pub(crate) faults_millis: u64,
    /// Average time between faults.
    pub(crate) fault_every_millis: Option<u64>,
    pub(crate) script: Option<Script>,
    /// Maximum downtime of a node.
    pub(crate) away_millis: u64,
    /// Number of acknowledged requests after the last fault, until the producers stop.
    pub(crate) calm_requests: u64,
    /// Timeout for the cluster to settle after the last fault.
    pub(crate) settle_millis: u64,
    /// Power loss at this sync.
    pub(crate) cut_at: Option<u64>,
    pub(crate) disk_faults: DiskFaults,
    pub(crate) early_ack: bool,
    pub(crate) defects: Defects,
    pub(crate) keep_all: bool,
    /// The `flush` setting of the topic.
    pub(crate) flush: Flush,
    /// Replicas are lost, bits flip, disks fill up, and clocks change their speed.
    pub(crate) wipes: bool,
    /// Half of the faults corrupt a log.
    pub(crate) corrupts: bool,
    pub(crate) withdraws: bool,
    /// A node with an emptied disk votes as if it were new.
    pub(crate) wiped_votes: bool,
    /// Nodes do not recognise older copies of their data directories.
    pub(crate) trusts_copies: bool,
    /// A replica does not learn that it may be missing entries after a host crash.
    pub(crate) hide_data_loss: bool,
    /// Average time between deletions of records.
    pub(crate) trim_every_millis: Option<u64>,
    /// Average time between two steps of compactions.
    pub(crate) compact_every_millis: Option<u64>,
    /// Compaction also removes the newest record of a key.
    pub(crate) removes_newest: bool,
    /// Idle ticks until the group is quiesced; clients then pause sometimes. 0: never.
    pub(crate) quiesce_ticks: u32,
    /// Maximum pause of a producer between its requests.
    pub(crate) pause_micros: u64,
    /// Response timeouts of a producer, of which one is chosen.
    pub(crate) timeout_millis: [u64; 3],
    /// Time between comparisons of the nodes' logs.
    pub(crate) look_micros: u64,
}

impl Plan {
    #[expect(clippy::too_many_lines, reason = "older than the limit")]
    pub(crate) fn new(options: &Options) -> Self {
        let mut random = Random::new(options.seed, 1);
        let is_plain = options.canary.is_none();
        let corrupt = if options.canary == Some(Canary::FlippedByte) {
            20
        } else {
            0
        };
        Self {
            seed: options.seed,
            variant: 0,
            nodes: vec![1, 2, 3],
            producers: 3,
            consumers: 2,
            network_faults: NetworkFaults {
                loss: random.pick(&[0, 10, 100]),
                repeat: random.pick(&[0, 10, 100]),
                delay: random.pick(&[500, 3_000, 12_000]),
                in_order: random.per_mille(600),
                late: random.pick(&[0, 10, 50]),
                corrupt,
            },
            faults_millis: 58_000,
            fault_every_millis: Some(random.pick(if is_plain {
                &[150, 400, 1_200]
            } else {
                // Canaries are detected by the basic faults, and sooner if there are more of them.
                &[60, 200, 600]
            })),
            script: None,
            away_millis: 900,
            calm_requests: 50,
            // A complete log may have to be copied, with one round trip per entry.
            settle_millis: 150_000,
            cut_at: None,
            disk_faults: DiskFaults {
                segments: options.canary == Some(Canary::LyingSync),
                state: options.canary == Some(Canary::ForgottenVote),
            },
            early_ack: options.canary == Some(Canary::EarlyAck),
            defects: Defects {
                forgets_producers: options.canary == Some(Canary::ForgottenProducers),
                answers_late: options.canary == Some(Canary::LateAnswer),
                reads_on: options.canary == Some(Canary::DeposedReads),
                tells_early: options.canary == Some(Canary::EarlyWatermark),
            },
            keep_all: options.keep_all,
            flush: if (random.per_mille(250) && is_plain)
                || options.canary == Some(Canary::ForgottenDoubt)
            {
                Flush::Os
            } else {
                Flush::Sync
            },
            wipes: is_plain
                || matches!(
                    options.canary,
                    Some(Canary::WipedVoter | Canary::TrustedCopy)
                ),
            withdraws: options.scenario == Scenario::Withdrawals,
            corrupts: matches!(options.scenario, Scenario::Corruption | Scenario::Disks),
            wiped_votes: options.canary == Some(Canary::WipedVoter),
            trusts_copies: options.canary == Some(Canary::TrustedCopy),
            hide_data_loss: options.canary == Some(Canary::ForgottenDoubt),
            trim_every_millis: random.pick(&[None, Some(600), Some(3_000)]),
            // From another stream, so that runs without compaction do not change.
            compact_every_millis: options
                .compaction
                .then(|| Random::new(options.seed, 2).pick(&[40, 150, 500])),
            removes_newest: options.canary == Some(Canary::RemovedNewest),
            quiesce_ticks: random.pick(&[0, 10, 20]),
            pause_micros: 120_000,
            timeout_millis: if options.canary == Some(Canary::LateAnswer) {
                // Retries early, and then waits until a replaced leader learns of its successor.
                [150, 150, 10_000]
            } else {
                [300, 800, 1_500]
            },
            look_micros: 2_000_000,
        }
    }
}

impl Plan {
    /// Maximum time during which a replaced leader may return stale reads: every [`ELECTION_TICKS`] it checks
    /// whether a majority has responded since the last check. A quiesced group starts to check when a node
    /// counts as unreachable. The last message may have had a long delay, and the clock may be slow.
    pub(crate) fn stale_micros_max(&self) -> u64 {
        let ticks = 2 * ELECTION_TICKS + NODE_TIMEOUT_TICKS + 1;
        u64::from(ticks) * SLOWEST_TICK_MICROS + self.network_faults.longest_delay()
    }
}

/// The result of one run of a cluster.
pub(crate) struct Ended {
    pub(crate) counts: Counts,
    pub(crate) trace_hash: u64,
    pub(crate) trace: Vec<String>,
    pub(crate) failure: Option<String>,
}

/// Runs a seed.
#[must_use]
pub fn run(options: &Options) -> Outcome {
    let Ended {
        counts,
        trace_hash,
        trace,
        failure,
    } = run_scenario(options);
    let Options {
        seed,
        scenario,
        canary,
        compaction,
        ..
    } = *options;
    Outcome {
        seed,
        scenario,
        canary,
        compaction,
        counts,
        trace_hash,
        failure,
        trace,
    }
}

fn run_scenario(options: &Options) -> Ended {
    let plan = Plan::new(options);
    let with_faults_for = |faults_millis| Plan {
        faults_millis,
        ..plan.clone()
    };
    let with_some_bad_disks = |plan| Plan {
        corrupts: options.seed % 4 == 3,
        ..plan
    };
    let nodes = |plan: Plan| crate::nodes::run(&plan, options);
    match options.scenario {
        Scenario::Trio | Scenario::Corruption | Scenario::Withdrawals => Cluster::new(plan).run(),
        Scenario::Scripted(script) => Cluster::new(script.plan(plan)).run(),
        Scenario::Nodes | Scenario::Membership | Scenario::Disks | Scenario::Pair => nodes(plan),
        // Short, because suspensions that add up to a day confirm the new time.
        Scenario::ClockJumps | Scenario::WrongClocks => nodes(with_faults_for(15_000)),
        Scenario::Single => single(&plan),
        Scenario::Restores | Scenario::FullDisks => nodes(with_faults_for(40_000)),
        Scenario::Tiers if has_long_outage(options.seed) => nodes(with_faults_for(45_000)),
        Scenario::Backups | Scenario::Tiers => nodes(with_faults_for(22_000)),
        Scenario::Transactions | Scenario::Queues | Scenario::Mirrors => {
            nodes(with_some_bad_disks(with_faults_for(30_000)))
        }
        Scenario::Schedules => nodes(with_some_bad_disks(with_faults_for(16_000))),
        Scenario::Rate => nodes(with_faults_for(12_000)),
        Scenario::Groups => nodes(with_some_bad_disks(with_faults_for(45_000))),
        Scenario::GroupJoins => nodes(with_faults_for(1)),
        Scenario::FullLinks => nodes(with_faults_for(20_000)),
        Scenario::Journal => nodes(with_faults_for(25_000)),
        Scenario::JournalSyncs => at_every_sync(&with_faults_for(7_000), nodes),
    }
}

impl Outcome {
    /// Repeats the run, and returns its last events.
    #[must_use]
    pub fn last_events(&self) -> Vec<String> {
        let mut events = run(&Options {
            seed: self.seed,
            scenario: self.scenario,
            canary: self.canary,
            compaction: self.compaction,
            keep_all: true,
        })
        .trace;
        events.split_off(events.len().saturating_sub(LAST_EVENTS))
    }
}

fn single(plan: &Plan) -> Ended {
    let plan = Plan {
        nodes: vec![1],
        faults_millis: 150,
        fault_every_millis: None,
        away_millis: 40,
        calm_requests: 10,
        settle_millis: 6_000,
        flush: Flush::Sync,
        wipes: false,
        trim_every_millis: plan.trim_every_millis.map(|_| 30),
        compact_every_millis: plan.compact_every_millis.map(|_| 4),
        quiesce_ticks: 0,
        pause_micros: 20_000,
        look_micros: 300_000,
        ..plan.clone()
    };
    at_every_sync(&plan, |plan| Cluster::new(plan).run())
}

/// Runs the same short workload once to count its syncs, and then once with a power loss at each of them.
fn at_every_sync(plan: &Plan, run: impl Fn(Plan) -> Ended) -> Ended {
    let keep_all = plan.keep_all;
    let mut all = run(plan.clone());
    let mut hashes = Hash::new();
    hashes.add(&all.trace_hash.to_le_bytes());
    for sync in 0..all.counts.syncs {
        if all.failure.is_some() {
            break;
        }
        // Every other run has further power losses and kills after that.
        let fault_every_millis = (sync % 2 == 1).then_some(150);
        let plan = Plan {
            cut_at: Some(sync),
            variant: sync,
            fault_every_millis,
            ..plan.clone()
        };
        let one = run(plan);
        all.counts.add(&one.counts);
        hashes.add(&one.trace_hash.to_le_bytes());
        all.failure = one
            .failure
            .map(|what| format!("power cut at sync {sync}: {what}"));
        if all.failure.is_some() || !keep_all {
            all.trace.clear();
        }
        all.trace.push(format!("power cut at sync {sync}"));
        all.trace.extend(one.trace);
    }
    all.trace_hash = hashes.get();
    all
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(name_of(SCENARIOS, self))
    }
}

impl FromStr for Scenario {
    type Err = String;

    fn from_str(words: &str) -> Result<Self, String> {
        parse(SCENARIOS, words)
            .map_err(|names| format!("unknown scenario {words:?}; the scenarios are {names}"))
    }
}

impl fmt::Display for Canary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(name_of(CANARIES, self))
    }
}

impl FromStr for Canary {
    type Err = String;

    fn from_str(words: &str) -> Result<Self, String> {
        parse(CANARIES, words)
            .map_err(|names| format!("unknown canary {words:?}; the canaries are {names}"))
    }
}

fn name_of<T: PartialEq>(table: &[(T, &'static str)], wanted: &T) -> &'static str {
    let found = table.iter().find(|(value, _)| value == wanted);
    found
        .map(|(_, name)| *name)
        .expect("the table has every value")
}

/// The error lists the known names.
fn parse<T: Copy>(table: &[(T, &str)], wanted: &str) -> Result<T, String> {
    let found = table.iter().find(|(_, name)| *name == wanted);
    found.map(|(value, _)| *value).ok_or_else(|| {
        let names: Vec<_> = table.iter().map(|(_, name)| *name).collect();
        names.join(", ")
    })
}
