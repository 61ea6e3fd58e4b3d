//! `laminarmq cluster token`.

use clap::Args;

use crate::failure::Failure;

#[derive(Debug, Args)]
pub(super) struct TokenArgs {}

impl TokenArgs {
    pub(super) fn json(&self) -> bool {
        false
    }
}

pub(super) async fn run(_args: TokenArgs) -> Result<(), Failure> {
    Ok(())
}

pub(super) const EXAMPLES: &str = "";
