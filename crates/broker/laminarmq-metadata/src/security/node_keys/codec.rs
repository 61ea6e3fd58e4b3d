//! ```text
//! 1 add token   verifier, u64 expiry, u64 present time        verifier  key, 32 bytes confirmation key
//! 2 set secret  verifier                                      key       32 bytes
//! 3 revoke      key of the pass
//! 4 register    u32 node, key, u8 0 or u8 1 and the key of the pass
//! 5 restore     u64 revision, u8 is required, list of { u32 node, key }, list of { key, u8 0 replaced or 1 removed },
//!               list of the keys of retired secrets
//! ```

use super::book::{FormerKey, KeyBook};
use super::{JoinToken, NodeKeyCommand, PassVerifier};
use crate::codec::{CommandError, Decoder, Encoder};
use laminarmq_replica::wire::Decode;
use laminarmq_types::access::PublicKey;
use laminarmq_types::ids::NodeId;

const ADD_TOKEN: u8 = 1;
const SET_SECRET: u8 = 2;
const REVOKE: u8 = 3;
const REGISTER: u8 = 4;
const RESTORE: u8 = 5;

impl NodeKeyCommand {
    pub(in crate::security) fn encode(&self, out: &mut Encoder) {
        match self {
            Self::AddToken { token, now_ms } => {
                encode_verifier(&token.verifier, out.kind(ADD_TOKEN));
                out.u64(token.expires_ms);
                out.u64(*now_ms);
            }
            Self::SetSecret(secret) => encode_verifier(secret, out.kind(SET_SECRET)),
            Self::Revoke(pass) => out.kind(REVOKE).0.extend(pass.0),
            Self::Register { node, key, pass } => {
                out.kind(REGISTER).u32(node.number());
                out.0.extend(key.0);
                out.kind(pass.is_some().into());
                out.0.extend(pass.iter().flat_map(|it| it.0));
            }
            Self::Restore {
                book,
                retired_secrets,
            } => {
                encode_book(book, out.kind(RESTORE));
                out.count(retired_secrets.len());
                out.0.extend(retired_secrets.iter().flat_map(|it| it.0));
            }
        }
    }

    pub(in crate::security) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        Ok(match input.u8()? {
            ADD_TOKEN => Self::AddToken {
                token: JoinToken {
                    verifier: verifier(input)?,
                    expires_ms: input.u64()?,
                },
                now_ms: input.u64()?,
            },
            SET_SECRET => Self::SetSecret(verifier(input)?),
            REVOKE => Self::Revoke(key(input)?),
            REGISTER => Self::Register {
                node: node(input)?,
                key: key(input)?,
                pass: input.optional(key)?,
            },
            RESTORE => Self::Restore {
                book: book(input)?,
                retired_secrets: input.list(key)?,
            },
            _ => return Err(CommandError::Field("command about keys")),
        })
    }
}

fn encode_verifier(verifier: &PassVerifier, out: &mut Encoder) {
    out.0.extend(verifier.public.0);
    out.0.extend(verifier.confirmation_key);
}

fn encode_book(book: &KeyBook, out: &mut Encoder) {
    out.u64(book.revision);
    out.kind(book.is_required.into()).count(book.keys.len());
    for (node, key) in &book.keys {
        out.u32(node.number());
        out.0.extend(key.0);
    }
    out.count(book.former.len());
    for (key, fate) in &book.former {
        out.0.extend(key.0);
        out.kind(*fate as u8);
    }
}

fn key(input: &mut Decoder<'_>) -> Result<PublicKey, CommandError> {
    input.array().map(PublicKey)
}

fn node(input: &mut Decoder<'_>) -> Result<NodeId, CommandError> {
    NodeId::from_number(input.u32()?).ok_or(CommandError::Field("node"))
}

fn flag(input: &mut Decoder<'_>) -> Result<bool, CommandError> {
    Ok(input.optional(|_| Ok(()))?.is_some())
}

fn verifier(input: &mut Decoder<'_>) -> Result<PassVerifier, CommandError> {
    Ok(PassVerifier {
        public: key(input)?,
        confirmation_key: input.array()?,
    })
}

fn book(input: &mut Decoder<'_>) -> Result<KeyBook, CommandError> {
    let fate = |is_removed| {
        if is_removed {
            FormerKey::Removed
        } else {
            FormerKey::Replaced
        }
    };
    Ok(KeyBook {
        revision: input.u64()?,
        is_required: flag(input)?,
        keys: input.list(|it| Ok((node(it)?, key(it)?)))?,
        former: input.list(|it| Ok((key(it)?, fate(flag(it)?))))?,
    })
}
