//! The certificates of the cluster's own certificate authorities. Their keys are in files of the nodes.
//!
//! ```text
//! Add ──▶ next ── Activate ──▶ active ── Activate of another ──▶ previous ── Retire ──▶ gone
//! ```
//!
//! - The first authority is active at once, and from then on one always is.
//! - Numbers ascend from `previous` to `next`, and the highest one never decreases. So of concurrent proposals the first wins, and
//!   an authority that is absent although its number has been reached will never be trusted.

use super::SecurityRejection;
use crate::codec::{CommandError, Decoder, Encoder};
use laminarmq_replica::wire::Decode;

const ADD: u8 = 1;
const ACTIVATE: u8 = 2;
const RETIRE: u8 = 3;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredAuthority {
    pub number: u32,
    /// DER.
    pub certificate: Vec<u8>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AuthorityCommand {
    /// Replaces `next`.
    Add(StoredAuthority),
    Activate(u32),
    Retire(u32),
}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Authorities {
    previous: Option<StoredAuthority>,
    active: Option<StoredAuthority>,
    next: Option<StoredAuthority>,
}

impl Authorities {
    /// Nodes may still have certificates from it.
    pub fn previous(&self) -> Option<&StoredAuthority> {
        self.previous.as_ref()
    }

    /// The one that signs.
    pub fn active(&self) -> Option<&StoredAuthority> {
        self.active.as_ref()
    }

    /// Clients are learning to trust it.
    pub fn next(&self) -> Option<&StoredAuthority> {
        self.next.as_ref()
    }

    /// All that clients should trust, the active one first.
    pub fn all(&self) -> impl Iterator<Item = &StoredAuthority> {
        self.active.iter().chain(&self.next).chain(&self.previous)
    }

    /// 0 if there is no authority.
    pub fn highest_number(&self) -> u32 {
        self.all().map(|it| it.number).max().unwrap_or(0)
    }

    pub(super) fn apply(&mut self, command: AuthorityCommand) -> Result<(), SecurityRejection> {
        let has = |place: &Option<StoredAuthority>, number| {
            place
                .as_ref()
                .is_some_and(|authority| authority.number == number)
        };
        match command {
            AuthorityCommand::Add(new) if new.number > self.highest_number() => match self.active {
                None => self.active = Some(new),
                Some(_) => self.next = Some(new),
            },
            AuthorityCommand::Activate(number) if has(&self.next, number) => {
                self.previous = std::mem::replace(&mut self.active, self.next.take());
            }
            AuthorityCommand::Retire(number) if has(&self.previous, number) => self.previous = None,
            _ => {
                return Err(SecurityRejection::Conflict(
                    "the certificate authorities have changed meanwhile; see `laminarmq cluster ca list`",
                ));
            }
        }
        Ok(())
    }

    pub(super) fn snapshot(&self) -> impl Iterator<Item = AuthorityCommand> {
        let add = |it: &Option<StoredAuthority>| it.clone().map(AuthorityCommand::Add);
        let replaced = self.previous.as_ref().and(self.active.as_ref());
        let activate = replaced.map(|it| AuthorityCommand::Activate(it.number));
        [
            add(&self.previous),
            add(&self.active),
            activate,
            add(&self.next),
        ]
        .into_iter()
        .flatten()
    }
}

impl AuthorityCommand {
    pub(super) fn encode(&self, out: &mut Encoder) {
        match self {
            Self::Add(it) => {
                out.kind(ADD).u32(it.number);
                out.bytes(&it.certificate);
            }
            Self::Activate(number) => out.kind(ACTIVATE).u32(*number),
            Self::Retire(number) => out.kind(RETIRE).u32(*number),
        }
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        Ok(match input.u8()? {
            ADD => Self::Add(StoredAuthority {
                number: input.u32()?,
                certificate: input.short_bytes()?.to_vec(),
            }),
            ACTIVATE => Self::Activate(input.u32()?),
            RETIRE => Self::Retire(input.u32()?),
            _ => return Err(CommandError::Field("authority command")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::AuthorityCommand::{Activate, Retire};
    use super::*;

    fn add(number: u32, tag: u8) -> AuthorityCommand {
        AuthorityCommand::Add(StoredAuthority {
            number,
            certificate: vec![tag; 3],
        })
    }

    #[test]
    fn the_first_proposal_wins_and_a_snapshot_rebuilds_every_state() {
        // The tags of previous, active and next afterwards.
        let steps = [
            (Activate(1), false, b"---"),
            (add(1, b'a'), true, b"-a-"),
            (add(1, b'x'), false, b"-a-"),
            (Retire(1), false, b"-a-"),
            (add(2, b'b'), true, b"-ab"),
            (add(2, b'x'), false, b"-ab"),
            (add(3, b'c'), true, b"-ac"),
            (Activate(2), false, b"-ac"),
            (Activate(3), true, b"ac-"),
            (add(4, b'd'), true, b"acd"),
            (Retire(3), false, b"acd"),
            (Retire(1), true, b"-cd"),
        ];
        let mut state = Authorities::default();
        for (command, applies, expected) in steps {
            assert_eq!(state.apply(command.clone()).is_ok(), applies, "{command:?}");
            let places = [state.previous(), state.active(), state.next()];
            assert_eq!(
                &places.map(|it| it.map_or(b'-', |it| it.certificate[0])),
                expected
            );
            let mut rebuilt = Authorities::default();
            for command in state.snapshot() {
                let mut out = Encoder(Vec::new());
                command.encode(&mut out);
                let decoded = AuthorityCommand::decode(&mut Decoder(&out.0));
                rebuilt.apply(decoded.unwrap()).unwrap();
            }
            assert_eq!(rebuilt, state);
        }
    }
}
