use super::*;
use crate::space::{DiskSpace, FixedSpace};
use laminarmq::{Log, LogOptions, MemEnv, SyncTicket, poll_ready};
use laminarmq_kafka::batch::{
    BatchBuilder, BatchLimits, Compression, NewRecord, ProducerStamp, validate,
};
use laminarmq_replica::{
    FetchPlan, Flush, Isolation, Membership, PersistJob, ReplicaConfig, ReplicaId,
};

/// Uses storage in memory, and numbers as reply handles.
pub(super) struct Test;

impl ShardTypeConfig for Test {
    type Env = MemEnv;
    type AppendReply = u32;
    type ReadReply = u32;
    type LookupReply = u32;
    type MeasureReply = u32;
    type CommandReply = u32;
    type TrimReply = u32;
    type ChangeReply = u32;
    type QueueReply = u32;

    fn record_backlog(reply: &u32) -> bool {
        *reply == MEMORY_IS_NEEDED
    }
}

/// The reply of an append whose memory other clients wait for.
pub(super) const MEMORY_IS_NEEDED: u32 = u32::MAX;

pub(super) const ONE: GroupId = GroupId(1);
/// Requires only a quorum.
pub(super) const QUORUM: Ack = Ack::Quorum { min_in_sync: 1 };
const TWO: GroupId = GroupId(2);

pub(super) fn config(group: GroupId) -> ReplicaConfig {
    ReplicaConfig::new(group, ReplicaId(1), Membership::of_voters([ReplicaId(1)]))
}

fn open(config: ReplicaConfig, disk: &MemEnv) -> Replica<MemEnv> {
    let options = LogOptions {
        initial_index: 1,
        auto_roll: false,
        ..LogOptions::default()
    };
    let log = poll_ready(Log::open_with(disk.clone(), options)).unwrap();
    Replica::open(config, log, None, Box::new(|| 7)).unwrap()
}

fn batch(values: &[&str]) -> CheckedBatch {
    let mut builder = BatchBuilder::new(Compression::None);
    for value in values {
        let record = NewRecord {
            timestamp: 5,
            value: Some(value.as_bytes()),
            ..NewRecord::default()
        };
        builder.push(&record).unwrap();
    }
    validate(builder.build(), &BatchLimits::default()).unwrap()
}

/// Batch `number` of an idempotent producer, with a single record.
pub(super) fn produce(id: i64, epoch: i16, number: i32, ack: Ack, reply: u32) -> Input<Test> {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.set_producer(Some(ProducerStamp {
        id,
        epoch,
        base_sequence: number,
    }));
    let record = NewRecord {
        timestamp: 5,
        value: Some(b"value"),
        ..NewRecord::default()
    };
    builder.push(&record).unwrap();
    let batch = validate(builder.build(), &BatchLimits::default()).unwrap();
    Input::Append(Append {
        group: ONE,
        batch,
        roll_before_ms: None,
        ids: None,
        ack,
        reply,
    })
}

/// Outputs in order, in a comparable form.
#[derive(Debug, PartialEq)]
pub(super) enum Seen {
    LeadershipChanged(bool),
    Persist(GroupId),
    Appended(u32, Result<u64, ShardError>),
    /// Number of bytes per read.
    Read(u32, Vec<Result<u64, ShardError>>),
    Lookup(u32, Result<Option<u64>, ShardError>),
    Measured(u32, Vec<Result<u64, ShardError>>),
    Proposed(u32, Result<(), ShardError>),
    Command(Bytes),
    Trimmed(u32, Result<u64, ShardError>),
    HighWatermark(GroupId, Option<u64>),
    Changed(u32, Result<(), ShardError>),
    Final(GroupId),
    Failed,
}

pub(super) struct Bench {
    pub(super) shard: Shard<Test>,
    jobs: Vec<(GroupId, PersistJob<MemEnv>)>,
}

impl Bench {
    /// A shard with a partition that is ready.
    pub(super) fn with(config: ReplicaConfig, disk: &MemEnv) -> Self {
        Self::on(FixedSpace::unlimited(), config, disk)
    }

