//! OffsetCommit, OffsetFetch, OffsetDelete, and the offsets of deleted topics.

use super::Coordinator;
use crate::groups::command::Change;
use crate::groups::group::{Group, Phase};
use crate::groups::record::{CommittedOffset, OffsetKey};
use crate::groups::request::{Answer, Commit, GroupError, NewOffset};
use crate::groups::restored::{EndOffsets, LoweredOffset, Lowering};
use crate::groups::{Output, Outputs};
use crate::life_cycle::LifeCycle;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::host::ProposalToken;
use laminarmq_types::limits::GROUP_OFFSETS_BYTES;
use laminarmq_types::time::Now;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The name of a topic, by which members subscribe, and some of its partitions.
type OfTopic = (String, Vec<OffsetKey>);

impl<R> Coordinator<R> {
    pub(super) fn commit(
        &mut self,
        group: &str,
        mut commit: Commit,
        reply: R,
        now: Now,
        out: &mut Outputs<R>,
    ) {
        let result = self.may_commit(group, &commit, now, out);
        if result.is_err() || commit.offsets.is_empty() {
            let answer = Answer::Commit(result);
            out.push(Output::Reply { reply, answer });
            return;
        }
        let rejected = self.remove_excess(group, &mut commit.offsets);
        let answer = if rejected.is_empty() {
            Answer::Commit(Ok(()))
        } else {
            self.report_full(group, now);
            if commit.offsets.is_empty() {
                let answer = Answer::Commit(Err(GroupError::NoRoomForOffsets));
                out.push(Output::Reply { reply, answer });
                return;
            }
            Answer::PartialCommit { rejected }
        };
        let last = self.propose_committed(group, committed(commit, now).collect(), |_| i64::MAX);
        self.host
            .hold(last.expect("there is at least one offset"), reply, answer);
    }

    /// Proposes offsets in parts of a limited size, and returns the last one. The log preserves the order, so all parts are
    /// committed once that one is.
    pub(crate) fn propose_offsets(
        &mut self,
        offsets: impl IntoIterator<Item = (OffsetKey, CommittedOffset)>,
        change: impl Fn(Vec<(OffsetKey, CommittedOffset)>) -> Change,
    ) -> Option<ProposalToken> {
        let mut offsets = offsets.into_iter().peekable();
        let mut last = None;
        while offsets.peek().is_some() {
            let mut bytes = 0;
            let part = std::iter::from_fn(|| {
                offsets.next_if(|(_, offset)| {
                    bytes += offset.size();
                    bytes <= GROUP_OFFSETS_BYTES
                })
            });
            last = Some(self.host.propose(change(part.collect())));
        }
        last
    }

    pub(crate) fn may_commit(
        &mut self,
        group: &str,
        commit: &Commit,
        now: Now,
        out: &mut Outputs<R>,
    ) -> Result<(), GroupError> {
        let name: Arc<str> = group.into();
        if commit.generation >= 0 && !self.is_known(group) {
            return Err(GroupError::IllegalGeneration);
        }
        let mut result = Ok(());
        if self.has_consumer_protocol(group) {
            self.run_consumer_step(&name, now, out, |step| result = step.commit_allowed(commit));
            return result;
        }
        self.run_light_step(&name, now, out, |step| {
            result = step.commit_allowed(commit.generation, &commit.member);
            if result.is_ok() {
                step.reset_session_timer(&commit.member.id);
            }
        });
        result
    }

    pub(crate) fn is_known(&self, group: &str) -> bool {
        self.is_in_use(group)
            || self.state.group(group).is_some()
            || self.state.pending.has_group(group)
    }

    /// Whether the group has more state than its stored record.
    pub(super) fn is_in_use(&self, group: &str) -> bool {
        self.groups.contains_key(group)
            || self.consumers.contains_key(group)
            || self.shares.contains_key(group)
    }

    /// Returns committed offsets. Uncommitted ones are not acknowledged yet.
    pub(crate) fn fetch(
        &self,
        group: &str,
        keys: Option<Vec<OffsetKey>>,
    ) -> Vec<(OffsetKey, Option<CommittedOffset>)> {
        let stored = self.state.group(group).map(|stored| &stored.offsets);
        match keys {
            None => {
                let all = stored.into_iter().flatten();
                all.map(|(key, offset)| (*key, Some(offset.clone())))
                    .collect()
            }
            Some(keys) => {
                let find = |key| (key, stored.and_then(|offsets| offsets.get(&key)).cloned());
                keys.into_iter().map(find).collect()
            }
        }
    }

