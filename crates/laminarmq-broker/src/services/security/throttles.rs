//! Measures clients against their quotas.

use super::Setup;

#[derive(Debug)]
pub(crate) struct Throttles {}

impl Throttles {
    pub(super) fn new(_setup: Setup<'_>) -> Result<Self, String> {
        Ok(Self {})
    }
}