    /// The same, with a configurable amount of disk space.
    pub(super) fn on(space: Arc<dyn DiskSpace>, config: ReplicaConfig, disk: &MemEnv) -> Self {
        let mut bench = Self {
            shard: Shard::on(space),
            jobs: Vec::new(),
        };
        bench.assign(config, disk);
        bench
    }

    pub(super) fn assign(&mut self, config: ReplicaConfig, disk: &MemEnv) {
        let group = config.group;
        let assigned = Box::new(AssignedPartition {
            doubt: None,
            answer: Readiness::Leads,
            replica: open(config, disk),
            group,
            reply: 100,
        });
        let seen = self.step([Input::Assign(assigned)]);
        assert!(
            !seen.contains(&Seen::Changed(100, Ok(()))),
            "not before its first entry is saved"
        );
        let seen = self.persist();
        assert!(seen.contains(&Seen::Changed(100, Ok(()))), "{seen:?}");
    }

    pub(super) fn shard_is_closed(&self) -> bool {
        self.shard.is_closed()
    }

    pub(super) fn step(&mut self, inputs: impl IntoIterator<Item = Input<Test>>) -> Vec<Seen> {
        let mut out = Vec::new();
        self.shard.step(inputs, &mut out);
        self.see_all(out)
    }

    pub(super) fn see_all(&mut self, out: Vec<Output<Test>>) -> Vec<Seen> {
        // The only replica is always in sync.
        let reported = |output: &Output<Test>| !matches!(output, Output::InSync { .. });
        let out = out.into_iter().filter(reported);
        out.map(|output| self.see(output)).collect()
    }

    fn see(&mut self, output: Output<Test>) -> Seen {
        match output {
            Output::RemoveSegments { .. } | Output::Job { .. } => {
                unreachable!("these replicas delete and read their files themselves")
            }
            Output::Persist { group, job, .. } => {
                self.jobs.push((group, *job));
                Seen::Persist(group)
            }
            Output::Appended { reply, result } => {
                Seen::Appended(reply, result.map(|appended| appended.base_offset.0))
            }
            Output::Read { reply, results } => {
                let bytes = |plan: FetchPlan<MemEnv>| plan.bytes;
                Seen::Read(
                    reply,
                    results
                        .into_iter()
                        .map(|result| result.map(bytes))
                        .collect(),
                )
            }
            Output::Lookup { reply, result } => {
                let found = result.map(|answer| answer.resolve(&BatchLimits::default()).unwrap());
                Seen::Lookup(reply, found.map(|found| found.map(|found| found.offset.0)))
            }
            Output::Measured { reply, results } => Seen::Measured(reply, results),
            Output::Described { .. } | Output::TrimPreview { .. } => {
                panic!("nothing asks for a description")
            }
            Output::Compactable { .. } | Output::Scrub { .. } | Output::Installed { .. } => {
                panic!("nothing is compacted or scrubbed")
            }
            Output::Backup(_) => panic!("nothing is backed up"),
            Output::Proposed { reply, result } => Seen::Proposed(reply, result.map(|_| ())),
            Output::Command { command, .. } => Seen::Command(command),
            Output::Status { group, status } => {
                assert!(status.leads);
                Seen::HighWatermark(group, status.high_watermark.map(|offset| offset.0))
            }
            Output::Trimmed { reply, result } => {
                Seen::Trimmed(reply, result.map(|offset| offset.0))
            }
            Output::Move(_)
            | Output::Queue(..)
            | Output::Ticked
            | Output::NeedsTicks
            | Output::Inquire(..)
            | Output::Send(_)
            | Output::Taken
            | Output::Misbehaved { .. }
            | Output::Reset { .. }
            | Output::InSync { .. } => panic!("there are no others"),
            Output::LeadershipChanged { leads, .. } => Seen::LeadershipChanged(leads),
            Output::Final { state } => Seen::Final(state.group),
            Output::Changed { reply, result } => Seen::Changed(reply, result),
            Output::Failed(_) => Seen::Failed,
        }
    }

    /// Runs the jobs in flight and returns their results to the shard.
    pub(super) fn persist(&mut self) -> Vec<Seen> {
        self.complete_jobs(SyncTicket::run)
    }