    pub(super) fn delete_offsets(
        &mut self,
        group: &str,
        topics: &[OfTopic],
        reply: R,
        out: &mut Outputs<R>,
    ) {
        if !self.is_known(group) {
            let answer = Answer::DeleteOffsets(Err(GroupError::NotFound));
            out.push(Output::Reply { reply, answer });
            return;
        }
        let members: Option<&Group<R>> = self.groups.get(group);
        let members = members.filter(|group| group.phase != Phase::Empty);
        if members.is_some_and(|members| !members.is_of_consumers()) {
            let answer = Answer::DeleteOffsets(Err(GroupError::NotEmpty));
            out.push(Output::Reply { reply, answer });
            return;
        }
        let consumers = self.consumers.get(group);
        let check = |(name, _): &OfTopic| match members {
            _ if consumers.is_some_and(|consumers| consumers.subscribed().contains_key(name)) => {
                Err(GroupError::Subscribed)
            }
            Some(members) if members.is_subscribed(name) => Err(GroupError::Subscribed),
            _ => Ok(()),
        };
        let results: Vec<_> = topics.iter().map(check).collect();
        let free = topics
            .iter()
            .zip(&results)
            .filter(|(_, result)| result.is_ok());
        let keys: Vec<OffsetKey> = free.flat_map(|((_, keys), _)| keys).copied().collect();
        let answer = Answer::DeleteOffsets(Ok(results));
        match self.remove_offsets(group, &keys) {
            Some(last) => self.host.hold(last, reply, answer),
            None => out.push(Output::Reply { reply, answer }),
        }
    }

    /// After a restore: lowers the offsets that are after the ends of their partitions. The response is that of a commit.
    pub fn lower_offsets(&mut self, ends: &EndOffsets, reply: R, out: &mut Outputs<R>) {
        // A transaction that is ending may be about to commit such an offset.
        if !self.is_active() || self.participation.pending != self.state.pending {
            return out.push(Output::Reply {
                reply,
                answer: Answer::Commit(Err(GroupError::Loading)),
            });
        }
        let Lowering { changes, lowered } = Lowering::of(&self.state, ends);
        for LoweredOffset {
            group,
            key,
            from,
            to,
        } in lowered
        {
            let topic = self.catalog.name_of(key.topic);
            tracing::warn!(
                group,
                topic,
                partition = key.partition,
                from,
                to,
                "lowering the offset of a group to the end of its partition, which was restored or has lost records"
            );
        }
        for change in changes {
            if let Change::PendingOffsets {
                transaction,
                group,
                offsets,
            } = change
            {
                self.propose_pending(transaction, &group, offsets);
            } else {
                self.host.propose(change);
            }
        }
        // It changes nothing. Its commit follows the others, and proves that this node leads.
        let last = self
            .host
            .propose(Change::RemoveTopics { topics: Vec::new() });
        self.host.hold(last, reply, Answer::Commit(Ok(())));
        self.advance(out);
    }

    /// Removes the offsets of topics that the catalog has lacked since the last call. They were deleted while another node was the
    /// coordinator. The calls must be further apart than the metadata of a node can be behind.
    pub fn sweep_topics(&mut self, out: &mut Outputs<R>) {
        let unknown: BTreeSet<_> = self
            .state
            .topics()
            .filter(|id| self.catalog.name_of(*id).is_none())
            .collect();
        let before = std::mem::replace(&mut self.unknown_topics, unknown.clone());
        self.retain_topics(|id| !(unknown.contains(&id) && before.contains(&id)), out);
    }

    /// Removes the offsets of topics that no longer exist.
    pub(super) fn retain_topics(&mut self, exists: impl Fn(Uuid) -> bool, out: &mut Outputs<R>) {
        if !self.is_active() {
            return;
        }
        let gone = self.state.topics().filter(|topic| !exists(*topic));
        let gone: Vec<_> = gone
            .filter(|topic| !self.leaving_topics.contains(topic))
            .collect();
        for topics in gone.chunks(TOPICS_PER_COMMAND) {
            self.leaving_topics.extend(topics);
            self.forget_share_topics(topics);
            let topics = topics.to_vec();
            self.host.propose(Change::RemoveTopics { topics });
        }
        self.advance(out);
    }
}

/// The offsets of a commit, as they are stored.
pub(crate) fn committed(
    commit: Commit,
    now: Now,
) -> impl Iterator<Item = (OffsetKey, CommittedOffset)> {
    commit.offsets.into_iter().map(move |new: NewOffset| {
        let offset = CommittedOffset {
            offset: new.offset,
            leader_epoch: new.leader_epoch,
            metadata: new.metadata,
            committed_ms: now.wall_ms,
            retention_ms: commit.retention_ms,
        };
        (new.key, offset)
    })
}

/// Maximum number of topics per command. It keeps commands far below their size limit.
pub(super) const TOPICS_PER_COMMAND: usize = 1024;
