//! Performs the events of producers and consumers.

use crate::checkers::Broken;
use crate::sending::{May, Next};

use super::{Cluster, Event};

impl Cluster {
    pub(super) fn produce(&mut self, producer: usize) -> Result<(), Broken> {
        let may = if self.is_enough() {
            May::FinishOld
        } else {
            May::SendNew
        };
        let Some(id) = self.workload.target(producer, may) else {
            return Ok(());
        };
        let now = self.clock.now();
        if now < self.quiet_until {
            self.clock.at(self.quiet_until, Event::Produce(producer));
            return Ok(());
        }
        let node = self.nodes.get_mut(&id);
        let lifetime = node.as_ref().map_or(0, |node| node.lifetime);
        let Some(up) = node.and_then(|node| node.up.as_mut()) else {
            self.workload.no_response(producer);
            self.clock.in_micros(7_000, Event::Produce(producer));
            return Ok(());
        };
        let (replica, counts) = (&mut up.replica, &mut self.counts);
        let next = self
            .workload
            .produce(producer, may, lifetime, now, replica, counts)?;
        self.note(format_args!("producer {producer} sends to {id}: {next:?}"));
        match next {
            Next::Wait(last) => {
                let most = self.timing.pick(&self.plan.timeout_millis);
                let timeout = self.timing.between(100, most) * 1000;
                self.clock
                    .in_micros(timeout, Event::Timeout { producer, last });
                if self.workload.may_pipeline(producer) && self.timing.per_mille(400) {
                    let pause = self.timing.between(100, 3_000);
                    self.clock.in_micros(pause, Event::Produce(producer));
                }
            }
            Next::Retry => self.clock.in_micros(5_000, Event::Produce(producer)),
            Next::Continue => self.produce_later(producer),
            Next::Busy => {}
        }
        self.pump(id)
    }

    pub(super) fn produce_later(&mut self, producer: usize) {
        let pause = self.timing.between(100, self.plan.pause_micros);
        self.clock.in_micros(pause, Event::Produce(producer));
    }

    /// Whether enough requests were acknowledged after the last fault, so that producers may stop.
    pub(crate) fn is_enough(&self) -> bool {
        let since_calm = self.counts.acknowledged - self.acknowledged_before_calm;
        self.calm && since_calm >= self.plan.calm_requests
    }

    pub(super) fn consume(&mut self, consumer: usize) -> Result<(), Broken> {
        let pause = self.timing.between(2_000, 40_000);
        self.clock.in_micros(pause, Event::Consume(consumer));
        let ids: Vec<_> = self.nodes.keys().copied().collect();
        let id = self.timing.pick(&ids);
        let node = &self.nodes[&id];
        let Some(up) = &node.up else { return Ok(()) };
        let connection = (id, node.lifetime);
        let (now, replica, counts) = (self.clock.now(), &up.replica, &mut self.counts);
        let read = self
            .workload
            .consume(consumer, connection, now, replica, counts);
        match read {
            Err(_) if node.marks.is_suspect() => self.report_corruption(id),
            read => read.and_then(|()| self.check_damaged_read(id)),
        }
    }
}
