//! The writes that wait until a coordinator has confirmed their transaction, on the leader of a partition.
//!
//! A verdict may arrive after the marker of its transaction. Writing afterwards would open that transaction again, so markers are
//! noted while the question is in flight. An earlier marker needs no note: the coordinator has decided by then, and responds through
//! its log. The owner must refuse all writes when its leadership ends, because another leader may get the marker.

use super::{Inquiry, Join, Protocol, Question, Ticket, Transaction, TransactionError, Verdict};
use crate::limits::TRANSACTION_SWEEPS_MAX;
use std::collections::BTreeMap;

/// See the module's documentation. `W` is a write; the memory of requests bounds their number.
pub struct Registrations<W>(BTreeMap<i64, Pending<W>>);

struct Pending<W> {
    join: Join,
    serial: u64,
    /// The highest number among the markers of the producer since the question was first asked.
    ended: u64,
    sweeps: u32,
    /// In the order of their arrival.
    writes: Vec<W>,
}

/// Writes that no longer wait, and their transaction.
pub struct Registered<W> {
    pub writes: Vec<W>,
    pub transaction: Result<Transaction, TransactionError>,
}

impl<W> Default for Registrations<W> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<W> Pending<W> {
    fn inquiry(&self) -> Inquiry {
        Inquiry {
            ticket: Ticket::Join {
                producer_id: self.join.producer.id,
                serial: self.serial,
            },
            question: Question::Join(self.join.clone()),
        }
    }
}

impl<W> Registrations<W> {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn has(&self, producer_id: i64) -> bool {
        self.0.contains_key(&producer_id)
    }

    /// Lets a write wait, and returns the question unless one is in flight. `serial` must be unique in this process. The write is
    /// returned if those that wait are of another epoch.
    pub fn park(&mut self, join: Join, write: W, serial: u64) -> Result<Option<Inquiry>, W> {
        match self.0.get_mut(&join.producer.id) {
            Some(pending) if pending.join != join => Err(write),
            Some(pending) => {
                pending.writes.push(write);
                Ok(None)
            }
            None => {
                let pending = Pending {
                    join,
                    serial,
                    ended: 0,
                    sweeps: 0,
                    writes: vec![write],
                };
                let inquiry = pending.inquiry();
                self.0.insert(pending.join.producer.id, pending);
                Ok(Some(inquiry))
            }
        }
    }

    pub fn on_marker(&mut self, producer_id: i64, number: u64) {
        if let Some(pending) = self.0.get_mut(&producer_id) {
            pending.ended = pending.ended.max(number);
        }
    }

    /// Returns the writes that waited for this verdict; `None` if it is late or repeated.
    pub fn on_verdict(
        &mut self,
        ticket: Ticket,
        verdict: Result<Verdict, TransactionError>,
    ) -> Option<Registered<W>> {
        let Ticket::Join {
            producer_id,
            serial,
        } = ticket
        else {
            return None;
        };
        self.0.get(&producer_id).filter(|it| it.serial == serial)?;
        let Pending {
            join,
            ended,
            writes,
            ..
        } = self.0.remove(&producer_id)?;
        let is_current = |number| match join.protocol {
            // Its transactions share an epoch, so a write that has waited beyond a marker would be taken for one of the next.
            Protocol::Classic => ended == 0,
            Protocol::Version2 => number > ended,
        };
        let transaction = verdict.and_then(|verdict| match verdict {
            Verdict::Open(it) if is_current(it.number) && it.producer_id == join.producer.id => {
                Ok(it)
            }
            _ => Err(TransactionError::Concurrent),
        });
        Some(Registered {
            writes,
            transaction,
        })
    }

    /// Repeats the questions that have had no verdict since the last sweep. Returns the writes that have waited too long.
    pub fn sweep(&mut self, mut ask: impl FnMut(Inquiry)) -> Vec<W> {
        let mut expired = Vec::new();
        self.0.retain(|_, pending| {
            pending.sweeps += 1;
            if pending.sweeps > TRANSACTION_SWEEPS_MAX {
                expired.append(&mut pending.writes);
            } else if pending.sweeps > 1 {
                ask(pending.inquiry());
            }
            !pending.writes.is_empty()
        });
        expired
    }

    pub fn take_all(&mut self) -> Vec<W> {
        let all = std::mem::take(&mut self.0).into_values();
        all.flat_map(|it| it.writes).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transactions::{Participant, Producer};
    use laminarmq_kafka::Uuid;

    #[test]
    fn a_classic_write_that_has_waited_beyond_a_marker_joins_no_later_transaction() {
        for (protocol, number, is_accepted) in [
            (Protocol::Classic, 7, false),
            (Protocol::Classic, 8, false),
            (Protocol::Version2, 7, false),
            (Protocol::Version2, 8, true),
        ] {
            let join = Join {
                transactional_id: "t".to_owned(),
                coordinator: 0,
                producer: Producer { id: 1, epoch: 0 },
                participant: Participant {
                    topic: Uuid([1; 16]),
                    partition: 0,
                },
                protocol,
            };
            let mut registrations = Registrations::default();
            let ticket = registrations.park(join, (), 1).unwrap().unwrap().ticket;
            registrations.on_marker(1, 7);
            let open = Transaction {
                producer_id: 1,
                producer_epoch: 0,
                number,
                coordinator: 0,
                started_ms: 0,
            };
            let registered = registrations
                .on_verdict(ticket, Ok(Verdict::Open(open)))
                .unwrap();
            assert_eq!(
                registered.transaction.is_ok(),
                is_accepted,
                "{protocol:?}, {number}"
            );
        }
    }
}
