//! The items that wait for one connection, and their order.
//!
//! - Heartbeats, votes and replies are *urgent*: they pass all others, and do not wait for the window.
//! - The others form *flows*, one for each group, which keep their order and share the connection by bytes (weighted fair queueing).
//!   So the entry of a quiet partition passes those of busy ones.
//! - An item that exceeds the allowance is sent in slices, one such item at a time. Small items go between its slices.
//! - A full queue drops the messages that it would send last. Raft sends them again once the follower has rejected a later append.
//! - While everything fits into one write, nothing is sorted.

use crate::envelope::Envelope;
use laminarmq_replica::{GroupId, LogIndex, PeerBody, Term};
use std::collections::{BTreeMap, VecDeque};

/// An item to send. `C` is a call to the other node.
#[derive(Debug, Clone)]
pub enum Item<C> {
    Message(Envelope),
    Call(C),
    /// Heartbeat of this node.
    Alive,
}

#[derive(Debug, Clone, Copy)]
pub struct QueueLimits {
    /// The number of items. Further ones are rejected.
    pub len: usize,
    /// The bytes of entries, and separately those of calls. A single item may exceed it.
    pub bytes: usize,
    /// The number of items of one write.
    pub write_len: usize,
    /// The bytes of one write. A single item may exceed it.
    pub write_bytes: usize,
    /// Whether calls form one flow. Otherwise each is a flow of its own.
    pub keeps_order_of_calls: bool,
}

/// A part of a large item. It follows the whole items of its write.
#[derive(Debug)]
pub struct Slice<C> {
    /// The item, if this is its first slice.
    pub begins: Option<Item<C>>,
    pub bytes: usize,
    pub is_last: bool,
}

/// The queue has its maximum number of items, or of bytes of calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Full;

#[derive(Debug)]
pub struct SendQueue<C> {
    limits: QueueLimits,
    /// The items since the last write, in the order of their arrival.
    unsorted: VecDeque<Item<C>>,
    urgent: VecDeque<Item<C>>,
    sorted: BTreeMap<Turn, (FlowId, Item<C>)>,
    /// Only those that have an item in `sorted` or in `sliced`.
    flows: BTreeMap<FlowId, Flow>,
    sliced: Option<Sliced>,
    /// The bytes that a flow would have sent which was always waiting.
    progress: u64,
    /// The size of the largest item since `flows` was empty.
    largest: u64,
    arrivals: u64,
    message_bytes: usize,
    call_bytes: usize,
    dropped: u64,
}

/// The `progress` at which an item would be complete, and the number of its arrival.
type Turn = (u64, u64);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FlowId {
    Group(GroupId),
    Calls(u64),
}

#[derive(Debug, Default)]
struct Flow {
    turns: VecDeque<Turn>,
    /// The last append with entries that was accepted.
    last: Option<Span>,
    /// Whether an append was dropped, so that the follower would reject the following ones.
    has_gap: bool,
}

/// An append has the entries after `after`, up to `last`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Span {
    term: Term,
    after: LogIndex,
    last: LogIndex,
}

#[derive(Debug)]
struct Sliced {
    turn: Turn,
    flow: FlowId,
    unsent: usize,
}

impl<C: AsRef<[u8]>> Item<C> {
    pub fn bytes(&self) -> usize {
        match self {
            Self::Message(envelope) => envelope.message.payload_bytes(),
            Self::Call(call) => call.as_ref().len(),
            Self::Alive => 0,
        }
    }

    fn span(&self) -> Option<Span> {
        let Self::Message(envelope) = self else {
            return None;
        };
        let PeerBody::Append { prev, entries, .. } = &envelope.message.body else {
            return None;
        };
        Some(Span {
            term: envelope.message.term,
            after: prev.index,
            last: entries.last()?.index,
        })
    }
}

/// Whether a message must stay behind the earlier entries of its group.
fn follows_entries(envelope: &Envelope) -> bool {
    matches!(
        envelope.message.body,
        PeerBody::Append { .. }
            | PeerBody::Snapshot { .. }
            | PeerBody::TimeoutNow
            | PeerBody::RepairReply(_)
    )
}

