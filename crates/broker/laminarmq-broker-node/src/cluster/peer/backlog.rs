//! The messages of a connection that wait for a full mailbox, while those for other mailboxes pass them.

use super::counters::Counters;
use super::{Arrival, Delivered, Inbox, NodeId};
use crate::limits::PEER_BACKLOG_BYTES;
use laminarmq_shard::envelope::Envelope;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Approximate memory in bytes of a message without its entries.
const MESSAGE_BYTES: usize = 256;

pub(super) struct Backlog<'a> {
    from: NodeId,
    inbox: &'a dyn Inbox,
    counters: &'a Counters,
    /// The messages for a mailbox that has taken none for this time are dropped, until it takes one again.
    wait_max: Duration,
    /// The mailboxes that have refused their last message.
    full: BTreeMap<u64, Waiting>,
    bytes: usize,
}

struct Waiting {
    envelopes: VecDeque<Envelope>,
    /// When the mailbox last took a message, or was first found full.
    since: Duration,
}

fn size_of_message(envelope: &Envelope) -> usize {
    MESSAGE_BYTES + envelope.message.payload_bytes()
}

impl<'a> Backlog<'a> {
    pub(super) fn new(
        from: NodeId,
        inbox: &'a dyn Inbox,
        counters: &'a Counters,
        wait_max: Duration,
    ) -> Self {
        Self {
            from,
            inbox,
            counters,
            wait_max,
            full: BTreeMap::new(),
            bytes: 0,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Whether the connection must wait before it takes another message.
    pub(super) fn is_full(&self) -> bool {
        self.bytes >= PEER_BACKLOG_BYTES
    }

    /// Delivers a message, or keeps it behind the earlier ones for its mailbox.
    pub(super) fn deliver(&mut self, mut envelope: Envelope, arrival: Arrival, now: Duration) {
        if self.full.is_empty() || !self.full.contains_key(&self.inbox.mailbox_of(&envelope)) {
            match self.inbox.deliver(self.from, envelope, arrival) {
                Delivered::Taken => return self.counters.messages_received.add(1),
                Delivered::Full(refused) => envelope = refused,
            }
        }
        self.bytes += size_of_message(&envelope);
        let waiting = self.full.entry(self.inbox.mailbox_of(&envelope));
        let waiting = waiting.or_insert_with(|| Waiting {
            envelopes: VecDeque::new(),
            since: now,
        });
        waiting.envelopes.push_back(envelope);
    }

    /// Delivers what the mailboxes take now, and drops what has waited too long.
    pub(super) fn retry(&mut self, now: Duration) {
        self.full.retain(|_, waiting| {
            let mut is_full = true;
            while let Some(envelope) = waiting.envelopes.pop_front() {
                let bytes = size_of_message(&envelope);
                match self.inbox.deliver(self.from, envelope, Arrival::Followed) {
                    Delivered::Taken => {
                        (waiting.since, is_full) = (now, false);
                        self.counters.messages_received.add(1);
                    }
                    Delivered::Full(envelope) if now < waiting.since + self.wait_max => {
                        waiting.envelopes.push_front(envelope);
                        return true;
                    }
                    Delivered::Full(_) => self.counters.messages_refused.add(1),
                }
                self.bytes -= bytes;
            }
            is_full
        });
    }
}
