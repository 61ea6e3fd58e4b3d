//! `laminarmq cluster ca`.

use clap::Args;

use crate::failure::Failure;

#[derive(Debug, Args)]
pub(super) struct AuthorityArgs {}

impl AuthorityArgs {
    pub(super) fn json(&self) -> bool {
        false
    }
}

pub(super) async fn run(_args: AuthorityArgs) -> Result<(), Failure> {
    Ok(())
}

pub(super) const EXAMPLES: &str = "";
