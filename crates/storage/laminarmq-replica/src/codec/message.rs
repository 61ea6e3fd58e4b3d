//! The encoding of one message.
//!
//! ```text
//! message  u32 term, u8 kind, then the fields of the kind
//! point    u64 index, u32 term
//! vote     u8 granted, point commit
//!
//!  1 pre-vote         point last, point commit
//!  2 pre-vote reply   vote
//!  3 vote             point last, point commit, u8 transfer
//!  4 vote reply       vote
//!  5 append           point prev, u64 commit, u32 count, count x entry
//!  6 append reply     u8 0, u64 matched; or u8 1, u64 at, point hint. Then u64 commit
//!  7 heartbeat        u64 commit
//!  8 heartbeat reply  u64 commit
//!  9 timeout now      empty
//! 10 snapshot         point at, u64 offset, u64 index of the membership entry, the members (see `membership`)
//! 11 quiesce          u64 commit
//! 12 quiesce reply    u64 commit
//! 13 log status       u64 nonce, point last
//! 14 log status reply u64 nonce, point last, u8 leads
//! 15 compaction report u64 compacted
//! 16 compaction reply  u64 compacted
//! 17, 18 repair request and reply: see `repair`
//! 19 log status after a loss of files: as 13
//!
//! entry    u64 index, u32 term, u8 kind, u8 flags, u32 length, the payload
//! ```

use crate::wire::Decode;
use bytes::Bytes;

use super::input::Input;
use super::{CodecError, GatherWriter, Unencodable, repair};
use crate::{
    AppendResult, Copies, EntryKind, LogIndex, LogPoint, MEMBERS_MAX, MembershipAt, Offset,
    Payload, PeerBody, PeerEntry, PeerMessage, VoteReply,
};

/// Maximum number of entries in an append. It limits the memory for decoding, in addition to the
/// frame itself. Replicas send one entry at a time.
pub const APPEND_ENTRIES_MAX: usize = 1024;

const POINT_BYTES: usize = 8 + 4;
const ENTRY_HEAD_BYTES: usize = 8 + 4 + 1 + 1 + 4;

/// Maximum size in bytes of a message without the payloads of its entries.
pub const MESSAGE_OVERHEAD_MAX: usize =
    4 + 1 + POINT_BYTES + 8 + 4 + APPEND_ENTRIES_MAX * ENTRY_HEAD_BYTES;

// The largest one is a snapshot, which has the members in four lists.
const _: () =
    assert!(4 + 1 + POINT_BYTES + 2 * 8 + 1 + 4 * 2 + MEMBERS_MAX * 8 < MESSAGE_OVERHEAD_MAX);

const PRE_VOTE: u8 = 1;
const PRE_VOTE_REPLY: u8 = 2;
const VOTE: u8 = 3;
const VOTE_REPLY: u8 = 4;
const APPEND: u8 = 5;
const APPEND_REPLY: u8 = 6;
const HEARTBEAT: u8 = 7;
const HEARTBEAT_REPLY: u8 = 8;
const TIMEOUT_NOW: u8 = 9;
const SNAPSHOT: u8 = 10;
const QUIESCE: u8 = 11;
const QUIESCE_REPLY: u8 = 12;
const LOG_STATUS_REQUEST: u8 = 13;
const LOG_STATUS_REPLY: u8 = 14;
const COMPACTION_REPORT: u8 = 15;
const COMPACTION_REPLY: u8 = 16;
const REPAIR_REQUEST: u8 = 17;
const REPAIR_REPLY: u8 = 18;
const LOG_STATUS_AFTER_LOSS: u8 = 19;

const MATCHED: u8 = 0;
const REJECTED: u8 = 1;

impl PeerMessage {
    /// Size in bytes of the payloads, which account for most of a large message.
    #[must_use]
    pub fn payload_bytes(&self) -> usize {
        match &self.body {
            PeerBody::Append { entries, .. } => entries.iter().map(|e| e.payload.len()).sum(),
            PeerBody::RepairReply(reply) => match &reply.copies {
                Copies::Entries(copies) => copies.iter().map(|it| it.entry.payload.len()).sum(),
                _ => 0,
            },
            _ => 0,
        }
    }

