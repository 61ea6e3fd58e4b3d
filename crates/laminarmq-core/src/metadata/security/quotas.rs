//! The quotas of users and client ids.

use super::SecurityRejection;
use crate::metadata::codec::{CommandError, Decoder, Encoder};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QuotaCommand {}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Quotas {}

impl Quotas {
    pub(super) fn apply(&mut self, command: QuotaCommand) -> Result<(), SecurityRejection> {
        match command {}
    }

    pub(super) fn snapshot(&self) -> impl Iterator<Item = QuotaCommand> {
        std::iter::empty()
    }
}

impl QuotaCommand {
    pub(super) fn encode(&self, _out: &mut Encoder) {
        match *self {}
    }

    pub(super) fn decode(_input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        Err(CommandError::Field("security command"))
    }
}
