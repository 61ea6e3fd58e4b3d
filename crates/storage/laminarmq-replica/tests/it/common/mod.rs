//! A single replica, or a small group without faults, for tests.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use laminarmq::{Log, LogOptions, MemEnv, poll_ready};
use laminarmq_kafka::batch::{
    BatchBuilder, BatchLimits, CheckedBatch, Compression, NewRecord, batches, validate,
};
use laminarmq_replica::{
    DiskJob, Effects, FetchQuery, GroupId, GroupState, Isolation, LogStart, Membership, Offset,
    PeerError, PeerMessage, PersistDone, PersistJob, RandomSource, Replica, ReplicaConfig,
    ReplicaId, Token,
};

pub(crate) const GROUP: GroupId = GroupId(7);

/// A batch of the records "name-0", "name-1" ..., one millisecond apart.
pub(crate) fn batch(name: &str, records: u32, time: i64) -> CheckedBatch {
    let mut builder = BatchBuilder::new(Compression::None);
    for number in 0..records {
        let value = format!("{name}-{number}");
        let timestamp = time + i64::from(number);
        let record = NewRecord {
            timestamp,
            value: Some(value.as_bytes()),
            ..NewRecord::default()
        };
        builder.push(&record).unwrap();
    }
    checked(builder.build())
}

pub(crate) fn offset_after_loss(end: Offset, _: i64) -> Offset {
    Offset(end.get() + 1_000_000)
}

pub(crate) fn checked(bytes: Bytes) -> CheckedBatch {
    validate(bytes, &BatchLimits::default()).unwrap()
}

pub(crate) fn random(seed: u64) -> Box<dyn RandomSource + Send> {
    let mut state = seed;
    Box::new(move || {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        state >> 11
    })
}

pub(crate) fn log(disk: &MemEnv) -> Log<MemEnv> {
    try_log(disk).unwrap()
}

fn try_log(disk: &MemEnv) -> Result<Log<MemEnv>, laminarmq::OpenError> {
    let options = LogOptions {
        initial_index: 1,
        auto_roll: false,
        ..LogOptions::default()
    };
    poll_ready(Log::open_with(disk.clone(), options))
}

pub(crate) fn config(id: u64, voters: &[u64]) -> ReplicaConfig {
    let voters = voters.iter().copied().map(ReplicaId);
    ReplicaConfig {
        first_start: true,
        ..ReplicaConfig::new(GROUP, ReplicaId(id), Membership::of_voters(voters))
    }
}

pub(crate) fn open(
    config: &ReplicaConfig,
    disk: &MemEnv,
    saved: Option<GroupState>,
) -> Replica<MemEnv> {
    try_open(config, disk, saved).unwrap()
}

/// Opens a replica. Returns the text of the error if the log or the replica cannot be opened.
pub(crate) fn try_open(
    config: &ReplicaConfig,
    disk: &MemEnv,
    saved: Option<GroupState>,
) -> Result<Replica<MemEnv>, String> {
    let seed = config.replica.get();
    let log = try_log(disk).map_err(|error| error.to_string())?;
    Replica::open(config.clone(), log, saved, random(seed)).map_err(|error| error.to_string())
}

/// Runs a persist job, and stores the group state in `saved`.
pub(crate) fn run(job: PersistJob<MemEnv>, saved: &mut Option<GroupState>) -> PersistDone {
    let id = job.id();
    let log = job.ticket.map(laminarmq::SyncTicket::run);
    if let Some(state) = job.state {
        *saved = Some(state);
    }
    PersistDone::new(id, log, Ok(()))
}

/// Collected effects, except for those that the caller must act on.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    pub appended: Vec<(u64, u64)>,
    pub committed: Vec<(u64, u64)>,
    pub dropped: Vec<u64>,
    pub commands: Vec<(u64, Bytes)>,
    pub reset: Option<LogStart>,
    pub doubt_resolved: bool,
}