impl<C: AsRef<[u8]>> SendQueue<C> {
    pub fn new(limits: QueueLimits) -> Self {
        Self {
            limits,
            unsorted: VecDeque::new(),
            urgent: VecDeque::new(),
            sorted: BTreeMap::new(),
            flows: BTreeMap::new(),
            sliced: None,
            progress: 0,
            largest: 0,
            arrivals: 0,
            message_bytes: 0,
            call_bytes: 0,
            dropped: 0,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0 && self.sliced.is_none()
    }

    fn len(&self) -> usize {
        self.unsorted.len() + self.urgent.len() + self.sorted.len()
    }

    /// Returns whether the writer must be woken. That is not needed again until it has looked at the queue.
    pub fn push(&mut self, item: Item<C>) -> Result<bool, Full> {
        let bytes = item.bytes();
        let has_too_many_calls = matches!(item, Item::Call(_))
            && self.call_bytes > 0
            && self.call_bytes + bytes > self.limits.bytes;
        if self.len() >= self.limits.len || has_too_many_calls {
            return Err(Full);
        }
        *self.total_of(&item) += bytes;
        let is_first = self.unsorted.is_empty();
        self.unsorted.push_back(item);
        if self.message_bytes > self.limits.bytes {
            self.sort();
            self.drop_excess();
        }
        Ok(is_first)
    }

    /// Returns the number of messages that were dropped since the last call.
    pub fn take_dropped(&mut self) -> u64 {
        std::mem::take(&mut self.dropped)
    }

    /// Drops all items. Returns the number of dropped messages since the last call of [`Self::take_dropped`].
    pub fn clear(&mut self) -> u64 {
        let old = std::mem::replace(self, Self::new(self.limits));
        let sorted = old.sorted.values().map(|(_, item)| item);
        let items = old.unsorted.iter().chain(&old.urgent).chain(sorted);
        old.dropped
            + items
                .filter(|item| matches!(item, Item::Message(_)))
                .count() as u64
    }

    /// Moves the items of the next write to `whole`, which must be empty. `allowance` is the number of bytes that the write
    /// may have besides the urgent items. `None`: it has only urgent ones.
    pub fn next_write(
        &mut self,
        allowance: Option<usize>,
        whole: &mut Vec<Item<C>>,
    ) -> Option<Slice<C>> {
        let write_bytes = allowance.map(|bytes| bytes.min(self.limits.write_bytes));
        let all_fit = Some(self.message_bytes + self.call_bytes) <= write_bytes
            && self.unsorted.len() <= self.limits.write_len;
        if all_fit && self.flows.is_empty() && self.urgent.is_empty() {
            whole.extend(self.unsorted.drain(..));
            self.message_bytes = 0;
            self.call_bytes = 0;
            return None;
        }
        self.sort();
        let urgent = self.urgent.len().min(self.limits.write_len);
        whole.extend(self.urgent.drain(..urgent));
        let allowance = allowance?;
        let sent = self.take_whole(allowance, whole);
        let is_due = sent == 0 && whole.len() < self.limits.write_len;
        is_due.then(|| self.take_slice(allowance))?
    }

    /// Takes the items whose turn comes before that of any item that needs slices. Returns their bytes.
    fn take_whole(&mut self, allowance: usize, whole: &mut Vec<Item<C>>) -> usize {
        let write_bytes = allowance.min(self.limits.write_bytes);
        let mut sent = 0;
        while let Some((&turn, &(flow, ref item))) = self.sorted.first_key_value() {
            let bytes = item.bytes();
            let needs_slices = bytes > allowance;
            if needs_slices
                || self.sliced.as_ref().is_some_and(|it| it.turn < turn)
                || (sent > 0 && sent + bytes > write_bytes)
                || whole.len() >= self.limits.write_len
            {
                break;
            }
            whole.extend(self.begin(turn));
            self.end(flow, turn);
            sent += bytes;
        }
        sent
    }

    fn take_slice(&mut self, bytes_max: usize) -> Option<Slice<C>> {
        let mut begins = None;
        if self.sliced.is_none() {
            let (&turn, (flow, item)) = self.sorted.first_key_value()?;
            self.sliced = Some(Sliced {
                turn,
                flow: *flow,
                unsent: item.bytes(),
            });
            begins = self.begin(turn);
        }
        let sliced = self.sliced.as_mut()?;
        let bytes = sliced.unsent.min(bytes_max);
        sliced.unsent -= bytes;
        let ended = self.sliced.take_if(|it| it.unsent == 0);
        let is_last = ended.map(|it| self.end(it.flow, it.turn)).is_some();
        Some(Slice {
            begins,
            bytes,
            is_last,
        })
    }

    fn begin(&mut self, turn: Turn) -> Option<Item<C>> {
        let item = self.remove(turn)?;
        let bytes = item.bytes() as u64;
        let shared = self.progress + bytes / self.flows.len() as u64;
        // It stays well below the turns of the large items that wait, so that a small one that arrives now passes them.
        let estimate = shared.min(turn.0 - bytes / 2);
        let least = turn.0.saturating_sub(self.largest);
        self.progress = self.progress.max(estimate).max(least);
        Some(item)
    }

    /// Forgets an item that was sent or dropped.
    fn end(&mut self, id: FlowId, turn: Turn) {
        let turns = &mut self.flows.get_mut(&id).expect("it has an item").turns;
        turns.remove(turns.binary_search(&turn).expect("they ascend"));
        if turns.is_empty() {
            self.flows.remove(&id);
        }
    }

    fn remove(&mut self, turn: Turn) -> Option<Item<C>> {
        let (_, item) = self.sorted.remove(&turn)?;
        *self.total_of(&item) -= item.bytes();
        Some(item)
    }

    fn total_of(&mut self, item: &Item<C>) -> &mut usize {
        match item {
            Item::Call(_) => &mut self.call_bytes,
            Item::Message(_) | Item::Alive => &mut self.message_bytes,
        }
    }

    fn sort(&mut self) {
        while let Some(item) = self.unsorted.pop_front() {
            self.arrivals += 1;
            match &item {
                Item::Message(envelope) if follows_entries(envelope) => {
                    self.join_flow(FlowId::Group(envelope.group), item);
                }
                Item::Call(_) if self.limits.keeps_order_of_calls => {
                    self.join_flow(FlowId::Calls(0), item);
                }
                Item::Call(_) => self.join_flow(FlowId::Calls(self.arrivals), item),
                Item::Message(_) | Item::Alive => self.urgent.push_back(item),
            }
        }
    }

    fn join_flow(&mut self, id: FlowId, item: Item<C>) {
        let span = item.span();
        if span.is_some_and(|span| !self.admit_append(id, span)) {
            self.message_bytes -= item.bytes();
            self.dropped += 1;
            return;
        }
        if self.flows.is_empty() {
            self.largest = 0;
        }
        self.largest = self.largest.max(item.bytes() as u64);
        let flow = self.flows.entry(id).or_default();
        let start = flow.turns.back().map_or(0, |turn| turn.0);
        let turn = (
            start.max(self.progress) + item.bytes() as u64,
            self.arrivals,
        );
        flow.turns.push_back(turn);
        flow.last = span.or(flow.last);
        self.sorted.insert(turn, (id, item));
    }

    /// Returns whether an append is worth its bytes, and drops the queued ones that it replaces.
    fn admit_append(&mut self, id: FlowId, span: Span) -> bool {
        let Some(flow) = self.flows.get_mut(&id) else {
            return true;
        };
        let Some(last) = flow.last else {
            return true;
        };
        // A leader repeats a probe with each heartbeat.
        if span == last && !flow.has_gap {
            return false;
        }
        if span.term == last.term && span.after >= last.last {
            return !flow.has_gap;
        }
        flow.has_gap = false;
        for turn in flow.turns.clone() {
            let queued = self.sorted.get(&turn);
            if queued.is_some_and(|(_, item)| item.span().is_some()) {
                self.drop_message(id, turn);
            }
        }
        true
    }

    fn drop_excess(&mut self) {
        while self.message_bytes > self.limits.bytes {
            let mut entries = (self.sorted.iter().rev())
                .filter(|(_, (_, item))| matches!(item, Item::Message(_)) && item.bytes() > 0);
            let (Some((&turn, &(id, _))), Some(_)) = (entries.next(), entries.next()) else {
                return;
            };
            self.drop_message(id, turn);
            if let Some(flow) = self.flows.get_mut(&id) {
                flow.has_gap = true;
            }
        }
    }

    fn drop_message(&mut self, id: FlowId, turn: Turn) {
        self.remove(turn);
        self.end(id, turn);
        self.dropped += 1;
    }
}

#[cfg(test)]
mod tests;
