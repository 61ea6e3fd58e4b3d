//! A single node whose logs are only their bounds: the content of an entry follows from its log and its index.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use laminarmq::Record;
use laminarmq_backup::{
    AttachedFiles, AttachmentError, FreeSpace, Host, Layout, StableBatches, TopicLogs,
};
use laminarmq_replica::{
    EntryKind, GroupId, LogIndex, LogStart, Membership, Offset, ReplicaId, Term,
};
use laminarmq_types::ShardError;
use laminarmq_types::backup::{
    BackupClaims, BackupCommand, Bounds, Export, Exported, LeaderReport, Rewrites, ShardAnswer,
    ShardRequest,
};
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use laminarmq_types::time::{Now, millis};
use laminarmq_types::transactions::SavedDecisions;

use crate::clock::Clock;
use crate::lock;
use crate::random::Random;

/// The time at which a year begins, in milliseconds since 1970.
pub(crate) const START_MS: i64 = 1_800_000_000_000;
pub(crate) const VALUE_BYTES: usize = 100;
/// Each value begins with this, its log, and its index.
pub(crate) const VALUE_MARK: &[u8] = b"value of";

/// Its retention keeps [`BUSY_ENTRIES`].
const BUSY: GroupId = GroupId(1);
const BUSY_ENTRIES: u64 = 200;
/// It has no retention. Its first entries are deleted at times.
const SLOW: GroupId = GroupId(2);
const READ_ENTRIES_MAX: u64 = 16;

pub(crate) struct Node {
    clock: Arc<Clock>,
    /// What the wall clock adds to the true time.
    pub(crate) skew_ms: Mutex<i64>,
    pub(crate) state: Mutex<State>,
}

pub(crate) struct State {
    random: Random,
    pub(crate) logs: BTreeMap<GroupId, Log>,
    last_group: GroupId,
    pub(crate) claims: BackupClaims,
    /// `None`: they are released.
    pub(crate) holds: Option<BTreeMap<GroupId, LogIndex>>,
    hold_start_ms: Option<i64>,
    pub(crate) appended_entries: u64,
    /// For each log, the times at which its start has moved, with the new starts. A deleted log starts after all entries.
    pub(crate) deletions: BTreeMap<GroupId, Vec<(Duration, u64)>>,
    /// The next read of this log finds all its entries deleted.
    pub(crate) trimmed_at_next_read: Option<GroupId>,
    /// The bounds of the logs in each cut, by its time.
    pub(crate) cuts: BTreeMap<i64, BTreeMap<GroupId, Log>>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Log {
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) corrupt_entry: Option<u64>,
    /// The entries before this one are of use only together.
    pub(crate) compacted_end: u64,
}

const EMPTY: Log = Log {
    start: 1,
    end: 1,
    corrupt_entry: None,
    compacted_end: 0,
};

pub(crate) fn value(group: GroupId, index: u64) -> Bytes {
    let mut value = [VALUE_MARK, &group.get().to_le_bytes(), &index.to_le_bytes()].concat();
    value.resize(VALUE_BYTES, index.to_le_bytes()[0]);
    value.into()
}

pub(crate) fn wall_ms(time: Duration) -> i64 {
    START_MS + millis(time).cast_signed()
}

impl Node {
    pub(crate) fn new(clock: Arc<Clock>, random: Random) -> Self {
        let state = State {
            random,
            logs: [METADATA_GROUP, BUSY, SLOW]
                .map(|group| (group, EMPTY))
                .into(),
            last_group: SLOW,
            claims: BackupClaims::default(),
            holds: None,
            hold_start_ms: None,
            appended_entries: 0,
            deletions: BTreeMap::new(),
            trimmed_at_next_read: None,
            cuts: BTreeMap::new(),
        };
        Self {
            clock,
            skew_ms: Mutex::new(0),
            state: Mutex::new(state),
        }
    }

