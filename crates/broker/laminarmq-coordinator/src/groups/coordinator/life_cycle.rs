//! What the coordinator of consumer groups does at each step of its [life cycle](LifeCycle).

use super::Coordinator;
use crate::groups::abandoned::Abandoned;
use crate::groups::command::{Change, Command};
use crate::groups::request::{Answer, GroupError, GroupStateName, JoinRefused};
use crate::groups::state::State;
use crate::groups::{Output, Outputs};
use crate::life_cycle::{LifeCycle, Parts};
use crate::transactions::pending_offsets::PendingOffsets;
use laminarmq_metadata::host::ProposalToken;
use laminarmq_replica::LogIndex;
use laminarmq_types::limits::{
    ASSERTED_ENTRIES_MAX, GROUP_EXPIRY_INTERVAL, TRANSACTION_SWEEPS_MAX,
};
use laminarmq_types::time::Now;
use std::sync::Arc;

impl<R> LifeCycle<State, R> for Coordinator<R> {
    const SUBJECT: &'static str = "consumer groups";

    fn parts(&mut self) -> Parts<'_, State, R> {
        Parts {
            progress: &mut self.progress,
            host: &mut self.host,
            state: &mut self.state,
            random: &mut self.random,
        }
    }

    fn apply_command(&mut self, index: LogIndex, command: &[u8]) -> Result<(), String> {
        let decoded = Command::decode(command).map_err(|error| error.to_string())?;
        let part = decoded.checkpoint_part();
        let mine = self.host.applied(&self.state, index, part, command.len());
        if let Command::Change(Change::RemoveTopics { topics }) = &decoded {
            for topic in topics {
                self.leaving_topics.remove(topic);
            }
        }
        self.state.apply(decoded, mine);
        Ok(())
    }

    /// Restarts the session timers of all members.
    fn load(&mut self, now: Now, out: &mut Outputs<R>) {
        assert!(
            self.groups.is_empty() && self.consumers.is_empty() && self.shares.is_empty(),
            "no group is loaded before activation"
        );
        self.expiry_due = now.mono.saturating_add(GROUP_EXPIRY_INTERVAL);
        self.participation.pending = self.state.pending.clone();
        // The next sweep asks the coordinators, because a restored log may lack markers.
        self.participation.sweeps = TRANSACTION_SWEEPS_MAX - 1;
        let with_members = self.state.groups().filter(|(_, stored)| {
            let record = stored.record.as_ref();
            record.is_some_and(|record| !record.members.is_empty())
        });
        let names: Vec<Arc<str>> = with_members.map(|(name, _)| name.into()).collect();
        for name in &names {
            self.run_step(name, now, out, |step| step.wake());
        }
        let with_consumers = self.state.groups().filter(|(_, stored)| {
            stored
                .consumers
                .as_ref()
                .is_some_and(|consumers| !consumers.members().is_empty())
        });
        for name in Vec::from_iter(with_consumers.map(|(name, _)| Arc::from(name))) {
            self.run_consumer_step(&name, now, out, |step| step.wake());
        }
        self.load_shares(now, out);
    }

    fn unload(&mut self, out: &mut Outputs<R>) {
        let groups = std::mem::take(&mut self.groups).into_values();
        for (member_id, member) in groups.flat_map(|group| group.members) {
            if let Some(reply) = member.joining {
                let error = GroupError::NotCoordinator;
                let answer = Answer::Join(Err(JoinRefused { error, member_id }));
                out.push(Output::Reply { reply, answer });
            }
            if let Some(reply) = member.syncing {
                let answer = Answer::Sync(Err(GroupError::NotCoordinator));
                out.push(Output::Reply { reply, answer });
            }
        }
        self.refuse_registrations(out);
        self.participation.pending = PendingOffsets::default();
        self.consumers.clear();
        self.shares.clear();
        self.member_bytes = 0;
        self.timers.clear();
        self.leaving_topics.clear();
        self.abandoned = Abandoned::default();
    }

    fn refuse(answer: Answer) -> Answer {
        answer.into_refusal(GroupError::NotCoordinator)
    }

    /// Responses of the group no longer wait for this proposal.
    fn on_committed(&mut self, name: &str, token: ProposalToken, _: Now) {
        let classic = self.groups.get_mut(name).map(|it| &mut it.barrier);
        let consumers = self.consumers.get_mut(name).map(|it| &mut it.barrier);
        let share = self.shares.get_mut(name).map(|it| &mut it.barrier);
        let Some(barrier) = classic.or(consumers).or(share) else {
            return;
        };
        barrier.take_if(|barrier| *barrier == token);
        self.forget_if_at_rest(name);
    }

    fn assert_invariants(&self) {
        if !self.is_active() {
            return assert!(
                self.groups.is_empty() && self.consumers.is_empty() && self.shares.is_empty(),
                "only a leader has members"
            );
        }
        // Responses wait for the barrier. Without one, a crash must not revoke anything that the group has.
        for (name, group) in self.groups.iter().take(ASSERTED_ENTRIES_MAX) {
            let stored = self.state.group(name).map_or(0, |it| it.highest_generation);
            assert!(
                group.barrier.is_some()
                    || group.members.is_empty()
                    || group.state_name() != GroupStateName::Stable
                    || group.generation <= stored,
                "the generation of {name} could be used again"
            );
        }
        for (name, group) in self.consumers.iter().take(ASSERTED_ENTRIES_MAX) {
            group.assert_invariants(
                self.state
                    .group(name)
                    .and_then(|it| it.consumers.as_deref()),
            );
        }
        if self.host.bytes() == 0 {
            assert_eq!(
                self.participation.pending.bytes(),
                self.state.pending.bytes(),
                "pending offsets have bypassed the log"
            );
        }
    }
}
