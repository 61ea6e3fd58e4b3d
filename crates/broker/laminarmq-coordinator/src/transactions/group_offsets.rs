//! The groups of a partition as a [participant](laminarmq_types::transactions) of transactions.
//!
//! Every commit in a transaction waits for the transaction's coordinator, and is then stored as pending offsets. A marker removes
//! them; if it commits, it first writes them as ordinary offsets.
//!
//! As in Kafka, the offset that was sent last counts, whichever commits last. So an offset that is committed also replaces the pending
//! ones that were sent before it. The times of the pending offsets of a partition have their order.

use crate::groups::Output;
use crate::groups::command::Change;
use crate::groups::coordinator::Coordinator;
use crate::groups::coordinator::offsets::committed;
use crate::groups::hosted::Outputs;
use crate::groups::record::{CommittedOffset, OffsetKey};
pub(super) use crate::groups::request::{Answer, Commit, GroupError};
use crate::life_cycle::LifeCycle;
use crate::transactions::pending_offsets::pending_size;
use laminarmq_metadata::host::ProposalToken;
use laminarmq_types::limits::{TRANSACTION_SWEEP, TRANSACTION_SWEEPS_MAX};
use laminarmq_types::time::Now;
use laminarmq_types::transactions::{
    Ending, Inquiry, Join, Outcome, Registered, Ticket, TransactionError, TransactionRef, Verdict,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

type Offsets = Vec<(OffsetKey, CommittedOffset)>;

fn refuse<R>(reply: R, error: impl Into<GroupError>, out: &mut Outputs<R>) {
    let answer = Answer::Commit(Err(error.into()));
    out.push(Output::Reply { reply, answer });
}

impl<R> Coordinator<R> {
    /// Returns the questions for the coordinators of transactions. Pass each result to [`Self::on_verdict`].
    pub fn take_inquiries(&mut self) -> Vec<Inquiry> {
        std::mem::take(&mut self.participation.inquiries)
    }

    /// Whether a transaction is open in these groups.
    pub fn has_pending_offsets(&self) -> bool {
        !self.state.pending.is_empty()
    }

    pub(crate) fn commit_in_transaction(
        &mut self,
        group: &str,
        commit: Commit,
        join: Join,
        reply: R,
        out: &mut Outputs<R>,
    ) {
        let it = &mut self.participation;
        it.serial += 1;
        match it
            .registrations
            .park(join, (group.to_owned(), commit, reply), it.serial)
        {
            Ok(inquiry) => it.inquiries.extend(inquiry),
            Err((.., reply)) => refuse(reply, TransactionError::Concurrent, out),
        }
    }

    pub fn on_verdict(
        &mut self,
        ticket: Ticket,
        verdict: Result<Verdict, TransactionError>,
        now: Now,
        out: &mut Outputs<R>,
    ) {
        if !self.is_active() {
            return;
        }
        if let (Ticket::Resolve, Ok(Verdict::Ended(ending))) = (ticket, verdict) {
            if self
                .state
                .pending
                .of(ending.producer_id, ending.number)
                .next()
                .is_some()
            {
                self.end_transaction(&ending);
            }
        } else if let Some(Registered {
            writes,
            transaction,
        }) = self.participation.registrations.on_verdict(ticket, verdict)
        {
            for (group, commit, reply) in writes {
                let transaction = transaction
                    .map(|it| TransactionRef::from(&it))
                    .map_err(GroupError::from);
                match transaction.and_then(|it| self.store_pending(it, &group, commit, now, out)) {
                    Ok(Some(last)) => self.host.hold(last, reply, Answer::Commit(Ok(()))),
                    result => out.push(Output::Reply {
                        reply,
                        answer: Answer::Commit(result.map(drop)),
                    }),
                }
            }
        }
        self.advance(out);
    }

    /// Returns the last proposal, unless the commit has no offsets.
    fn store_pending(
        &mut self,
        transaction: TransactionRef,
        group: &str,
        commit: Commit,
        now: Now,
        out: &mut Outputs<R>,
    ) -> Result<Option<ProposalToken>, GroupError> {
        // A share group may have taken the name while the request has waited.
        self.check_consumer_name(group)?;
        // Early versions of the request do not name the member.
        if commit.generation >= 0 || !commit.member.id.is_empty() {
            match self.may_commit(group, &commit, now, out) {
                // A member of the new generation, whose producer would take this error for a fatal one.
                Err(GroupError::Rebalancing) => {}
                // Producers know only the errors of the classic protocol.
                Err(GroupError::StaleEpoch) => return Err(GroupError::IllegalGeneration),
                result => result?,
            }
        }
        let bytes: u64 = commit
            .offsets
            .iter()
            .map(|it| pending_size(group, it.metadata.as_deref()))
            .sum();
        if bytes + self.host.bytes() > self.space_for_members(group) {
            self.report_full(group, now);
            return Err(GroupError::NoRoomForOffsets);
        }
        let name = Arc::from(group);
        let mut offsets = Vec::from_iter(committed(commit, now));
        for (key, offset) in &mut offsets {
            let earlier = self
                .participation
                .pending
                .at(&name, *key)
                .map(|(_, it)| it.committed_ms.saturating_add(1));
            offset.committed_ms = earlier.fold(offset.committed_ms, i64::max);
        }
        Ok(self.propose_pending(transaction, group, offsets))
    }

    pub(crate) fn propose_pending(
        &mut self,
        transaction: TransactionRef,
        group: &str,
        offsets: Offsets,
    ) -> Option<ProposalToken> {
        self.participation
            .pending
            .insert(transaction, group, offsets.clone());
        self.propose_offsets(offsets, |offsets| Change::PendingOffsets {
            transaction,
            group: group.to_owned(),
            offsets,
        })
    }

    /// Proposes to commit offsets, and returns the last proposal. `sent_ms` gives the place of each among the pending offsets.
    pub(crate) fn propose_committed(
        &mut self,
        group: &str,
        offsets: Offsets,
        sent_ms: fn(&CommittedOffset) -> i64,
    ) -> Option<ProposalToken> {
        for (key, _) in &offsets {
            self.abandoned.forget(group, key.topic);
        }
        let mut replaced: BTreeMap<TransactionRef, Offsets> = BTreeMap::new();
        if self.participation.pending.has_group(group) {
            let name = Arc::from(group);
            for (key, offset) in &offsets {
                let pending = self.participation.pending.at(&name, *key);
                for (transaction, _) in pending.filter(|(_, it)| it.committed_ms <= sent_ms(offset))
                {
                    replaced
                        .entry(transaction)
                        .or_default()
                        .push((*key, offset.clone()));
                }
            }
        }
        let mut last = self.propose_offsets(offsets, |offsets| Change::Offsets {
            group: group.to_owned(),
            offsets,
        });
        for (transaction, offsets) in replaced {
            last = self.propose_pending(transaction, group, offsets);
        }
        last
    }

    /// Keeps open transactions from bringing back offsets that are deleted.
    pub(crate) fn delete_pending(&mut self, group: &str, keys: &[OffsetKey]) {
        if self.participation.pending.has_group(group) {
            self.participation.pending.delete(group, keys);
            self.host.propose(Change::DeletePending {
                group: group.to_owned(),
                keys: keys.to_vec(),
            });
        }
    }

    /// Ends a transaction. The response is that of a commit.
    pub fn mark(&mut self, ending: &Ending, reply: R, out: &mut Outputs<R>) {
        if !self.is_active() {
            return refuse(reply, GroupError::NotCoordinator, out);
        }
        let last = self.end_transaction(ending);
        self.host.hold(last, reply, Answer::Commit(Ok(())));
        self.advance(out);
    }

    /// If the leader changes between the proposals, the offsets are still pending, and the marker is sent again.
    fn end_transaction(
        &mut self,
        &Ending {
            producer_id,
            number,
            outcome,
            ..
        }: &Ending,
    ) -> ProposalToken {
        self.participation
            .registrations
            .on_marker(producer_id, number);
        let mut by_group: BTreeMap<Arc<str>, Offsets> = BTreeMap::new();
        if outcome == Outcome::Commit {
            for ((_, group, key), offset) in self.participation.pending.of(producer_id, number) {
                by_group
                    .entry(Arc::clone(group))
                    .or_default()
                    .push((*key, offset.clone()));
            }
        }
        self.participation.pending.remove(producer_id, number);
        for (group, offsets) in by_group {
            self.propose_committed(&group, offsets, |it| it.committed_ms);
        }
        self.host.propose(Change::RemovePending {
            producer_id,
            number,
        })
    }

    pub(crate) fn fetch_stable(&self, group: &str, keys: Option<Vec<OffsetKey>>) -> Answer {
        let pending = &self.state.pending;
        // A fetch of all offsets also concerns the partitions whose first offset is pending.
        let first_keys = keys.is_none().then(|| pending.keys_of(group));
        let found = self.fetch(group, keys);
        let name = Arc::from(group);
        let keys = found.iter().map(|(key, _)| *key);
        let mut unstable: Vec<_> = keys.filter(|key| pending.has(&name, *key)).collect();
        unstable.sort_unstable();
        let concerned = first_keys.into_iter().flatten();
        let concerned = BTreeSet::from_iter(concerned.chain(unstable.iter().copied()));
        let offsets = concerned.into_iter().flat_map(|key| pending.at(&name, key));
        let transactions = BTreeSet::from_iter(offsets.map(|(transaction, _)| transaction));
        if transactions.is_empty() {
            return Answer::Fetch(Ok(found));
        }
        Answer::Unstable {
            found,
            unstable,
            transactions: Vec::from_iter(transactions),
        }
    }

    pub(crate) fn next_sweep(&self) -> Option<Duration> {
        let is_idle = self.participation.registrations.is_empty() && self.state.pending.is_empty();
        (!is_idle).then_some(self.participation.next_sweep)
    }

    pub(crate) fn sweep_transactions(&mut self, now: Now, out: &mut Outputs<R>) {
        if self.next_sweep().is_none_or(|due| due > now.mono) {
            return;
        }
        let it = &mut self.participation;
        it.next_sweep = now.mono.saturating_add(TRANSACTION_SWEEP);
        it.sweeps = it.sweeps.wrapping_add(1);
        for (.., reply) in it.registrations.sweep(|inquiry| it.inquiries.push(inquiry)) {
            refuse(reply, TransactionError::NotCoordinator, out);
        }
        if it.sweeps.is_multiple_of(TRANSACTION_SWEEPS_MAX) {
            let open: BTreeSet<_> = self
                .state
                .pending
                .after(None)
                .map(|(key, _)| key.0)
                .collect();
            it.inquiries.extend(open.into_iter().map(Inquiry::resolve));
        }
    }

    pub(crate) fn refuse_registrations(&mut self, out: &mut Outputs<R>) {
        self.participation.inquiries.clear();
        for (.., reply) in self.participation.registrations.take_all() {
            refuse(reply, GroupError::NotCoordinator, out);
        }
    }
}