    /// As [`Self::persist`], as if a journal had taken their appends.
    pub(super) fn journal(&mut self) -> Vec<Seen> {
        self.complete_jobs(|ticket| ticket.journaled().0)
    }

    fn complete_jobs(&mut self, complete: fn(SyncTicket<MemEnv>) -> SyncDone) -> Vec<Seen> {
        let results = self.run_jobs(complete);
        self.step(results)
    }

    pub(super) fn run_jobs(
        &mut self,
        complete: fn(SyncTicket<MemEnv>) -> SyncDone,
    ) -> Vec<Input<Test>> {
        let jobs = std::mem::take(&mut self.jobs);
        assert!(!jobs.is_empty(), "there is a job to run");
        let run = |(group, job): (GroupId, PersistJob<MemEnv>)| Input::Persisted {
            group,
            done: PersistDone::new(job.id(), job.ticket.map(complete), Ok(())),
        };
        jobs.into_iter().map(run).collect()
    }
}

pub(super) fn append(group: GroupId, values: &[&str], ack: Ack, reply: u32) -> Input<Test> {
    Input::Append(Append {
        group,
        batch: batch(values),
        ack,
        roll_before_ms: None,
        ids: None,
        reply,
    })
}

pub(super) fn read(group: GroupId, offset: u64, epoch: Option<i32>, reply: u32) -> Input<Test> {
    let query = FetchQuery {
        offset: Offset(offset),
        max_bytes: 1 << 20,
        at_least_one: true,
        isolation: Isolation::ReadUncommitted,
    };
    Input::Read {
        reads: vec![Read {
            from: ReadFrom::Leader,
            group,
            query,
            epoch,
        }],
        reply,
    }
}

#[test]
fn acknowledgements_wait_for_sync_and_acks_0_does_not() {
    let disk = MemEnv::new();
    let mut bench = Bench::with(config(ONE), &disk);
    let syncs = disk.syncs();
    let seen = bench.step([
        append(ONE, &["a", "b"], QUORUM, 1),
        append(ONE, &["c"], Ack::None, 2),
        append(ONE, &["d"], QUORUM, 3),
    ]);
    // A single job syncs all of them: this is group commit.
    assert_eq!(seen, [Seen::Persist(ONE), Seen::Appended(2, Ok(2))]);
    assert_eq!(disk.syncs(), syncs, "the shard itself never syncs");
    let seen = bench.persist();
    let want = [
        Seen::Appended(1, Ok(0)),
        Seen::Appended(3, Ok(3)),
        Seen::HighWatermark(ONE, Some(4)),
    ];
    assert_eq!(seen, want);
    assert!(disk.syncs() > syncs);
}

#[test]
fn append_during_sync_waits_for_next_sync() {
    let disk = MemEnv::new();
    let mut bench = Bench::with(config(ONE), &disk);
    assert_eq!(
        bench.step([append(ONE, &["a"], QUORUM, 1)]),
        [Seen::Persist(ONE)]
    );
    assert_eq!(bench.step([append(ONE, &["b"], QUORUM, 2)]), []);
    assert_eq!(bench.step([append(ONE, &["c"], QUORUM, 3)]), []);
    let seen = bench.persist();
    assert!(seen.contains(&Seen::Appended(1, Ok(0))) && seen.contains(&Seen::Persist(ONE)));
    assert!(
        !seen.contains(&Seen::Appended(2, Ok(1))),
        "it was not part of the first sync"
    );
    let seen = bench.persist();
    assert_eq!(
        seen[..2],
        [Seen::Appended(2, Ok(1)), Seen::Appended(3, Ok(2))]
    );
}

#[test]
fn with_flush_os_a_quorum_needs_no_sync() {
    let disk = MemEnv::new();
    let mut bench = Bench::with(
        ReplicaConfig {
            flush: Flush::Os,
            ..config(ONE)
        },
        &disk,
    );
    let syncs = disk.syncs();
    let seen = bench.step([append(ONE, &["a"], QUORUM, 1)]);
    assert_eq!(
        seen,
        [Seen::Appended(1, Ok(0)), Seen::HighWatermark(ONE, Some(1))]
    );
    assert_eq!(disk.syncs(), syncs);
}