    /// Makes the changes of one hour.
    pub(crate) fn run_clients(&self, may_create_topics: bool) {
        let (now, mut state) = (self.clock.now(), lock(&self.state));
        let count = state.random.below(10);
        state.append(BUSY, count);
        let count = u64::from(state.random.per_mille(100));
        state.append(SLOW, count);
        for (group, kept) in [(BUSY, BUSY_ENTRIES), (METADATA_GROUP, 50)] {
            let held = state.holds.as_ref().map_or(u64::MAX, |holds| {
                holds.get(&group).map_or(0, |first| first.get())
            });
            let start = state.logs[&group].end.saturating_sub(kept).min(held);
            // Whole segments expire.
            state.trim(group, start - start % 20, now);
        }
        if state.random.per_mille(2) {
            let Log { start, end, .. } = state.logs[&SLOW];
            state.trim(SLOW, start.midpoint(end), now);
        }
        let temporary = state.logs.keys().copied().find(|group| *group > SLOW);
        match temporary {
            Some(group)
                if state.logs[&group].corrupt_entry.is_none() && state.random.per_mille(20) =>
            {
                state.trim(group, u64::MAX, now);
                state.logs.remove(&group);
            }
            None if may_create_topics && state.random.per_mille(5) => drop(state.create_topic(150)),
            _ => {}
        }
    }

    pub(crate) fn now(&self) -> Duration {
        self.clock.now()
    }
}

impl State {
    pub(crate) fn create_topic(&mut self, entries: u64) -> GroupId {
        self.last_group.0 += 1;
        self.logs.insert(self.last_group, EMPTY);
        self.append(self.last_group, entries);
        self.last_group
    }

    pub(crate) fn append(&mut self, group: GroupId, count: u64) {
        self.logs.get_mut(&group).expect("it exists").end += count;
        self.appended_entries += count;
    }

    fn trim(&mut self, group: GroupId, start: u64, now: Duration) {
        let log = self.logs.get_mut(&group).expect("it exists");
        if start > log.start {
            log.start = start;
            self.deletions.entry(group).or_default().push((now, start));
        }
    }

    fn report(&self, group: GroupId) -> Option<(GroupId, LeaderReport)> {
        let log = self.logs.get(&group)?;
        let position = |index| LogStart {
            index: LogIndex(index),
            prev_term: Term(1),
            offset: Offset(0),
        };
        let report = LeaderReport {
            bounds: Bounds {
                start: position(log.start),
                end: position(log.end),
                compacted_end: LogIndex(log.compacted_end),
                bytes: (log.end - log.start) * VALUE_BYTES as u64,
                tier_checkpoint: LogIndex(0),
            },
            leader: ReplicaId(1),
            term: Term(1),
            members: Membership::of_voters([ReplicaId(1)]),
            is_paused: true,
            has_share_groups: false,
            tier: None,
        };
        Some((group, report))
    }

    fn read(&self, Export { group, entries, .. }: Export) -> Result<Vec<Record>, ShardError> {
        let first = entries.start.get();
        let log = self
            .logs
            .get(&group)
            .filter(|log| log.start <= first)
            .ok_or(ShardError::NoPartition)?;
        let indexes = first..entries.end.get().min(first + READ_ENTRIES_MAX);
        if log
            .corrupt_entry
            .is_some_and(|index| indexes.contains(&index))
        {
            return Err(ShardError::Unreadable("a checksum differs".to_owned()));
        }
        let record = |index| Record {
            index,
            term: 1,
            kind: EntryKind::Command.as_u8(),
            flags: 0,
            key: 0,
            timestamp: 0,
            value: value(group, index),
        };
        Ok(indexes.map(record).collect())
    }
}

impl Host for Node {
    fn id(&self) -> NodeId {
        NodeId::new(1).expect("it is positive")
    }

    fn now(&self) -> Now {
        let mono = self.clock.now();
        Now {
            mono,
            wall_ms: wall_ms(mono) + *lock(&self.skew_ms),
            expiry_ms: wall_ms(mono),
        }
    }

