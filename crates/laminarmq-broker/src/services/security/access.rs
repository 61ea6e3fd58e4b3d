//! Asks the authorizer for permits.

use super::Setup;

#[derive(Debug)]
pub(crate) struct Access {}

impl Access {
    pub(super) fn new(_setup: Setup<'_>) -> Result<Self, String> {
        Ok(Self {})
    }
}
