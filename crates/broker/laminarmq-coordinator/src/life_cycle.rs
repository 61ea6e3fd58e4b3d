//! The life cycle of a coordinator: a state machine that serves requests while this node leads its partition.
//!
//! ```text
//! Following ──on_elected──▶ Active ──a proposal failed──▶ Recovering ──no proposals in flight──▶ Active
//!     ▲─────on_resigned──────┴─────────────────────────────┘
//! ```
//!
//! - Committed commands arrive in log order, each exactly once, including those that this coordinator proposed. The result of a
//!   proposal arrives after its command.
//! - An active coordinator may run ahead of the committed state. After a failed proposal it drops everything that is not
//!   committed, and loads again once the results of all its proposals are known.

use laminarmq_metadata::host::{Host, LogEvent, Output, ProposalToken, Random, StateMachine};
use laminarmq_replica::LogIndex;
use laminarmq_types::time::Now;

type Outputs<M, R> = Vec<Output<R, <M as StateMachine>::Answer>>;

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// This node is not the leader of the partition; the state is kept up to date.
    #[default]
    Following,
    Active,
    /// This node leads, and waits for the results of proposals that it has given up.
    Recovering,
}

/// Where a coordinator is in its life cycle and in its log.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    phase: Phase,
    /// Index of the last command that is applied.
    applied: Option<LogIndex>,
}

impl Progress {
    pub(crate) fn phase(&self) -> Phase {
        self.phase
    }
}

/// The parts of a coordinator that its life cycle works on.
pub(crate) struct Parts<'a, M: StateMachine, R> {
    pub(crate) progress: &'a mut Progress,
    pub(crate) host: &'a mut Host<M, R>,
    pub(crate) state: &'a mut M,
    pub(crate) random: &'a mut Random,
}

/// See the module's documentation. A coordinator implements the required methods, and only the provided ones call them.
pub(crate) trait LifeCycle<M: StateMachine + Default, R> {
    /// What the coordinator manages, for the log.
    const SUBJECT: &'static str;

    fn parts(&mut self) -> Parts<'_, M, R>;

    /// Decodes a committed command, reports it to the [host](Host::applied), and applies it to the state.
    fn apply_command(&mut self, index: LogIndex, command: &[u8]) -> Result<(), String>;

    /// Builds from the committed state what serving needs in addition, such as timers. It must not propose: a partition that
    /// rejects proposals, as during a transfer of its leadership, would make the coordinator load again without a pause.
    fn load(&mut self, now: Now, out: &mut Outputs<M, R>);

    /// Drops everything but the committed state, and fails the requests that wait elsewhere than in the host.
    fn unload(&mut self, out: &mut Outputs<M, R>);

    /// Replaces a response whose command may never be committed by an error that makes the client retry.
    fn refuse(answer: M::Answer) -> M::Answer;

    /// Called when a proposal that changes `subject` is committed; see [`StateMachine::encode`].
    fn on_committed(&mut self, subject: &str, token: ProposalToken, now: Now);

    /// Panics if an invariant is broken. Only debug builds call it, after each step.
    fn assert_invariants(&self);

    /// Processes an event of the partition. After an error, the state is incomplete and the node must stop.
    fn on_log_event(
        &mut self,
        event: LogEvent,
        now: Now,
        out: &mut Outputs<M, R>,
    ) -> Result<(), String> {
        match event {
            LogEvent::Applied { index, command, .. } => self.apply(index, &command)?,
            LogEvent::Reset { .. } => self.on_reset(out),
            LogEvent::LeadershipChanged { leads: true, .. } => self.on_elected(now, out),
            LogEvent::LeadershipChanged { leads: false, .. } => self.on_resigned(out),
            LogEvent::Proposed {
                group,
                token,
                result,
            } => {
                if let Err(error) = &result {
                    tracing::warn!(%group, %error, "a change of {} was not committed; their clients retry", Self::SUBJECT);
                }
                self.on_proposed(token, result.is_ok(), now, out);
            }
        }
        Ok(())
    }

    /// Applies a committed command.
    fn apply(&mut self, index: LogIndex, command: &[u8]) -> Result<(), String> {
        let before = self.parts().progress.applied.replace(index);
        assert!(before < Some(index), "command {index} after {before:?}");
        self.apply_command(index, command)
            .map_err(|error| format!("index {index}: {error}"))
    }

    /// Starts serving requests: this node leads the partition, and all committed commands are applied.
    fn on_elected(&mut self, now: Now, out: &mut Outputs<M, R>) {
        // Proposals from an earlier leadership may be in flight.
        self.parts().progress.phase = Phase::Recovering;
        self.resume(now, out);
    }

    /// Stops serving requests: this node no longer leads the partition, or shuts down. Pending requests fail, and their clients
    /// look up the new coordinator.
    fn on_resigned(&mut self, out: &mut Outputs<M, R>) {
        self.give_up(out);
        self.parts().progress.phase = Phase::Following;
    }

    /// Resets the state, because the log was replaced by one with a later start. The commands of the new log follow. Tokens of
    /// proposals keep ascending, so a late result never matches a new proposal.
    fn on_reset(&mut self, out: &mut Outputs<M, R>) {
        self.on_resigned(out);
        let parts = self.parts();
        *parts.state = M::default();
        parts.progress.applied = None;
    }

    /// Processes the result of a proposal. If it was committed, its command has been applied before.
    fn on_proposed(
        &mut self,
        token: ProposalToken,
        committed: bool,
        now: Now,
        out: &mut Outputs<M, R>,
    ) {
        let Parts { progress, host, .. } = self.parts();
        if !host.complete_proposal(token) {
            return;
        }
        match progress.phase {
            Phase::Active if committed => {
                if let Some(subject) = host.committed(token, out) {
                    self.on_committed(&subject, token, now);
                }
            }
            Phase::Active => self.give_up(out),
            Phase::Following | Phase::Recovering => {}
        }
        self.resume(now, out);
    }

    /// Drops all uncommitted changes and fails all pending requests, because proposals may never be committed.
    fn give_up(&mut self, out: &mut Outputs<M, R>) {
        let Parts { progress, host, .. } = self.parts();
        progress.phase = Phase::Recovering;
        host.refuse_all(Self::refuse, out);
        self.unload(out);
    }

    /// Ends the recovery if no proposal is in flight, and submits what is due.
    fn resume(&mut self, now: Now, out: &mut Outputs<M, R>) {
        let Parts { progress, host, .. } = self.parts();
        if progress.phase == Phase::Recovering && host.is_quiet() {
            progress.phase = Phase::Active;
            self.load(now, out);
        }
        self.advance(out);
    }

    /// Submits queued proposals and the commands of a checkpoint. Must follow every step that may propose.
    fn advance(&mut self, out: &mut Outputs<M, R>) {
        let parts = self.parts();
        if parts.progress.phase == Phase::Active {
            parts.host.advance(parts.state, parts.random, out);
        }
        if cfg!(debug_assertions) {
            parts.host.assert_invariants();
            self.assert_invariants();
        }
    }
}
