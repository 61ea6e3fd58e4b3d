//! A partition as a [participant](laminarmq_types::transactions) of transactions.
//!
//! - The first batch of a transaction waits for its coordinator. Later ones are appended at once.
//! - A marker ends only the transaction with its number. It is confirmed once it is committed, also if that transaction has no batch
//!   here: a former leader cannot know that.
//! - The leader regularly asks the coordinators about its open transactions, so none stays open because its marker is missing.

use crate::partition::{Outputs, Partition, Waiting, next};
use crate::{Ack, Append, Output, ShardTypeConfig, TransactionInput};
use laminarmq_replica::{Fatal, Offset, Token};
use laminarmq_types::ShardError;
use laminarmq_types::limits::{TRANSACTION_SWEEP_TICKS, TRANSACTION_SWEEPS_MAX};
use laminarmq_types::transactions::{
    Ending, Inquiry, Join, Outcome, Registered, Ticket, Transaction, TransactionError, Verdict,
};
use std::collections::VecDeque;

impl<O: ShardTypeConfig> Partition<O> {
    pub(crate) fn take_part(
        &mut self,
        input: TransactionInput<O>,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) -> Result<(), Fatal> {
        self.check_registrations(out);
        self.ask_as_new_leader(out);
        match input {
            TransactionInput::Append(append, join) => {
                return self.append_in_transaction(append, join, token, out);
            }
            TransactionInput::Verdict(Ticket::Resolve, Ok(Verdict::Ended(ending))) => {
                self.resolve(ending, token, out);
            }
            TransactionInput::Verdict(ticket, verdict) => {
                if let Some(registered) =
                    self.participation.registrations.on_verdict(ticket, verdict)
                {
                    return self.append_registered(registered, token, out);
                }
            }
            TransactionInput::Mark(ending, reply) => self.mark(ending, reply, token, out),
        }
        Ok(())
    }

    fn append_in_transaction(
        &mut self,
        append: Append<O>,
        join: Join,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) -> Result<(), Fatal> {
        let registrations = &mut self.participation.registrations;
        let open = self.replica.transaction_of(join.producer.id);
        let is_open = open.is_some_and(|it| it.producer_epoch == join.producer.epoch)
            && !self.participation.unconfirmed.contains(&join.producer.id);
        if !self.replica.is_leader() || is_open && !registrations.has(join.producer.id) {
            return self.append(append, token, out);
        }
        match registrations.park(join, append, next(token).0) {
            Ok(inquiry) => out.extend(inquiry.map(|it| Output::Inquire(self.group, Box::new(it)))),
            Err(append) => self.refuse_writes([append], &TransactionError::Concurrent.into(), out),
        }
        Ok(())
    }

    fn append_registered(
        &mut self,
        Registered {
            writes,
            transaction,
        }: Registered<Append<O>>,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) -> Result<(), Fatal> {
        let opened = transaction.map_err(ShardError::from);
        match opened.and_then(|it| self.open_transaction(it)) {
            Ok(()) => writes
                .into_iter()
                .try_for_each(|append| self.append(append, token, out)),
            Err(error) => {
                self.refuse_writes(writes, &error, out);
                Ok(())
            }
        }
    }

    fn open_transaction(&mut self, transaction: Transaction) -> Result<(), ShardError> {
        self.check_not_mirror()?;
        match self.replica.transaction_of(transaction.producer_id) {
            None => self.replica.propose_begin(transaction)?,
            Some(open) if open.number == transaction.number => {}
            // The marker of that one was lost with a disk. It is resolved with the next sweep.
            Some(_) => return Err(TransactionError::Concurrent.into()),
        }
        self.participation
            .unconfirmed
            .remove(&transaction.producer_id);
        Ok(())
    }

    fn mark(
        &mut self,
        ending: Ending,
        reply: O::AppendReply,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) {
        let open = self.replica.transaction_of(ending.producer_id);
        let result = match open.filter(|it| !it.is_orphan()) {
            _ if !self.replica.is_leader() => Err(ShardError::NotLeader),
            // The transaction has no batch here, and its marker would take an offset of the source.
            None if self.replica.is_mirror() => Ok(self.placed(Offset(0), None, &[])),
            // The next transaction has begun, so this is a repetition.
            Some(open) if open.number > ending.number => Ok(self.placed(Offset(0), None, &[])),
            Some(open) if open.number < ending.number => Err(TransactionError::Concurrent.into()),
            _ => match self.propose_marker(ending, token, out) {
                Ok(this) => {
                    let ack = Ack::Quorum { min_in_sync: 1 };
                    self.waiting.insert(this, Waiting::append(ack, reply));
                    return;
                }
                Err(error) => Err(error),
            },
        };
        out.push(Output::Appended { reply, result });
    }

    /// Ends a transaction of which the coordinator says that it has ended. After a failure, the next sweep asks again.
    fn resolve(&mut self, ending: Ending, token: &mut Token, out: &mut Outputs<O>) {
        let open = self.replica.transaction_of(ending.producer_id);
        if let Some(open) = open.filter(|it| it.number == ending.number) {
            let producer_epoch = ending.producer_epoch.max(open.producer_epoch);
            let _ = self.propose_marker(
                Ending {
                    producer_epoch,
                    ..ending
                },
                token,
                out,
            );
        }
    }