    fn random(&self) -> u64 {
        lock(&self.state).random.next()
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()> {
        self.clock.sleep(time)
    }

    fn metadata_leader(&self) -> Option<NodeId> {
        Some(self.id())
    }

    fn peers(&self) -> Vec<NodeId> {
        Vec::new()
    }

    fn call(&self, _: NodeId, _: Bytes) -> BoxFuture<'_, Option<Bytes>> {
        unreachable!("it has no peers")
    }

    fn commit(&self, command: BackupCommand) -> BoxFuture<'_, Result<(), ShardError>> {
        let mut state = lock(&self.state);
        state.append(METADATA_GROUP, 1);
        state.claims.apply(command);
        ready(Ok(())).boxed()
    }

    fn layout(&self) -> Layout {
        let mut layout = Layout::default();
        for &group in lock(&self.state)
            .logs
            .keys()
            .filter(|group| **group != METADATA_GROUP)
        {
            let logs = TopicLogs {
                id: group.to_string(),
                groups: vec![group],
            };
            layout.topics.insert(format!("topic-{group}"), logs);
        }
        layout
    }

    fn claims(&self) -> BackupClaims {
        lock(&self.state).claims.clone()
    }

    fn attachments(&self) -> BoxFuture<'_, Result<AttachedFiles, AttachmentError>> {
        ready(Ok(AttachedFiles::new())).boxed()
    }

    fn ask_shards(&self, request: Arc<ShardRequest>) -> BoxFuture<'_, Vec<ShardAnswer>> {
        let (mut state, mut answer) = (lock(&self.state), ShardAnswer::default());
        match &*request {
            ShardRequest::Pause { .. } => {
                let logs = state.logs.clone();
                state.cuts.entry(wall_ms(self.clock.now())).or_insert(logs);
            }
            ShardRequest::Report { groups, .. } => answer
                .reports
                .extend(groups.iter().filter_map(|group| state.report(*group))),
            ShardRequest::Hold(firsts) => state.holds = Some(firsts.clone()),
            ShardRequest::Release => state.holds = None,
            ShardRequest::Resume { .. }
            | ShardRequest::Terms
            | ShardRequest::Tiers(_)
            | ShardRequest::ChangeTiers(_)
            | ShardRequest::SecureTiers(_)
            | ShardRequest::LimitEvictions(_)
            | ShardRequest::SetStore(_)
            | ShardRequest::Evict(..) => {}
        }
        ready(vec![answer]).boxed()
    }

    fn export(&self, export: Export) -> BoxFuture<'_, Result<Exported<Vec<Record>>, ShardError>> {
        let exported = |entries| Exported {
            entries,
            prev_term: Term(1),
            rewrites: Rewrites::default(),
        };
        let mut state = lock(&self.state);
        let trimmed = &mut state.trimmed_at_next_read;
        if let Some(group) = trimmed.take_if(|group| *group == export.group) {
            let end = state.logs[&group].end;
            state.trim(group, end, self.clock.now());
        }
        ready(state.read(export).map(exported)).boxed()
    }

    fn read_stable(
        &self,
        _: GroupId,
        _: Offset,
        _: u64,
    ) -> BoxFuture<'_, Result<StableBatches, ShardError>> {
        unreachable!("no topic is tiered")
    }

    fn new_decisions(&self) -> Box<dyn SavedDecisions> {
        unreachable!("the node has no tiers")
    }

    fn free_space(&self) -> FreeSpace {
        FreeSpace {
            free: u64::MAX,
            total: u64::MAX,
            evictions_max: usize::MAX,
        }
    }

    fn is_short_of_space(&self) -> bool {
        false
    }

    fn saved_hold_start(&self) -> Option<i64> {
        lock(&self.state).hold_start_ms
    }

    fn save_hold_start(&self, time_ms: i64) -> BoxFuture<'_, ()> {
        lock(&self.state).hold_start_ms = Some(time_ms);
        ready(()).boxed()
    }
}