impl Seen {
    fn take(&mut self, effects: &mut Effects<MemEnv>) {
        if effects.reset.is_some() {
            self.reset = effects.reset;
            self.commands.clear();
        }
        self.doubt_resolved |= effects.doubt_resolved;
        self.appended.extend(
            effects
                .appended
                .drain(..)
                .map(|a| (a.token.get(), a.base_offset.get())),
        );
        self.committed.extend(
            effects
                .committed
                .drain(..)
                .map(|c| (c.token.get(), c.base_offset.get())),
        );
        self.dropped
            .extend(effects.dropped.drain(..).map(|(token, _)| token.get()));
        self.commands.extend(
            effects
                .commands
                .drain(..)
                .map(|(index, bytes)| (index.get(), bytes)),
        );
    }
}

/// A replica with its disk and its persisted state.
pub(crate) struct Node {
    pub config: ReplicaConfig,
    pub disk: MemEnv,
    pub saved: Option<GroupState>,
    pub replica: Replica<MemEnv>,
    pub seen: Seen,
    /// The jobs that are not run yet.
    pub jobs: Vec<DiskJob<MemEnv>>,
}

impl Node {
    pub(crate) fn new(config: ReplicaConfig) -> Self {
        let disk = MemEnv::new();
        let replica = open(&config, &disk, None);
        Self {
            config,
            disk,
            saved: None,
            replica,
            seen: Seen::default(),
            jobs: Vec::new(),
        }
    }

    /// Advances and runs persist jobs until nothing is left to do. Returns the messages to send.
    pub(crate) fn settle(&mut self) -> Vec<(ReplicaId, PeerMessage)> {
        let mut out = Vec::new();
        loop {
            let mut effects = self.replica.advance().unwrap();
            self.seen.take(&mut effects);
            out.append(&mut effects.messages);
            self.jobs.append(&mut effects.jobs);
            match effects.persist {
                Some(job) => {
                    let done = run(*job, &mut self.saved);
                    self.replica.on_persisted(done).unwrap();
                }
                None if effects.must_reopen => {
                    // The placeholder has another disk.
                    let placeholder = open(&config(1, &[1]), &MemEnv::new(), None);
                    let halted = std::mem::replace(&mut self.replica, placeholder);
                    self.replica = halted.reopen().unwrap();
                }
                None if effects.more => {}
                None => return out,
            }
        }
    }

    /// Kills and restarts the process. With `power`, unsynced data is lost, too.
    pub(crate) fn restart(&mut self, power: bool) {
        if power {
            self.disk.crash();
        }
        let disk = self.disk.clone();
        self.replica = open(&self.config, &disk, self.saved.clone());
        self.seen = Seen::default();
    }

    /// Kills and restarts the process, whose files may be corrupt.
    pub(crate) fn restart_damaged(&mut self) {
        self.try_restart_damaged().unwrap();
    }

    pub(crate) fn try_restart_damaged(&mut self) -> Result<(), laminarmq_replica::OpenError> {
        let options = LogOptions {
            initial_index: 1,
            auto_roll: false,
            ..LogOptions::default()
        };
        let start = self.saved.as_ref().map(|it| it.start.index.get());
        let log = poll_ready(Log::open_damaged(self.disk.clone(), options, start)).unwrap();
        let seed = self.config.replica.get() + self.disk.calls();
        self.replica = Replica::open(self.config.clone(), log, self.saved.clone(), random(seed))?;
        self.seen = Seen::default();
        Ok(())
    }

    pub(crate) fn propose(&mut self, token: u64, records: u32) {
        let batch = batch(&format!("t{token}"), records, 1_000);
        self.replica.propose_batch(batch, Token(token)).unwrap();
    }

    pub(crate) fn query(&self, offset: u64, max_bytes: u64) -> FetchQuery {
        FetchQuery {
            offset: Offset(offset),
            max_bytes,
            at_least_one: true,
            isolation: Isolation::ReadCommitted,
        }
    }