#[test]
fn full_replica_keeps_order_of_queued_appends() {
    let disk = MemEnv::new();
    let mut bench = Bench::with(
        ReplicaConfig {
            uncommitted_bytes_max: 200,
            ..config(ONE)
        },
        &disk,
    );
    let inputs: Vec<_> = (0..10).map(|n| append(ONE, &["x"], QUORUM, n)).collect();
    let mut seen = bench.step(inputs);
    while !bench.jobs.is_empty() {
        seen.extend(bench.persist());
    }
    let appended: Vec<_> = seen
        .into_iter()
        .filter_map(|seen| match seen {
            Seen::Appended(reply, result) => Some((reply, result)),
            _ => None,
        })
        .collect();
    let want: Vec<_> = (0..10).map(|n| (n, Ok(u64::from(n)))).collect();
    assert_eq!(appended, want);
}

#[test]
fn reads_return_committed_records_and_check_leader_epoch() {
    let disk = MemEnv::new();
    let mut bench = Bench::with(config(ONE), &disk);
    let size = batch(&["a"]).size() as u64;
    // With a consumer the batch is cached, so its plan has no headers of the log.
    bench.step([read(ONE, 0, None, 0)]);
    let seen = bench.step([append(ONE, &["a"], QUORUM, 1), read(ONE, 0, None, 2)]);
    assert!(seen.contains(&Seen::Read(2, vec![Ok(0)])), "{seen:?}");
    bench.persist();
    assert_eq!(
        bench.step([read(ONE, 0, Some(1), 3)]),
        [Seen::Read(3, vec![Ok(size)])]
    );
    assert_eq!(
        bench.step([read(ONE, 1, None, 4)]),
        [Seen::Read(4, vec![Ok(0)])]
    );
    let outside = ShardError::OutOfRange {
        start: Offset(0),
        end: Offset(1),
    };
    assert_eq!(
        bench.step([read(ONE, 2, None, 5)]),
        [Seen::Read(5, vec![Err(outside)])]
    );
    let fenced = ShardError::FencedEpoch { current: 1 };
    assert_eq!(
        bench.step([read(ONE, 0, Some(0), 6)]),
        [Seen::Read(6, vec![Err(fenced)])]
    );
    let unknown = ShardError::UnknownEpoch { current: 1 };
    assert_eq!(
        bench.step([read(ONE, 0, Some(2), 7)]),
        [Seen::Read(7, vec![Err(unknown)])]
    );
    let nowhere = Err(ShardError::NoPartition);
    assert_eq!(
        bench.step([read(TWO, 0, None, 8)]),
        [Seen::Read(8, vec![nowhere])]
    );
}

#[test]
fn offset_lookup_sees_earlier_appends() {
    let disk = MemEnv::new();
    let mut bench = Bench::with(
        ReplicaConfig {
            flush: Flush::Os,
            ..config(ONE)
        },
        &disk,
    );
    let latest = OffsetQuery::Latest(Isolation::ReadUncommitted);
    let lookup = Lookup {
        group: ONE,
        query: latest,
        epoch: None,
    };
    let seen = bench.step([
        append(ONE, &["a", "b"], Ack::None, 1),
        Input::Lookup { lookup, reply: 2 },
    ]);
    assert!(seen.contains(&Seen::Lookup(2, Ok(Some(2)))), "{seen:?}");
}

#[test]
fn commands_are_delivered_before_their_response() {
    let disk = MemEnv::new();
    let mut bench = Bench::with(
        ReplicaConfig {
            state_machine: true,
            ..config(ONE)
        },
        &disk,
    );
    let command = |reply, text| Input::Command {
        group: ONE,
        command: Bytes::from_static(text),
        reply,
    };
    assert_eq!(
        bench.step([command(1, b"one"), command(2, b"two")]),
        [Seen::Persist(ONE)]
    );
    let seen = bench.persist();
    let want = [
        Seen::Command(Bytes::from_static(b"one")),
        Seen::Command(Bytes::from_static(b"two")),
        Seen::Proposed(1, Ok(())),
        Seen::Proposed(2, Ok(())),
        // Wakes the consumers of the commands.
        Seen::HighWatermark(ONE, Some(0)),
    ];
    assert_eq!(seen, want);
}

