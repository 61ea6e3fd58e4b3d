//! `kafka-storage`, which start scripts run before the broker.
//!
//! The flags of `format` are in [`crate::spellings::tables`], which rejects those that would create users or a quorum.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::Subcommand;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;

#[derive(Debug, Subcommand)]
pub(super) enum StorageCommand {
    /// Print a random id for a cluster
    RandomUuid,
    /// Change nothing: the broker creates its data directory
    Format,
}

pub(super) fn run(command: &StorageCommand) -> Result<(), Failure> {
    let mut out = Out::stdout();
    match command {
        StorageCommand::RandomUuid => out.line(cluster_id(laminarmq_security::random()))?,
        StorageCommand::Format => out.line(
            "nothing to format: laminarmq creates its data directory at the first start, and does not use the cluster id of this command",
        )?,
    }
    out.flush()
}

fn cluster_id(mut random: [u8; 16]) -> String {
    // Without the first bit, the id begins with a letter. With `-` it would be read as a flag.
    random[0] &= 0x7f;
    URL_SAFE_NO_PAD.encode(random)
}
