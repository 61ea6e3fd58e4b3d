//! `laminarmq quota`.

use clap::Args;

use crate::failure::Failure;

#[derive(Debug, Args)]
pub(super) struct QuotaArgs {}

impl QuotaArgs {
    pub(super) fn json(&self) -> bool {
        false
    }
}

pub(super) async fn run(_args: QuotaArgs) -> Result<(), Failure> {
    Ok(())
}
