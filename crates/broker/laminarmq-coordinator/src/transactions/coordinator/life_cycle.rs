//! What the coordinator of transactions does at each step of its [life cycle](LifeCycle).

use super::serving::Activity;
use super::{Coordinator, Outputs};
use crate::life_cycle::{LifeCycle, Parts};
use crate::transactions::command::{Change, Command};
use crate::transactions::request::{Answer, Output};
use crate::transactions::state::State;
use laminarmq_metadata::host::ProposalToken;
use laminarmq_replica::LogIndex;
use laminarmq_types::limits::ASSERTED_ENTRIES_MAX;
use laminarmq_types::time::Now;
use laminarmq_types::transactions::TransactionError;
use std::sync::Arc;

impl<R> LifeCycle<State, R> for Coordinator<R> {
    const SUBJECT: &'static str = "transactions";

    fn parts(&mut self) -> Parts<'_, State, R> {
        Parts {
            progress: &mut self.progress,
            host: &mut self.host,
            state: &mut self.state,
            random: &mut self.random,
        }
    }

    fn apply_command(&mut self, index: LogIndex, command: &[u8]) -> Result<(), String> {
        let decoded = Command::decode(command)
            .ok_or("not a transaction command of this version: start the program that wrote it")?;
        let mine = self
            .host
            .applied(&self.state, index, decoded.checkpoint_part(), command.len());
        if matches!(decoded, Command::Change(Change::Recovered)) {
            self.is_fencing = false;
            self.activities.values_mut().for_each(Activity::wake);
        }
        self.state.apply(decoded, mine);
        Ok(())
    }

    /// Restarts the timeouts of open transactions, and sends the markers of decided ones.
    fn load(&mut self, now: Now, _: &mut Outputs<R>) {
        self.expiry_due = now.mono.saturating_add(self.expiry_interval());
        let active = self.state.all().filter(|(_, it)| it.record.is_active());
        for id in active.map(|(id, _)| Arc::clone(id)).collect::<Vec<_>>() {
            self.activate(id, now);
        }
    }

    fn unload(&mut self, out: &mut Outputs<R>) {
        let activities = std::mem::take(&mut self.activities).into_values();
        out.extend(
            activities
                .flat_map(|it| it.queue)
                .map(|queued| Output::Reply {
                    reply: queued.reply,
                    answer: Err(TransactionError::NotCoordinator),
                }),
        );
        (self.waiting, self.is_fencing) = (0, false);
        self.markers.clear();
    }

    fn refuse(_: Answer) -> Answer {
        Err(TransactionError::NotCoordinator)
    }

    fn on_committed(&mut self, id: &str, _: ProposalToken, now: Now) {
        let activity = self.activities.get_mut(id);
        activity
            .expect("an id with a proposal is active")
            .is_writing = false;
        self.serve(&id.into(), now);
    }

    fn assert_invariants(&self) {
        self.state.assert_invariants();
        if self.check_active().is_err() {
            return assert!(
                self.activities.is_empty() && self.markers.is_empty(),
                "only a leader acts"
            );
        }
        for (id, stored) in self.state.all().take(ASSERTED_ENTRIES_MAX) {
            assert!(
                !stored.record.is_active() || self.activities.contains_key(id),
                "nothing would end the transaction of {id}"
            );
        }
        if self.activities.len() <= ASSERTED_ENTRIES_MAX {
            assert_eq!(
                self.waiting,
                self.activities
                    .values()
                    .map(|it| it.queue.len())
                    .sum::<usize>()
            );
        }
    }
}
