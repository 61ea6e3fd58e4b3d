//! The encoding of the messages that repair a log.
//!
//! ```text
//! request  u64 nonce, u64 first, u64 end, point anchor, u8 is committed
//! reply    u64 nonce, u64 first, u8 leads, u8 is whole, u8 kind, then
//!            0 entries      u32 count, count x { u64 offset, entry }
//!            1 none before  u64 index
//!            2 other log    empty
//!            3 trimmed      as a snapshot, then u8 has anchor
//! ```

use super::input::Input;
use super::message::{decode_entry, decode_members, encode_entry, encode_members};
use super::{CodecError, GatherWriter, Unencodable};
use crate::config::REPAIR_ENTRIES_MAX;
use crate::wire::Decode;
use crate::{Copies, Offset, RepairReply, RepairRequest, StoredEntry};

const ENTRIES: u8 = 0;
const NONE_BEFORE: u8 = 1;
const OTHER_LOG: u8 = 2;
const TRIMMED: u8 = 3;

// A reply is not longer than the longest append.
const _: () = assert!(2 * REPAIR_ENTRIES_MAX <= super::APPEND_ENTRIES_MAX);

pub(super) fn encode_request(request: &RepairRequest, out: &mut GatherWriter) {
    out.u64(request.nonce);
    out.index(request.first);
    out.index(request.end);
    out.point(request.anchor);
    out.u8(request.is_committed.into());
}

pub(super) fn decode_request(input: &mut Input<'_>) -> Result<RepairRequest, CodecError> {
    Ok(RepairRequest {
        nonce: input.u64()?,
        first: input.index()?,
        end: input.index()?,
        anchor: input.point()?,
        is_committed: input.bool("is committed")?,
    })
}

pub(super) fn encode_reply(reply: &RepairReply, out: &mut GatherWriter) -> Result<(), Unencodable> {
    out.u64(reply.nonce);
    out.index(reply.first);
    out.u8(reply.leads.into());
    out.u8(reply.is_whole.into());
    match &reply.copies {
        Copies::Entries(copies) if copies.len() > REPAIR_ENTRIES_MAX => return Err(Unencodable),
        Copies::Entries(copies) => {
            out.u8(ENTRIES);
            out.u32(u32::try_from(copies.len()).map_err(|_| Unencodable)?);
            for copy in copies {
                out.u64(copy.base_offset.get());
                encode_entry(&copy.entry, out)?;
            }
        }
        Copies::NoneBefore(index) => {
            out.u8(NONE_BEFORE);
            out.index(*index);
        }
        Copies::OtherLog => out.u8(OTHER_LOG),
        Copies::Trimmed {
            at,
            offset,
            members,
            has_anchor,
        } => {
            out.u8(TRIMMED);
            out.point(*at);
            out.u64(offset.get());
            encode_members(members, out)?;
            out.u8((*has_anchor).into());
        }
    }
    Ok(())
}

pub(super) fn decode_reply(input: &mut Input<'_>) -> Result<RepairReply, CodecError> {
    Ok(RepairReply {
        nonce: input.u64()?,
        first: input.index()?,
        leads: input.bool("leads")?,
        is_whole: input.bool("is whole")?,
        copies: decode_copies(input)?,
    })
}

fn decode_copies(input: &mut Input<'_>) -> Result<Copies, CodecError> {
    Ok(match input.u8()? {
        ENTRIES => {
            let count = input.u32()? as usize;
            if count > REPAIR_ENTRIES_MAX {
                return Err(CodecError::Entries(count));
            }
            let copy = |_| {
                let base_offset = Offset(input.u64()?);
                decode_entry(input).map(|entry| StoredEntry { entry, base_offset })
            };
            Copies::Entries((0..count).map(copy).collect::<Result<_, CodecError>>()?)
        }
        NONE_BEFORE => Copies::NoneBefore(input.index()?),
        OTHER_LOG => Copies::OtherLog,
        TRIMMED => Copies::Trimmed {
            at: input.point()?,
            offset: Offset(input.u64()?),
            members: decode_members(input)?,
            has_anchor: input.bool("has anchor")?,
        },
        value => {
            return Err(CodecError::Unknown {
                what: "kind of repair reply",
                value,
            });
        }
    })
}