    /// Returns the values from `offset` on, each with its offset.
    pub(crate) fn values(&self, offset: u64) -> Vec<(i64, String)> {
        let mut values = Vec::new();
        let mut at = offset;
        while at < self.replica.high_watermark().get() {
            let plan = self.replica.fetch(self.query(at, 200)).unwrap();
            let joined: Vec<u8> = plan.read().unwrap().concat();
            for batch in batches(Bytes::from(joined)) {
                let batch = batch.unwrap();
                batch.verify().unwrap();
                for record in batch.records(&BatchLimits::default()).unwrap() {
                    let record = record.unwrap();
                    let value = String::from_utf8(record.value.unwrap().to_vec()).unwrap();
                    values.push((record.offset, value));
                }
                at = u64::try_from(batch.header().next_offset()).unwrap();
            }
        }
        values.retain(|(at, _)| u64::try_from(*at).unwrap() >= offset);
        values
    }
}

/// Replicas whose connections lose no messages.
pub(crate) struct Group {
    pub nodes: BTreeMap<u64, Node>,
    pub links: VecDeque<(ReplicaId, ReplicaId, PeerMessage)>,
}

impl Group {
    pub(crate) fn new(nodes: impl IntoIterator<Item = Node>) -> Self {
        let nodes = nodes
            .into_iter()
            .map(|node| (node.config.replica.get(), node))
            .collect();
        Self {
            nodes,
            links: VecDeque::new(),
        }
    }

    pub(crate) fn of(voters: &[u64]) -> Self {
        Self::new(voters.iter().map(|&id| Node::new(config(id, voters))))
    }

    fn settle_node(&mut self, id: u64) {
        let from = ReplicaId(id);
        let out = self.nodes.get_mut(&id).unwrap().settle();
        self.links
            .extend(out.into_iter().map(|(to, message)| (from, to, message)));
    }

    /// Delivers messages until no replica has anything to send.
    pub(crate) fn settle(&mut self) {
        self.settle_without(|_, _, _| false);
    }

    /// Same, but drops the messages for which `lost` returns true.
    pub(crate) fn settle_without(
        &mut self,
        mut lost: impl FnMut(ReplicaId, ReplicaId, &PeerMessage) -> bool,
    ) {
        let ids: Vec<_> = self.nodes.keys().copied().collect();
        ids.iter().for_each(|&id| self.settle_node(id));
        while let Some((from, to, message)) = self.links.pop_front() {
            if lost(from, to, &message) {
                continue;
            }
            if let Some(node) = self.nodes.get_mut(&to.get()) {
                match node.replica.step(from, message) {
                    // A removed replica may not know it yet. A busy one receives the message again.
                    Ok(()) | Err(PeerError::NotMember(_) | PeerError::Busy) => {}
                    Err(error) => panic!("{from} to {to}: {error}"),
                }
                node.replica.continue_after_election(offset_after_loss);
                self.settle_node(to.get());
            }
        }
    }

    pub(crate) fn tick(&mut self) {
        for node in self.nodes.values_mut() {
            node.replica.tick();
        }
        self.settle();
    }

    /// Ticks until a leader is elected and all replicas know it. Returns its id.
    pub(crate) fn elect(&mut self) -> u64 {
        for _ in 0..1_000 {
            self.tick();
            let leader = self.nodes.values().find(|node| node.replica.is_leader());
            let Some(leader) = leader.map(|node| node.replica.id()) else {
                continue;
            };
            if self
                .nodes
                .values()
                .all(|node| node.replica.leader() == Some(leader))
            {
                return leader.get();
            }
        }
        panic!("nobody was elected in 1000 ticks");
    }

    pub(crate) fn node(&mut self, id: u64) -> &mut Node {
        self.nodes.get_mut(&id).unwrap()
    }
}