#[test]
fn partitions_with_work_run_although_others_come_and_go_in_the_step() {
    let [first, second, third, fourth, fifth] = [1, 2, 3, 4, 5].map(GroupId);
    let mut bench = Bench::with(config(third), &MemEnv::new());
    for group in [second, fourth, fifth] {
        bench.assign(config(group), &MemEnv::new());
    }
    let assigned = Box::new(AssignedPartition {
        doubt: None,
        answer: Readiness::Leads,
        replica: open(config(first), &MemEnv::new()),
        group: first,
        reply: 100,
    });
    let mut seen = bench.step([
        append(fifth, &["a"], QUORUM, 1),
        append(second, &["b"], QUORUM, 2),
        Input::Remove {
            group: third,
            reply: 3,
        },
        Input::Assign(assigned),
    ]);
    seen.retain(|it| matches!(it, Seen::Persist(_)));
    assert_eq!(seen, [fifth, second, first].map(Seen::Persist));
}

#[test]
fn removed_partition_fails_pending_requests_and_waits_for_its_job() {
    let disk = MemEnv::new();
    let mut bench = Bench::with(config(ONE), &disk);
    bench.step([append(ONE, &["a"], QUORUM, 1)]);
    let seen = bench.step([
        Input::Remove {
            group: ONE,
            reply: 2,
        },
        append(ONE, &["b"], QUORUM, 3),
        Input::Remove {
            group: ONE,
            reply: 4,
        },
    ]);
    let want = [
        // The batch was in the log, so it may still be committed.
        Seen::Appended(1, Err(ShardError::Unconfirmed)),
        Seen::Appended(3, Err(ShardError::NoPartition)),
        Seen::Changed(4, Ok(())),
    ];
    assert_eq!(seen, want);
    assert_eq!(bench.persist(), [Seen::Changed(2, Ok(()))]);
}

#[test]
fn failed_sync_stops_shard_permanently() {
    let (disk, other_disk) = (MemEnv::new(), MemEnv::new());
    let mut bench = Bench::with(config(ONE), &disk);
    let assigned = AssignedPartition {
        doubt: None,
        answer: Readiness::Leads,
        replica: open(config(TWO), &other_disk),
        group: TWO,
        reply: 50,
    };
    bench.step([Input::Assign(Box::new(assigned))]);
    bench.persist();
    bench.step([append(ONE, &["a"], QUORUM, 1)]);
    bench.step([append(TWO, &["a"], QUORUM, 2)]);
    disk.fail_sync(Some(0));
    let seen = bench.persist();
    let want = [
        Seen::Failed,
        Seen::Appended(1, Err(ShardError::Failed)),
        Seen::Appended(2, Err(ShardError::Failed)),
    ];
    assert_eq!(seen[..3], want);
    disk.fail_sync(None);
    let seen = bench.step([append(TWO, &["b"], Ack::None, 3), read(TWO, 0, None, 4)]);
    let want = [
        Seen::Appended(3, Err(ShardError::Failed)),
        Seen::Read(4, vec![Err(ShardError::Failed)]),
    ];
    assert_eq!(seen, want);
    let seen = bench.step([Input::Close { reply: 5 }]);
    assert_eq!(seen, [Seen::Changed(5, Err(ShardError::Failed))]);
    assert!(bench.shard.is_closed());
}

#[test]
fn close_waits_for_running_job_and_syncs_everything() {
    let disk = MemEnv::new();
    let mut bench = Bench::with(config(ONE), &disk);
    bench.step([append(ONE, &["a"], Ack::None, 1)]);
    assert_eq!(bench.step([Input::Close { reply: 2 }]), []);
    let late = bench.step([append(ONE, &["b"], Ack::None, 3)]);
    assert_eq!(late, [Seen::Appended(3, Err(ShardError::Closing))]);
    let seen = bench.persist();
    assert_eq!(seen.last(), Some(&Seen::Changed(2, Ok(()))));
    assert!(seen.contains(&Seen::Final(ONE)), "{seen:?}");
    assert!(bench.shard.is_closed());
    disk.crash();
    let replica = open(config(ONE), &disk);
    assert_eq!(replica.end_offset(), Offset(1));
}
