//! The certificates of the cluster's own certificate authorities. Their keys are in files of the nodes.

use super::SecurityRejection;
use crate::metadata::codec::{CommandError, Decoder, Encoder};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AuthorityCommand {}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Authorities {}

impl Authorities {
    pub(super) fn apply(&mut self, command: AuthorityCommand) -> Result<(), SecurityRejection> {
        match command {}
    }

    pub(super) fn snapshot(&self) -> impl Iterator<Item = AuthorityCommand> {
        std::iter::empty()
    }
}

impl AuthorityCommand {
    pub(super) fn encode(&self, _out: &mut Encoder) {
        match *self {}
    }

    pub(super) fn decode(_input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        Err(CommandError::Field("security command"))
    }
}
