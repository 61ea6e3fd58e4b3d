//! The records that Kafka has in `__consumer_offsets` for groups with the consumer protocol. Their values are flexible versions.

use super::consumer_record::{Current, Delta, Header, Partitions, Profile};
use super::record::OffsetKey;
use bytes::BufMut;
use laminarmq_kafka::primitives::varint;

/// What a record is about. Without a value it is a tombstone.
#[derive(Clone, Copy)]
pub(super) enum ConsumerItem<'a> {
    Epoch(&'a Header),
    Member(&'a str, Option<&'a Profile>),
    AssignmentEpoch(&'a Header),
    Target(&'a str, Option<&'a Partitions>),
    Current(&'a str, Option<&'a Current>),
}

impl<'a> ConsumerItem<'a> {
    pub(super) fn all_of(delta: &'a Delta) -> impl Iterator<Item = Self> {
        let removed = delta.removed.iter().flat_map(|id| {
            [
                Self::Current(id, None),
                Self::Target(id, None),
                Self::Member(id, None),
            ]
        });
        let changed = delta.members.iter().flat_map(|member| {
            [
                member
                    .profile
                    .as_ref()
                    .map(|profile| Self::Member(&member.id, Some(profile))),
                member
                    .target
                    .as_ref()
                    .map(|target| Self::Target(&member.id, Some(target))),
                member
                    .current
                    .as_ref()
                    .map(|current| Self::Current(&member.id, Some(current))),
            ]
        });
        removed.chain(changed.flatten()).chain([
            Self::Epoch(&delta.header),
            Self::AssignmentEpoch(&delta.header),
        ])
    }

    /// The version of the key, which is the type of the record, and the member id that follows the group id.
    pub(super) fn key(self) -> (i16, Option<&'a str>) {
        match self {
            Self::Epoch(_) => (3, None),
            Self::Member(id, _) => (5, Some(id)),
            Self::AssignmentEpoch(_) => (6, None),
            Self::Target(id, _) => (7, Some(id)),
            Self::Current(id, _) => (8, Some(id)),
        }
    }

    /// Version 0 of the value.
    pub(super) fn value(self) -> Option<Vec<u8>> {
        let mut out = vec![0, 0];
        match self {
            Self::Epoch(header) => out.put_i32(header.epoch),
            Self::AssignmentEpoch(header) => out.put_i32(header.assignment_epoch),
            Self::Member(_, profile) => put_profile(&mut out, profile?),
            Self::Target(_, target) => put_partitions(&mut out, target?.iter()),
            Self::Current(_, current) => put_current(&mut out, current?),
        }
        out.put_u8(NO_TAGS);
        Some(out)
    }
}

const NO_TAGS: u8 = 0;

fn put_profile(out: &mut Vec<u8>, profile: &Profile) {
    put_text(out, profile.instance.as_deref());
    put_text(out, profile.rack.as_deref());
    put_text(out, Some(&profile.client_id));
    put_text(out, Some(&profile.client_host));
    put_length(out, Some(profile.topics.len()));
    profile
        .topics
        .iter()
        .for_each(|topic| put_text(out, Some(topic)));
    put_text(out, profile.pattern.as_deref());
    out.put_u32(profile.rebalance_timeout_ms);
    put_text(out, profile.assignor.map(|it| it.name()));
}

fn put_current(out: &mut Vec<u8>, current: &Current) {
    out.put_i32(current.epoch);
    out.put_i32(current.previous_epoch);
    // Stable, with unrevoked partitions, or waiting for unreleased ones.
    out.put_u8(match (current.revoking.is_empty(), current.is_waiting) {
        (true, false) => 0,
        (false, _) => 1,
        (true, true) => 2,
    });
    put_partitions(out, current.assigned.keys());
    put_partitions(out, current.revoking.keys());
}

fn put_partitions<'a>(out: &mut Vec<u8>, keys: impl Iterator<Item = &'a OffsetKey>) {
    let keys: Vec<_> = keys.collect();
    let topics: Vec<_> = keys.chunk_by(|a, b| a.topic == b.topic).collect();
    put_length(out, Some(topics.len()));
    for keys in topics {
        out.put_slice(&keys[0].topic.0);
        put_length(out, Some(keys.len()));
        keys.iter().for_each(|key| out.put_i32(key.partition));
        out.put_u8(NO_TAGS);
    }
}

fn put_length(out: &mut Vec<u8>, length: Option<usize>) {
    varint::put_u32(
        out,
        u32::try_from(length.map_or(0, |it| it + 1)).expect("at most the length of a command"),
    );
}

fn put_text(out: &mut Vec<u8>, text: Option<&str>) {
    put_length(out, text.map(str::len));
    out.put_slice(text.unwrap_or_default().as_bytes());
}
