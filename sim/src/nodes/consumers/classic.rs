//! A member with the classic protocol. It reads only the checked topic.

use bytes::{Buf, BufMut, Bytes};
use laminarmq_coordinator::groups::{Join, Joined, OffsetKey, Partitions, Request, Sync};

use super::member::{Member, Protocol, REBALANCE_MILLIS, SESSION_MILLIS};
use crate::nodes::topics::TOPIC;

/// The number of partitions of the checked topic.
pub(in crate::nodes) const PARTITIONS: usize = 4;

#[derive(Default, PartialEq, Eq)]
pub(super) enum Stage {
    #[default]
    Joining,
    /// With the assignments that the leader sends.
    Syncing(Vec<(String, Bytes)>),
    Stable,
}

fn put_topic(out: &mut Vec<u8>) {
    out.put_i32(1);
    out.put_u16(TOPIC.len().try_into().expect("a short name"));
    out.put_slice(TOPIC.as_bytes());
}

fn put_partitions(out: &mut Vec<u8>, numbers: &[i32]) {
    put_topic(out);
    out.put_u32(numbers.len().try_into().expect("a few"));
    numbers.iter().for_each(|it| out.put_i32(*it));
}

/// The partitions of the checked topic in a list of topics.
fn partitions_in(mut list: &[u8]) -> Vec<i32> {
    let mut found = Vec::new();
    for _ in 0..list.get_i32() {
        let length = list.get_u16().into();
        let is_checked = list.copy_to_bytes(length) == TOPIC;
        let numbers = Vec::from_iter((0..list.get_i32()).map(|_| list.get_i32()));
        found.extend(numbers.into_iter().filter(|_| is_checked));
    }
    found
}

/// Version 1, up to the partitions that the member owns.
fn subscription_start() -> Vec<u8> {
    let mut out = vec![0, 1];
    put_topic(&mut out);
    out.put_i32(-1);
    out
}

/// Assigns the partitions in turn, but none that another member still owns.
fn assign(joined: &Joined) -> Vec<(String, Bytes)> {
    let start = subscription_start().len();
    let owned = Vec::from_iter(
        joined
            .members
            .iter()
            .map(|(_, metadata)| partitions_in(&metadata[start..])),
    );
    let assignment = |place: usize| {
        let is_free = |number: &i32| {
            owned
                .iter()
                .enumerate()
                .all(|(other, it)| other == place || !it.contains(number))
        };
        let mut out = vec![0, 0];
        put_partitions(
            &mut out,
            &Vec::from_iter(
                (0..)
                    .take(PARTITIONS)
                    .skip(place)
                    .step_by(owned.len())
                    .filter(is_free),
            ),
        );
        out.put_i32(-1);
        Bytes::from(out)
    };
    joined
        .members
        .iter()
        .enumerate()
        .map(|(place, (member, _))| (member.id.clone(), assignment(place)))
        .collect()
}

impl Member {
    pub(super) fn classic_request(&mut self) -> Request {
        let (generation, member) = (self.epoch, self.reference.clone());
        match &self.stage {
            Stage::Stable => Request::Heartbeat { generation, member },
            Stage::Syncing(assignments) => Request::Sync(Sync {
                generation,
                member,
                assignments: assignments.clone(),
                ..Sync::default()
            }),
            Stage::Joining => {
                if self.protocol == Some(Protocol::Eager) {
                    self.owned.clear();
                }
                let mut metadata = subscription_start();
                put_partitions(
                    &mut metadata,
                    &Vec::from_iter(self.owned.iter().map(|it| it.partition)),
                );
                Request::Join(Join {
                    member,
                    session_timeout_ms: SESSION_MILLIS.try_into().expect("some seconds"),
                    rebalance_timeout_ms: REBALANCE_MILLIS.cast_signed(),
                    protocol_type: "consumer".to_owned(),
                    protocols: vec![("turns".to_owned(), metadata.into())],
                    id_first: true,
                    ..Join::default()
                })
            }
        }
    }

    pub(super) fn on_joined(&mut self, joined: Joined) {
        (self.epoch, self.stage) = (joined.generation, Stage::Syncing(assign(&joined)));
        self.reference.id = joined.member_id;
    }

    /// A member that has given up partitions joins again, so that others can get them.
    pub(super) fn on_assignment(&mut self, assignment: &[u8]) {
        let numbers = assignment.get(2..).map(partitions_in).unwrap_or_default();
        let assigned = Partitions::from_iter(numbers.into_iter().map(|partition| OffsetKey {
            topic: self.checked,
            partition,
        }));
        self.stage = if self.owned.is_subset(&assigned) {
            Stage::Stable
        } else {
            Stage::Joining
        };
        self.owned = assigned;
    }
}
