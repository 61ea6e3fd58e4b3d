//! Links with a limited rate, under the send queues and windows of the product. All that a node receives shares one rate, and waits in
//! one queue without a limit.
//!
//! Sizes and rates are those of the product divided by [`SCALE`], which keeps the times and saves most of the work.

use std::collections::BTreeMap;
use std::time::Duration;

use laminarmq_shard::envelope::Lane;
use laminarmq_shard::link::{
    self, PEER_WINDOW_BYTES_MIN, PEER_WINDOW_PERIOD, QueueLimits, SendQueue, Window,
};
use laminarmq_types::ids::NodeId;

use super::world::{Event, World, number};
use crate::clock::Time;

pub(super) const SCALE: usize = 32;

/// The envelope of a message.
const OVERHEAD_BYTES: usize = 64 / SCALE;
const LATENCY_MICROS: u64 = 300;

/// Calls between nodes do not take these links.
pub(super) type Item = link::Item<[u8; 0]>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Route {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    is_bulk: bool,
}

pub(super) struct Links {
    bytes_per_second: u64,
    queue_bytes: usize,
    connections: BTreeMap<Route, Connection>,
    /// When each node has received all that was sent to it.
    busy_until: BTreeMap<NodeId, Time>,
}

struct Connection {
    queue: SendQueue<[u8; 0]>,
    window: Window,
    /// The item that is being sent in slices.
    sliced: Option<Item>,
}

pub(super) enum LinkEvent {
    /// The receiver has the items of a write, and perhaps a ping.
    Received(Route, Vec<Item>, bool),
    Pong(Route),
}

impl Links {
    pub(super) fn new(bytes_per_second: u64, queue_bytes: usize) -> Self {
        Self {
            bytes_per_second,
            queue_bytes,
            connections: BTreeMap::new(),
            busy_until: BTreeMap::new(),
        }
    }

    fn connection(&mut self, route: Route) -> &mut Connection {
        let limits = QueueLimits {
            len: 1 << 16,
            bytes: self.queue_bytes,
            write_len: 4096,
            write_bytes: (1 << 20) / SCALE,
            keeps_order_of_calls: true,
        };
        self.connections.entry(route).or_insert_with(|| Connection {
            queue: SendQueue::new(limits),
            window: Window::new(PEER_WINDOW_BYTES_MIN / SCALE, PEER_WINDOW_PERIOD),
            sliced: None,
        })
    }

    fn arrival(&mut self, to: NodeId, bytes: usize, now: Time) -> Time {
        let micros = bytes as u64 * 1_000_000 / self.bytes_per_second;
        let busy_until = self.busy_until.entry(to).or_default();
        *busy_until = now.max(*busy_until).after_micros(micros);
        busy_until.after_micros(LATENCY_MICROS)
    }
}

impl Connection {
    /// Returns the items that the next write completes, its bytes, and whether it ends with a ping.
    fn next_write(&mut self, now: Duration) -> (Vec<Item>, usize, bool) {
        let allowance = self.window.allowance(now);
        let mut items = Vec::new();
        let slice = self.queue.next_write(allowance, &mut items);
        let mut bytes = items.iter().map(|it| it.bytes() + OVERHEAD_BYTES).sum();
        if let Some(slice) = slice {
            bytes += slice.bytes;
            self.sliced = slice.begins.or(self.sliced.take());
            items.extend(self.sliced.take_if(|_| slice.is_last));
        }
        self.window.record_sent(bytes, now);
        let has_ping = self.window.needs_mark(now);
        if has_ping {
            self.window.record_mark(now);
        }
        (items, bytes, has_ping)
    }
}

impl World {
    /// Sends a message or a heartbeat over the links of this run.
    pub(super) fn send_item(&mut self, from: NodeId, to: NodeId, item: &Item) {
        let Some(links) = &mut self.links else {
            return self.send(from, to, || event_of(from, to, item.clone()));
        };
        let is_bulk = matches!(item, Item::Message(it) if it.lane == Lane::Bulk);
        let route = Route { from, to, is_bulk };
        self.counts.messages += 1;
        let queue = &mut links.connection(route).queue;
        self.counts.lost += u64::from(queue.push(item.clone()).is_err());
        self.counts.overflows += queue.take_dropped();
        self.write_link(route);
    }

    fn write_link(&mut self, route: Route) {
        let now = self.clock.now();
        while let Some(links) = &mut self.links {
            let connection = links.connection(route);
            let (items, bytes, has_ping) = connection.next_write(Duration::from_micros(now.0));
            if bytes == 0 && !has_ping {
                return;
            }
            let event = Event::Link(LinkEvent::Received(route, items, has_ping));
            self.clock.at(links.arrival(route.to, bytes, now), event);
        }
    }

    pub(super) fn on_link_event(&mut self, event: LinkEvent) {
        let now = self.clock.now();
        let links = self.links.as_mut().expect("only links have such events");
        match event {
            LinkEvent::Received(route @ Route { from, to, .. }, items, has_ping) => {
                if has_ping {
                    let pong = Event::Link(LinkEvent::Pong(route));
                    self.clock.at(links.arrival(from, 1, now), pong);
                }
                if !self.network.is_blocked(number(from), number(to)) {
                    for item in items {
                        self.clock.at(now, event_of(from, to, item));
                    }
                }
            }
            LinkEvent::Pong(route) => {
                let window = &mut links.connection(route).window;
                window.confirm(Duration::from_micros(now.0));
                self.write_link(route);
            }
        }
    }
}

fn event_of(from: NodeId, to: NodeId, item: Item) -> Event {
    match item {
        Item::Message(envelope) => Event::Deliver(Box::new(envelope)),
        Item::Alive | Item::Call(_) => Event::Heartbeat { from, to },
    }
}
