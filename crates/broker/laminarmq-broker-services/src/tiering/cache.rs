//! Decides what is downloaded from the tiers, and what is kept. It does no I/O, and is given the time.
//!
//! - An entry is the subject of one request: consecutive blocks of one object, or of several small ones. Entries do not overlap, so readers share downloads.
//! - The memory of an entry is reserved before its download begins. The sum stays within the capacity, unless a single entry
//!   exceeds it; that one is then alone.
//! - *Demands*, for which a reader waits, get requests and memory in the order of their arrival.
//! - Downloaded blocks are *pinned* for their reader, so that readers cannot evict each other for ever. See [`Entry::is_pinned`].
//! - *Read-ahead* begins only while no demand waits, and leaves a quarter of the capacity to demands and repeated requests.

#[cfg(test)]
mod tests;

use super::failures::{Failure, Failures};
use super::limits::{
    BLOCK_BYTES, CHARGE_BYTES_MIN, DEMAND_TIME, IDLE_TIME_MAX, PIN_TIME_MAX, PRESENCE_TIME,
    READ_AHEAD_REQUESTS_MAX, REMEMBERED_MAX, REQUEST_BYTES_MAX, REQUESTS_MAX, REQUESTS_PER_WINDOW,
    WAITING_MAX,
};
use super::position::Position;
use super::readers::Readers;
use laminarmq_replica::{GroupId, Offset, Tier, TierBlock};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// The blocks of one download.
pub(super) type Blocks = Arc<[TierBlock]>;

/// The tier of a partition, as its reader has seen it.
#[derive(Clone)]
pub(super) struct Source {
    pub(super) tier: Arc<Tier>,
    /// Read-ahead stops here, because the later records are local.
    pub(super) end: Offset,
}

/// What a reader finds.
pub(super) enum Found {
    /// Consecutive downloads. The first has the offset.
    Ready(Vec<Blocks>),
    Waiting,
    /// The last attempt has failed for this reason.
    Failed(String),
}

/// A request that the caller must make. It reports the result with the same position.
pub(super) enum Request {
    /// See [`Cache::located`].
    Locate {
        position: Position,
        tier: Arc<Tier>,
        max_bytes: u64,
    },
    /// See [`Cache::downloaded`].
    Download(Position),
}

/// What a failed request has shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Finding {
    Known,
    New,
    /// One of several blocks is damaged. That is no failure yet, because the earlier ones can be read, and the reader may stop before it.
    Suspect,
}

enum State {
    /// Only the first offset is known.
    New,
    Locating,
    /// The offsets and the size are known.
    Located,
    Downloading,
    Ready {
        blocks: Blocks,
        since: Duration,
    },
}

/// How much of an entry was in responses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    /// Nothing, or a part whose reader will continue.
    Expected,
    /// A part, whose reader may not continue.
    Begun,
    Finished,
}

struct Entry {
    end: Offset,
    state: State,
    source: Source,
    /// Until it is located: the limit of the request, where 0 means one block. Then its size in memory.
    bytes: u64,
    /// Whether the request may have several blocks.
    is_wide: bool,
    /// Its place among the demands. `None`: it is read-ahead.
    turn: Option<u64>,
    usage: Use,
    /// The last time at which a reader has asked for it, or has approached it.
    used_at: Duration,
    /// Whether these blocks were evicted once before their reader came back.
    has_slow_reader: bool,
}

impl Entry {
    /// Blocks are pinned until a response has had them, at most for [`PIN_TIME_MAX`]. The pin ends early if their reader has stopped
    /// asking, or a consumer that closes would keep all others waiting. If it was only slow, its second download gets the whole time.
    fn is_pinned(&self, now: Duration) -> bool {
        let State::Ready { since, .. } = self.state else {
            return true;
        };
        let is_awaited = self.has_slow_reader || now < self.used_at + PRESENCE_TIME;
        self.usage == Use::Expected && is_awaited && now < since + PIN_TIME_MAX
    }

    /// Whether it is not worth more than new read-ahead.
    fn is_spent(&self, now: Duration) -> bool {
        !self.is_pinned(now) && (self.usage == Use::Finished || now >= self.used_at + PRESENCE_TIME)
    }

    fn is_waiting(&self) -> bool {
        matches!(self.state, State::New | State::Located)
    }

    fn has_request(&self) -> bool {
        matches!(self.state, State::Locating | State::Downloading)
    }

    fn is_located(&self) -> bool {
        !matches!(self.state, State::New | State::Locating)
    }