    /// Appends the encoded message to `out`. After an error, `out` contains a part of it.
    #[expect(clippy::too_many_lines, reason = "older than the limit")]
    pub fn encode(&self, out: &mut GatherWriter) -> Result<(), Unencodable> {
        out.term(self.term);
        match &self.body {
            PeerBody::PreVote { last, commit } => {
                out.u8(PRE_VOTE);
                out.point(*last);
                out.point(*commit);
            }
            PeerBody::PreVoteReply(vote) => encode_vote(PRE_VOTE_REPLY, *vote, out),
            PeerBody::Vote {
                last,
                commit,
                transfer,
            } => {
                out.u8(VOTE);
                out.point(*last);
                out.point(*commit);
                out.u8((*transfer).into());
            }
            PeerBody::VoteReply(vote) => encode_vote(VOTE_REPLY, *vote, out),
            PeerBody::Append {
                prev,
                commit,
                entries,
            } => {
                if entries.len() > APPEND_ENTRIES_MAX {
                    return Err(Unencodable);
                }
                out.u8(APPEND);
                out.point(*prev);
                out.index(*commit);
                out.u32(u32::try_from(entries.len()).map_err(|_| Unencodable)?);
                for entry in entries {
                    encode_entry(entry, out)?;
                }
            }
            PeerBody::AppendReply { result, commit } => {
                out.u8(APPEND_REPLY);
                match *result {
                    AppendResult::Matched(index) => {
                        out.u8(MATCHED);
                        out.index(index);
                    }
                    AppendResult::Rejected { at, hint } => {
                        out.u8(REJECTED);
                        out.index(at);
                        out.point(hint);
                    }
                }
                out.index(*commit);
            }
            PeerBody::Snapshot {
                at,
                offset,
                members,
            } => {
                out.u8(SNAPSHOT);
                out.point(*at);
                out.u64(offset.get());
                encode_members(members, out)?;
            }
            PeerBody::Heartbeat { commit } => encode_index(HEARTBEAT, *commit, out),
            PeerBody::HeartbeatReply { commit } => encode_index(HEARTBEAT_REPLY, *commit, out),
            PeerBody::Quiesce { commit } => encode_index(QUIESCE, *commit, out),
            PeerBody::QuiesceReply { commit } => encode_index(QUIESCE_REPLY, *commit, out),
            PeerBody::CompactionReport { compacted } => {
                encode_index(COMPACTION_REPORT, *compacted, out);
            }
            PeerBody::CompactionReply { compacted } => {
                encode_index(COMPACTION_REPLY, *compacted, out);
            }
            PeerBody::TimeoutNow => out.u8(TIMEOUT_NOW),
            PeerBody::RepairRequest(request) => {
                out.u8(REPAIR_REQUEST);
                repair::encode_request(request, out);
            }
            PeerBody::RepairReply(reply) => {
                out.u8(REPAIR_REPLY);
                repair::encode_reply(reply, out)?;
            }
            PeerBody::LogStatusRequest {
                nonce,
                last,
                has_lost_files,
            } => {
                out.u8(if *has_lost_files {
                    LOG_STATUS_AFTER_LOSS
                } else {
                    LOG_STATUS_REQUEST
                });
                out.u64(*nonce);
                out.point(*last);
            }
            PeerBody::LogStatusReply { nonce, last, leads } => {
                out.u8(LOG_STATUS_REPLY);
                out.u64(*nonce);
                out.point(*last);
                out.u8((*leads).into());
            }
        }
        Ok(())
    }

    /// Decodes a message that fills `bytes`. Payloads are slices of `bytes`, with one buffer each.
    #[expect(
        clippy::needless_pass_by_value,
        reason = "the payloads take over the buffer"
    )]
    pub fn decode(bytes: Bytes) -> Result<Self, CodecError> {
        let mut input = Input::new(&bytes);
        let term = input.term()?;
        let body = decode_body(&mut input)?;
        match input.remaining() {
            0 => Ok(Self { term, body }),
            more => Err(CodecError::Trailing(more)),
        }
    }
}

