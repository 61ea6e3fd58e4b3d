//! Verifies passwords and tokens.

use super::Setup;

#[derive(Debug)]
pub(crate) struct Logins {}

impl Logins {
    pub(super) fn new(_setup: Setup<'_>) -> Result<Self, String> {
        Ok(Self {})
    }
}