    fn reserved_bytes(&self) -> u64 {
        match self.state {
            State::Downloading | State::Ready { .. } => self.bytes,
            State::New | State::Locating | State::Located => 0,
        }
    }
}

pub(super) struct Cache {
    capacity: u64,
    /// By their first offset.
    entries: BTreeMap<Position, Entry>,
    /// The memory of the repeats of slow requests.
    repeated_bytes: u64,
    next_turn: u64,
    readers: Readers,
    pub(super) failures: Failures,
    /// Offsets whose download has found damage. They are read block by block, so that readers get all that precedes it.
    suspects: VecDeque<Range<Position>>,
    /// Demands that were evicted before any response had them.
    missed: VecDeque<Range<Position>>,
}

impl Cache {
    pub(super) fn new(capacity: u64) -> Self {
        Self {
            capacity,
            entries: BTreeMap::new(),
            repeated_bytes: 0,
            next_turn: 0,
            readers: Readers::default(),
            failures: Failures::default(),
            suspects: VecDeque::new(),
            missed: VecDeque::new(),
        }
    }

    /// The memory of the blocks, and of the downloads in progress.
    pub(super) fn bytes(&self) -> u64 {
        let of_entries: u64 = self.entries.values().map(Entry::reserved_bytes).sum();
        of_entries + self.repeated_bytes
    }