fn decode_body(input: &mut Input<'_>) -> Result<PeerBody, CodecError> {
    Ok(match input.u8()? {
        PRE_VOTE => PeerBody::PreVote {
            last: input.point()?,
            commit: input.point()?,
        },
        PRE_VOTE_REPLY => PeerBody::PreVoteReply(decode_vote(input)?),
        VOTE => PeerBody::Vote {
            last: input.point()?,
            commit: input.point()?,
            transfer: input.bool("transfer")?,
        },
        VOTE_REPLY => PeerBody::VoteReply(decode_vote(input)?),
        APPEND => PeerBody::Append {
            prev: input.point()?,
            commit: input.index()?,
            entries: decode_entries(input)?,
        },
        APPEND_REPLY => PeerBody::AppendReply {
            result: decode_result(input)?,
            commit: input.index()?,
        },
        HEARTBEAT => PeerBody::Heartbeat {
            commit: input.index()?,
        },
        QUIESCE => PeerBody::Quiesce {
            commit: input.index()?,
        },
        QUIESCE_REPLY => PeerBody::QuiesceReply {
            commit: input.index()?,
        },
        HEARTBEAT_REPLY => PeerBody::HeartbeatReply {
            commit: input.index()?,
        },
        TIMEOUT_NOW => PeerBody::TimeoutNow,
        REPAIR_REQUEST => PeerBody::RepairRequest(repair::decode_request(input)?),
        REPAIR_REPLY => PeerBody::RepairReply(Box::new(repair::decode_reply(input)?)),
        kind @ (LOG_STATUS_REQUEST | LOG_STATUS_AFTER_LOSS) => PeerBody::LogStatusRequest {
            nonce: input.u64()?,
            last: input.point()?,
            has_lost_files: kind == LOG_STATUS_AFTER_LOSS,
        },
        LOG_STATUS_REPLY => PeerBody::LogStatusReply {
            nonce: input.u64()?,
            last: input.point()?,
            leads: input.bool("leads")?,
        },
        COMPACTION_REPORT => PeerBody::CompactionReport {
            compacted: input.index()?,
        },
        COMPACTION_REPLY => PeerBody::CompactionReply {
            compacted: input.index()?,
        },
        SNAPSHOT => PeerBody::Snapshot {
            at: input.point()?,
            offset: Offset(input.u64()?),
            members: decode_members(input)?,
        },
        value => {
            return Err(CodecError::Unknown {
                what: "message",
                value,
            });
        }
    })
}

pub(super) fn encode_members(
    members: &MembershipAt,
    out: &mut GatherWriter,
) -> Result<(), Unencodable> {
    members.members.check().map_err(|_| Unencodable)?;
    out.index(members.index);
    let mut bytes = Vec::new();
    members.members.encode(&mut bytes);
    out.copy(&bytes);
    Ok(())
}

pub(super) fn decode_members(input: &mut Input<'_>) -> Result<MembershipAt, CodecError> {
    Ok(MembershipAt {
        index: input.index()?,
        members: input.members()?,
    })
}

fn encode_index(kind: u8, index: LogIndex, out: &mut GatherWriter) {
    out.u8(kind);
    out.index(index);
}

fn encode_vote(kind: u8, vote: VoteReply, out: &mut GatherWriter) {
    out.u8(kind);
    out.u8(vote.granted.into());
    out.point(vote.commit);
}

fn decode_vote(input: &mut Input<'_>) -> Result<VoteReply, CodecError> {
    Ok(VoteReply {
        granted: input.bool("vote")?,
        commit: input.point()?,
    })
}

fn decode_result(input: &mut Input<'_>) -> Result<AppendResult, CodecError> {
    match input.u8()? {
        MATCHED => Ok(AppendResult::Matched(input.index()?)),
        REJECTED => {
            let at = input.index()?;
            let hint: LogPoint = input.point()?;
            Ok(AppendResult::Rejected { at, hint })
        }
        value => Err(CodecError::Unknown {
            what: "result of an append",
            value,
        }),
    }
}

pub(super) fn encode_entry(entry: &PeerEntry, out: &mut GatherWriter) -> Result<(), Unencodable> {
    out.index(entry.index);
    out.term(entry.term);
    out.u8(entry.kind.as_u8());
    out.u8(entry.flags);
    out.u32(u32::try_from(entry.payload.len()).map_err(|_| Unencodable)?);
    out.share(&entry.payload.head);
    out.share(&entry.payload.body);
    Ok(())
}

fn decode_entries(input: &mut Input<'_>) -> Result<Vec<PeerEntry>, CodecError> {
    let count = input.u32()? as usize;
    if count > APPEND_ENTRIES_MAX {
        return Err(CodecError::Entries(count));
    }
    if count > input.remaining() / ENTRY_HEAD_BYTES {
        return Err(CodecError::Short);
    }
    let mut entries = Vec::with_capacity(count);
    for _ in 0..count {
        entries.push(decode_entry(input)?);
    }
    Ok(entries)
}

#[inline]
pub(super) fn decode_entry(input: &mut Input<'_>) -> Result<PeerEntry, CodecError> {
    let index = input.index()?;
    let term = input.term()?;
    let number = input.u8()?;
    let kind = EntryKind::from_u8(number).ok_or(CodecError::Unknown {
        what: "kind of entry",
        value: number,
    })?;
    let flags = input.u8()?;
    let length = input.u32()?;
    Ok(PeerEntry {
        index,
        term,
        kind,
        flags,
        payload: Payload::whole(input.slice(length)?),
    })
}
