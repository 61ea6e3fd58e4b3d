//! Consumers that commit increasing offsets and read them back: two members of a group, and one without a membership.

use std::collections::BTreeMap;

use bytes::Bytes;
use laminarmq_coordinator::groups::{
    Answer, Commit, GroupError, Join, MemberRef, NewOffset, OffsetKey, Request, Sync,
};
use laminarmq_kafka::Uuid;
use laminarmq_types::topic_names::GROUPS_TOPIC;

use super::engine::GroupReply;
use super::world::{Event, World};
use crate::checkers::Broken;
use crate::clock::Time;

/// The consumer without a membership.
const ALONE: usize = 0;

#[derive(Default)]
pub(super) struct GroupClients {
    pub(super) members: [Member; 3],
    /// The leader of each generation.
    generations: BTreeMap<i32, String>,
}

#[derive(Default)]
pub(super) struct Member {
    id: String,
    generation: Option<i32>,
    is_synced: bool,
    /// Number of requests, which is also the offset that it commits.
    sent: i64,
    /// It sends nothing until it has a response, or until then.
    waits_until: Time,
    /// The last acknowledged offset, and the term of its coordinator.
    committed: Option<(i64, u32)>,
    /// Whether it had an acknowledgement after the last fault. It then only reads.
    pub(super) is_done: bool,
}

/// A request to a coordinator.
#[derive(Clone, Copy)]
pub(super) struct GroupCall {
    member: usize,
    number: i64,
    term: u32,
}

impl Member {
    fn request(&self, number: usize, reads: bool) -> Request {
        let key = OffsetKey {
            topic: Uuid([1; 16]),
            partition: i32::try_from(number).expect("a few"),
        };
        let member = MemberRef {
            id: self.id.clone(),
            instance: None,
        };
        match self.generation {
            _ if reads || self.is_done => Request::Fetch {
                keys: Some(vec![key]),
            },
            None if number != ALONE => Request::Join(Join {
                member,
                session_timeout_ms: 6_000,
                rebalance_timeout_ms: 2_000,
                protocol_type: "consumer".to_owned(),
                protocols: vec![("range".to_owned(), Bytes::new())],
                ..Join::default()
            }),
            Some(generation) if !self.is_synced => Request::Sync(Sync {
                generation,
                member,
                ..Sync::default()
            }),
            Some(generation) if self.sent % 3 == 0 => Request::Heartbeat { generation, member },
            generation => Request::Commit(Commit {
                generation: generation.unwrap_or(-1),
                member,
                offsets: vec![NewOffset {
                    key,
                    offset: self.sent,
                    leader_epoch: -1,
                    metadata: None,
                }],
                retention_ms: None,
            }),
        }
    }

    fn failed(&mut self, error: &GroupError) {
        if *error == GroupError::UnknownMember {
            self.id.clear();
        }
        if !matches!(error, GroupError::NotCoordinator | GroupError::Loading) {
            self.generation = None;
        }
    }
}

impl World {
    pub(super) fn send_as_member(&mut self, member: usize) -> Result<(), Broken> {
        self.within(500, Event::Member(member));
        let (now, reads) = (self.clock.now(), self.random.per_mille(500));
        let Some((id, group, (_, _, term))) = self.connect(GROUPS_TOPIC, 0) else {
            return Ok(());
        };
        let it = &mut self.groups.members[member];
        if now < it.waits_until {
            return Ok(());
        }
        it.sent += 1;
        it.waits_until = now.after_millis(3_000);
        let (request, call) = (
            it.request(member, reads),
            GroupCall {
                member,
                number: it.sent,
                term,
            },
        );
        let name = if member == ALONE { "alone" } else { "members" };
        self.coordinate(id, group, |coordinator, now, out| {
            coordinator.handle(name, request, GroupReply::Member(call), now, out);
        })
    }

    pub(super) fn answered(&mut self, call: GroupCall, answer: Answer) -> Result<(), Broken> {
        self.note(format_args!("consumer {}: {answer:?}", call.member));
        let is_calm = self.is_calm();
        let it = &mut self.groups.members[call.member];
        if call.number != it.sent {
            return Ok(());
        }
        it.waits_until = Time::default();
        match answer {
            Answer::Join(Ok(joined)) => {
                let first = self
                    .groups
                    .generations
                    .entry(joined.generation)
                    .or_insert_with(|| joined.leader.clone());
                if *first != joined.leader {
                    return Err(format!("generation {} has two leaders", joined.generation));
                }
                self.counts.generations = self.groups.generations.len() as u64;
                (it.id, it.generation, it.is_synced) =
                    (joined.member_id, Some(joined.generation), false);
                // A group without members and offsets expires, and its generations then restart.
                if self.groups.members[ALONE + 1..]
                    .iter()
                    .all(|it| it.committed.is_none())
                {
                    self.groups.generations.clear();
                }
            }
            Answer::Sync(Ok(_)) => it.is_synced = true,
            Answer::Commit(Ok(())) => {
                (it.committed, it.is_done) = (Some((call.number, call.term)), is_calm);
                self.counts.offset_commits += 1;
            }
            Answer::Fetch(Ok(found)) => {
                let found = found.into_iter().find_map(|(_, it)| Some(it?.offset));
                // A replaced coordinator may be stale, as a replaced leader may.
                let Some((least, _)) = it.committed.filter(|(_, term)| *term <= call.term) else {
                    return Ok(());
                };
                let Some(found) = found.filter(|found| (least..it.sent).contains(found)) else {
                    return Err(format!(
                        "the committed offset of consumer {} went from {least} to {found:?}",
                        call.member
                    ));
                };
                it.committed = Some((found, call.term));
                self.counts.offset_checks += 1;
            }
            Answer::Join(Err(refused)) => it.failed(&refused.error),
            Answer::Sync(Err(error))
            | Answer::Commit(Err(error))
            | Answer::Heartbeat(Err(error)) => it.failed(&error),
            _ => {}
        }
        Ok(())
    }
}
