//! The encoding of claims in commands and checkpoints (`docs/formats/metadata-commands.md`).

use crate::codec::{CommandError, Decoder, Encoder};
use laminarmq_replica::wire::Decode;
use laminarmq_types::backup::{BackupClaims, BackupCommand};

const BARRIER: u8 = 1;
const BEGIN: u8 = 2;
const CLAIM: u8 = 3;

pub(crate) fn encode_claims(claims: &BackupClaims, out: &mut Encoder) {
    out.u64(claims.history);
    out.text(&claims.location);
    out.u64(claims.number);
    out.u64(claims.parent);
    out.count(claims.attempts.len());
    claims.attempts.iter().for_each(|id| out.u64(*id));
}

pub(crate) fn decode_claims(input: &mut Decoder<'_>) -> Result<BackupClaims, CommandError> {
    Ok(BackupClaims {
        history: input.u64()?,
        location: input.text()?,
        number: input.u64()?,
        parent: input.u64()?,
        attempts: input.list(Decoder::u64)?,
    })
}

pub(crate) fn encode_command(command: &BackupCommand, out: &mut Encoder) {
    match command {
        BackupCommand::Barrier => out.0.push(BARRIER),
        BackupCommand::Begin {
            previous,
            history,
            location,
        } => {
            out.kind(BEGIN).u64(*previous);
            out.u64(*history);
            out.text(location);
        }
        BackupCommand::Claim {
            history,
            number,
            parent,
            id,
        } => {
            out.kind(CLAIM).u64(*history);
            out.u64(*number);
            out.u64(*parent);
            out.u64(*id);
        }
    }
}

pub(crate) fn decode_command(input: &mut Decoder<'_>) -> Result<BackupCommand, CommandError> {
    match input.u8()? {
        BARRIER => Ok(BackupCommand::Barrier),
        BEGIN => Ok(BackupCommand::Begin {
            previous: input.u64()?,
            history: input.u64()?,
            location: input.text()?,
        }),
        CLAIM => Ok(BackupCommand::Claim {
            history: input.u64()?,
            number: input.u64()?,
            parent: input.u64()?,
            id: input.u64()?,
        }),
        _ => Err(CommandError::Field("backup command")),
    }
}