    fn propose_marker(
        &mut self,
        ending: Ending,
        token: &mut Token,
        out: &mut Outputs<O>,
    ) -> Result<Token, ShardError> {
        if self.power_loss.holds_back_markers(&self.replica) {
            return Err(ShardError::NotLeader);
        }
        let this = next(token);
        let id = ending.producer_id;
        self.replica.propose_marker(ending, this)?;
        self.participation
            .registrations
            .on_marker(id, ending.number);
        // Batches that still wait for room must not become part of the next transaction.
        let is_late = |append: &Append<O>| {
            append.batch.attributes().is_transactional() && append.batch.header().producer_id == id
        };
        let late: VecDeque<_>;
        (late, self.backlog) = std::mem::take(&mut self.backlog)
            .into_iter()
            .partition(is_late);
        self.refuse_writes(late, &TransactionError::InvalidState.into(), out);
        Ok(this)
    }

    /// Whether a transaction is open, or waits for its coordinator.
    pub(crate) fn has_transactions(&self) -> bool {
        !self.participation.registrations.is_empty()
            || self.replica.open_transactions().next().is_some()
    }

    /// Handles a tick. Returns whether the partition has work to do.
    pub(crate) fn tend_transactions(&mut self, token: &mut Token, out: &mut Outputs<O>) -> bool {
        if !self.has_transactions() {
            return false;
        }
        self.check_registrations(out);
        self.ask_as_new_leader(out);
        let ticks = self.participation.ticks.wrapping_add(1);
        self.participation.ticks = ticks;
        if !self.replica.is_leader() || !ticks.is_multiple_of(TRANSACTION_SWEEP_TICKS) {
            return false;
        }
        let ask = |it| out.push(Output::Inquire(self.group, Box::new(it)));
        let expired = self.participation.registrations.sweep(ask);
        self.refuse_writes(expired, &TransactionError::NotCoordinator.into(), out);
        ticks.is_multiple_of(TRANSACTION_SWEEP_TICKS * TRANSACTION_SWEEPS_MAX)
            && self.ask_coordinators(token, out)
    }

    /// A marker may be missing after a crash or a restore, and the coordinator remembers its outcome only for a while.
    fn ask_as_new_leader(&mut self, out: &mut Outputs<O>) {
        let term = self.replica.leader_epoch();
        if self.replica.is_leader()
            && std::mem::replace(&mut self.participation.asked_in, term) != term
        {
            let known = self
                .replica
                .open_transactions()
                .map(|it| &it.transaction)
                .filter(|it| !it.is_orphan());
            self.participation.unconfirmed.clear();
            for it in known {
                self.participation.unconfirmed.insert(it.producer_id);
                out.push(Output::Inquire(
                    self.group,
                    Box::new(Inquiry::resolve(it.into())),
                ));
            }
        }
    }

    /// Asks about the transactions that were already open the last time. Returns whether it has proposed a marker.
    fn ask_coordinators(&mut self, token: &mut Token, out: &mut Outputs<O>) -> bool {
        let before = std::mem::replace(&mut self.participation.asked_at, self.replica.end_offset());
        let old = self
            .replica
            .open_transactions()
            .take_while(|it| it.first_offset <= before);
        let (orphans, known): (Vec<_>, Vec<_>) = old
            .map(|it| it.transaction)
            .partition(Transaction::is_orphan);
        let inquiries = known.iter().map(|it| Inquiry::resolve(it.into()));
        out.extend(inquiries.map(|it| Output::Inquire(self.group, Box::new(it))));
        // Their coordinator is unknown, and they lack records.
        for orphan in &orphans {
            let ending = Ending {
                producer_id: orphan.producer_id,
                producer_epoch: orphan.producer_epoch,
                number: orphan.number,
                outcome: Outcome::Abort,
                decided_ms: orphan.started_ms,
            };
            self.resolve(ending, token, out);
        }
        !orphans.is_empty()
    }

    /// Refuses the writes that wait for a coordinator, if the leadership in which they arrived has ended.
    fn check_registrations(&mut self, out: &mut Outputs<O>) {
        let term = self.replica.leader_epoch();
        if std::mem::replace(&mut self.participation.term, term) != term
            || !self.replica.is_leader()
        {
            self.refuse_registrations(&ShardError::NotLeader, out);
        }
    }

    pub(crate) fn refuse_registrations(&mut self, error: &ShardError, out: &mut Outputs<O>) {
        let writes = self.participation.registrations.take_all();
        self.refuse_writes(writes, error, out);
    }

    fn refuse_writes(
        &mut self,
        writes: impl IntoIterator<Item = Append<O>>,
        error: &ShardError,
        out: &mut Outputs<O>,
    ) {
        for Append { batch, reply, .. } in writes {
            self.comes_again(batch.producer());
            let result = Err(error.clone());
            out.push(Output::Appended { reply, result });
        }
    }
}