    /// Whether [`Self::expire`] has nothing to do.
    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.readers.is_empty() && self.failures.is_empty()
    }

    /// Returns the blocks from `position` on, at least `max_bytes` if they are there. If there are none, it demands them.
    pub(super) fn find(
        &mut self,
        position: Position,
        source: &Source,
        max_bytes: u64,
        now: Duration,
    ) -> Found {
        self.readers.touch(position, now);
        self.drop_earlier_generations(position, source);
        let ready = self.ready_from(position, source, max_bytes, now);
        if !ready.is_empty() {
            return Found::Ready(ready);
        }
        let failure = self.failures.at(position);
        let reason = failure.map(|failure| failure.reason.clone());
        if failure.is_none_or(|failure| failure.may_retry(now)) {
            self.demand(position, source, now);
        }
        reason.map_or(Found::Waiting, Found::Failed)
    }

    /// A tier that was deleted and has begun again may lack records that the earlier one had at the same offsets.
    fn drop_earlier_generations(&mut self, position: Position, source: &Source) {
        let partition = position.at(Offset(0))..=position.at(Offset(u64::MAX));
        let is_stale = |_: &Position, entry: &mut Entry| {
            entry.source.tier.generation < source.tier.generation && !entry.has_request()
        };
        self.entries.extract_if(partition, is_stale).for_each(drop);
    }

    fn ready_from(
        &mut self,
        position: Position,
        source: &Source,
        max_bytes: u64,
        now: Duration,
    ) -> Vec<Blocks> {
        let mut ready = Vec::new();
        // The first entry does not count, because most of it may precede the position.
        let mut later_bytes = 0;
        let mut next = position;
        while let Some(entry) = self.entry_at(next)
            && let State::Ready { blocks, .. } = &entry.state
            && (ready.is_empty() || later_bytes < max_bytes)
        {
            later_bytes += if ready.is_empty() { 0 } else { entry.bytes };
            ready.push(Arc::clone(blocks));
            entry.used_at = now;
            entry.source = source.clone();
            next = position.at(entry.end);
        }
        ready
    }

    fn demand(&mut self, position: Position, source: &Source, now: Duration) {
        let turn = self.next_turn;
        self.next_turn += 1;
        if let Some(entry) = self.entry_at(position) {
            entry.turn.get_or_insert(turn);
            entry.used_at = now;
            return;
        }
        if self.count(Entry::is_waiting) >= WAITING_MAX {
            return;
        }
        // However many readers there are, the downloads in progress can use half of the memory.
        let fair_bytes = (self.window_per_reader(now) / REQUESTS_PER_WINDOW)
            .max(self.capacity / (2 * REQUESTS_MAX as u64));
        let window = self.readers.at(position).map(|reader| reader.window());
        let max_bytes = window.unwrap_or(0).min(fair_bytes);
        self.insert(position, source.clone(), max_bytes, Some(turn), now);
    }

    fn insert(
        &mut self,
        position: Position,
        source: Source,
        max_bytes: u64,
        turn: Option<u64>,
        now: Duration,
    ) {
        let bytes = if self.is_suspect(position) {
            0
        } else {
            max_bytes.min(REQUEST_BYTES_MAX)
        };
        let entry = Entry {
            end: position.offset.next(),
            state: State::New,
            source,
            bytes,
            is_wide: bytes > 0,
            turn,
            usage: Use::Expected,
            used_at: now,
            has_slow_reader: self.missed.iter().any(|range| range.contains(&position)),
        };
        self.entries.insert(position, entry);
    }

    /// Whether it must be read block by block.
    pub(super) fn is_suspect(&self, position: Position) -> bool {
        self.failures.may_include(position)
            || self.suspects.iter().any(|range| range.contains(&position))
    }

    /// Records that a located entry has several blocks, although its request was for one.
    pub(super) fn mark_wide(&mut self, position: Position) {
        if let Some(entry) = self.entries.get_mut(&position) {
            entry.is_wide = true;
        }
    }

    /// Records that a response has the offsets from `from` to `end`, with this size.
    pub(super) fn served(&mut self, from: Position, end: Offset, bytes: u64, now: Duration) {
        let reader = self.readers.advance(from, end, bytes, now);
        let mut next = from;
        while let Some(entry) = self.entry_at(next) {
            if entry.end.min(entry.source.end) <= end {
                entry.usage = Use::Finished;
            } else if next.offset < end && !reader.is_sequential && entry.usage == Use::Expected {
                entry.usage = Use::Begun;
            }
            // This also keeps the read-ahead of the reader.
            entry.used_at = now;
            next = from.at(entry.end);
        }
    }

    /// Ends the pin of the blocks at `position`, which a search has read.
    pub(super) fn release(&mut self, position: Position) {
        if let Some(entry) = self.entry_at(position)
            && entry.usage == Use::Expected
        {
            entry.usage = Use::Begun;
        }
    }

    /// Returns the next request that may begin.
    pub(super) fn next_request(&mut self, now: Duration) -> Option<Request> {
        let requests = self.count(Entry::has_request);
        if requests >= REQUESTS_MAX {
            return None;
        }
        let located = self.first_demand(now, |state| matches!(state, State::Located));
        if let Some(position) = located
            && self.make_space(self.entries[&position].bytes, now)
        {
            return self.begin(position);
        }
        let new = self.first_demand(now, |state| matches!(state, State::New));
        if let Some(position) = new {
            return self.begin(position);
        }
        if located.is_some() || requests >= READ_AHEAD_REQUESTS_MAX {
            return None;
        }
        let position = self.next_read_ahead(now)?;
        self.begin(position)
    }

    fn first_demand(&self, now: Duration, is_wanted: fn(&State) -> bool) -> Option<Position> {
        let demands = self.entries.iter().filter_map(|(position, entry)| {
            let is_due = is_wanted(&entry.state) && now < entry.used_at + DEMAND_TIME;
            Some((entry.turn.filter(|_| is_due)?, *position))
        });
        demands.min().map(|(_, position)| position)
    }

    fn begin(&mut self, position: Position) -> Option<Request> {
        let entry = self.entries.get_mut(&position)?;
        if entry.is_located() {
            entry.state = State::Downloading;
            return Some(Request::Download(position));
        }
        entry.state = State::Locating;
        Some(Request::Locate {
            position,
            tier: Arc::clone(&entry.source.tier),
            max_bytes: entry.bytes,
        })
    }

    fn read_ahead_capacity(&self) -> u64 {
        self.capacity / 4 * 3
    }

    fn window_per_reader(&self, now: Duration) -> u64 {
        self.read_ahead_capacity() / self.readers.active(now).count().max(1) as u64
    }

    /// Returns the entry that continues the reader with the least read-ahead, if there is memory for it.
    fn next_read_ahead(&mut self, now: Duration) -> Option<Position> {
        let fair_window = self.window_per_reader(now);
        if fair_window < 2 * BLOCK_BYTES {
            return None;
        }
        let candidates = self.readers.active(now).filter_map(|(position, reader)| {
            let window = reader.window().min(fair_window);
            let request_bytes =
                (window / REQUESTS_PER_WINDOW).clamp(BLOCK_BYTES, REQUEST_BYTES_MAX);
            let frontier = self.frontier(position)?;
            (frontier.bytes_ahead + request_bytes <= window).then_some((frontier, request_bytes))
        });
        let (frontier, request_bytes) =
            candidates.min_by_key(|(frontier, _)| frontier.bytes_ahead)?;
        let located = self.entries.get(&frontier.position);
        let bytes = located.map_or(request_bytes, |entry| entry.bytes);
        let needed = self.entries.values().filter(|entry| !entry.is_spent(now));
        let needed_bytes: u64 = needed.map(Entry::reserved_bytes).sum();
        if needed_bytes + self.repeated_bytes + bytes > self.read_ahead_capacity() {
            return None;
        }
        if located.is_some() {
            return self.make_space(bytes, now).then_some(frontier.position);
        }
        self.insert(frontier.position, frontier.source, bytes, None, now);
        Some(frontier.position)
    }

    /// Finds the first offset after a reader whose download has not begun. `None`: it is unknown, or should not be downloaded.
    fn frontier(&self, reader: Position) -> Option<Frontier> {
        // The entry of the last response has the tier, also if the reader is at its end.
        let (_, last) = self.last_entry_up_to(reader)?;
        if last.end < reader.offset {
            return None;
        }
        let mut position = reader;
        let mut bytes_ahead = 0;
        while let Some((start, entry)) = self.last_entry_up_to(position)
            && position.offset < entry.end
        {
            match entry.state {
                State::New | State::Locating => return None,
                State::Located => {
                    position = start;
                    break;
                }
                State::Downloading | State::Ready { .. } => bytes_ahead += entry.bytes,
            }
            position = reader.at(entry.end);
        }
        // The start may have passed the reader.
        let readable = last.source.tier.start..last.source.end;
        let is_readable =
            readable.contains(&position.offset) && self.failures.at(position).is_none();
        is_readable.then(|| Frontier {
            position,
            bytes_ahead,
            source: last.source.clone(),
        })
    }

    /// Evicts blocks until `bytes` fit, the finished ones first. If that is not possible, it evicts nothing.
    fn make_space(&mut self, bytes: u64, now: Duration) -> bool {
        let mut used = self.bytes();
        if used + bytes <= self.capacity {
            return true;
        }
        let mut evictable = Vec::new();
        let mut pinned_bytes = used;
        for (position, entry) in &self.entries {
            if !entry.is_pinned(now) {
                evictable.push((entry.usage != Use::Finished, entry.used_at, *position));
                pinned_bytes -= entry.bytes;
            }
        }
        if pinned_bytes > 0 && pinned_bytes + bytes > self.capacity {
            return false;
        }
        evictable.sort_unstable();
        for (_, _, position) in evictable {
            if used + bytes <= self.capacity {
                break;
            }
            let entry = self.entries.remove(&position).expect("it was just found");
            used -= entry.bytes;
            if entry.usage == Use::Expected && entry.turn.is_some() {
                remember(&mut self.missed, position..position.at(entry.end));
            }
        }
        true
    }

    /// Reserves the memory to repeat a slow download, if it is available.
    pub(super) fn begin_repeat(&mut self, bytes: u64, now: Duration) -> bool {
        let has_space = self.make_space(bytes, now);
        self.repeated_bytes += if has_space { bytes } else { 0 };
        has_space
    }

    pub(super) fn end_repeat(&mut self, bytes: u64) {
        self.repeated_bytes -= bytes;
    }

    /// The offset at which a download from `position` should end, because the later records are local or in another entry.
    pub(super) fn limit_after(&self, position: Position) -> Option<Offset> {
        let local = self.local_start(position)?;
        Some(self.next_located(position).unwrap_or(local).min(local))
    }

    /// As the last reader of the entry at this position has seen it.
    pub(super) fn local_start(&self, position: Position) -> Option<Offset> {
        Some(self.entries.get(&position)?.source.end)
    }

    fn next_located(&self, position: Position) -> Option<Offset> {
        let later = self.entries.range(position..);
        later
            .take_while(|(start, _)| start.group == position.group)
            .find(|(_, entry)| entry.is_located())
            .map(|(start, _)| start.offset)
    }

    /// Records the offsets and the size of the blocks from `position` on. Returns the new position of the entry, or `None` if another
    /// entry has taken its place.
    pub(super) fn located(
        &mut self,
        position: Position,
        offsets: Range<Offset>,
        bytes: u64,
    ) -> Option<Position> {
        if self.entries.get(&position)?.is_located() {
            return None;
        }
        let mut entry = self.entries.remove(&position)?;
        // Entries must not overlap even if two tiers of the partition have divided the same offsets differently.
        let earlier = self
            .entries
            .range(..position)
            .rev()
            .take_while(|(start, _)| start.group == position.group)
            .find(|(_, earlier)| earlier.is_located());
        let start = earlier.map_or(offsets.start, |(_, earlier)| earlier.end.max(offsets.start));
        let start = position.at(start.min(position.offset));
        let end = self.next_located(position).unwrap_or(offsets.end);
        entry.end = end.min(offsets.end).max(position.offset.next());
        while let Some((&within, _)) = self.entries.range(start..position.at(entry.end)).next() {
            let other = self.entries.remove(&within)?;
            entry.turn = entry.turn.into_iter().chain(other.turn).min();
            entry.used_at = entry.used_at.max(other.used_at);
            entry.has_slow_reader |= other.has_slow_reader;
        }
        entry.state = State::Located;
        entry.bytes = bytes.max(CHARGE_BYTES_MIN);
        self.entries.insert(start, entry);
        Some(start)
    }

    /// Whether the entry at this position waits for its download.
    pub(super) fn awaits_download(&self, position: Position) -> bool {
        let entry = self.entries.get(&position);
        entry.is_some_and(|entry| matches!(entry.state, State::Located))
    }

    pub(super) fn downloaded(&mut self, position: Position, blocks: Blocks, now: Duration) {
        let Some(entry) = self.entries.get_mut(&position) else {
            return;
        };
        // The handles of very small batches take a third of their memory.
        let handles = blocks.iter().map(|block| size_of_val(&block.batches[..]));
        entry.bytes += handles.sum::<usize>() as u64;
        entry.state = State::Ready { blocks, since: now };
        entry.used_at = now;
        let offsets = position.offset..entry.end;
        self.failures.record_success(position.group, &offsets, now);
        self.make_space(0, now);
    }

    /// Records that a request has failed. `damage_end` is the end of the object, if that is the cause.
    pub(super) fn failed(
        &mut self,
        position: Position,
        reason: String,
        damage_end: Option<Offset>,
        now: Duration,
    ) -> Finding {
        if !self.entries.get(&position).is_some_and(Entry::has_request) {
            return Finding::Known;
        }
        let entry = self.entries.remove(&position).expect("it was just found");
        let end = match damage_end {
            Some(_) if entry.is_located() && entry.is_wide => {
                remember(&mut self.suspects, position..position.at(entry.end));
                return Finding::Suspect;
            }
            Some(end) if !entry.is_located() => end.max(entry.end),
            Some(_) | None => entry.end,
        };
        // A repair replaces the local records in a damaged object, so a trim up to them must end the failure.
        let end = end.min(entry.source.end).max(position.offset.next());
        let is_new = self.failures.insert(Failure {
            group: position.group,
            offsets: position.offset..end,
            reason,
            is_damage: damage_end.is_some(),
            source: entry.source,
            tried_at: now,
        });
        if is_new { Finding::New } else { Finding::Known }
    }

    /// Drops what is idle. Returns the partitions whose fetches must ask again, to keep their turn or to retry. `start_of` returns the
    /// start offset of a local partition.
    pub(super) fn expire(
        &mut self,
        now: Duration,
        start_of: impl Fn(GroupId) -> Option<Offset>,
    ) -> Vec<GroupId> {
        self.entries
            .retain(|_, entry| entry.has_request() || now < entry.used_at + IDLE_TIME_MAX);
        self.readers.expire(now);
        self.failures.expire(now, start_of);
        if let Some((position, source)) = self.failures.take_due_check(now) {
            self.demand(position, &source, now);
        }
        let demands = self.entries.iter().filter(|(_, entry)| {
            entry.turn.is_some() && (entry.is_waiting() || !entry.is_located())
        });
        let mut groups: Vec<_> = demands.map(|(position, _)| position.group).collect();
        groups.extend(self.failures.groups_to_retry(now));
        groups.sort_unstable();
        groups.dedup();
        groups
    }

    fn count(&self, is_counted: fn(&Entry) -> bool) -> usize {
        self.entries
            .values()
            .filter(|entry| is_counted(entry))
            .count()
    }

    fn last_entry_up_to(&self, position: Position) -> Option<(Position, &Entry)> {
        let (start, entry) = self.entries.range(..=position).next_back()?;
        (start.group == position.group).then_some((*start, entry))
    }

    fn entry_at(&mut self, position: Position) -> Option<&mut Entry> {
        let (start, entry) = self.entries.range_mut(..=position).next_back()?;
        (start.group == position.group && position.offset < entry.end).then_some(entry)
    }
}

/// Where the read-ahead of a reader continues.
struct Frontier {
    position: Position,
    /// The size of the entries between the reader and the position.
    bytes_ahead: u64,
    source: Source,
}

fn remember(ranges: &mut VecDeque<Range<Position>>, range: Range<Position>) {
    if ranges.len() == REMEMBERED_MAX {
        ranges.pop_front();
    }
    ranges.push_back(range);
}
