//! The flags of `laminarmq cluster recover`. It needs the code of the broker, so the binary runs it.

use std::path::PathBuf;

use clap::Args;
use laminarmq_control::messages::NodeId;

use crate::JsonArgs;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq cluster recover --data-dir /data/new /data/node1 /data/node2 --dry-run
  laminarmq cluster recover --data-dir /data/new /data/node1 /data/node2               a single node with all data
  laminarmq cluster recover --data-dir /data/new --nodes 1,2,3 /backup/1 /backup/2     a new cluster of three nodes

Use it if most nodes of a cluster are lost permanently, or to restore backups that were taken at different times. Stop all brokers
first, and copy the data directories that are left to one machine. They are only read. Of each partition, the copy with the
newest records is used. Records that only the lost nodes had are lost; records at the end that were not acknowledged may be kept.
Users, ACLs, quotas and the certificate authority are kept; join tokens and the keys of nodes are not.";

#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// The data directories that are left, or backups of them
    #[arg(required = true, value_name = "DIR")]
    pub from: Vec<PathBuf>,
    /// The new data directory; it must be empty or missing
    #[arg(long, value_name = "NEW")]
    pub data_dir: PathBuf,
    /// Create a cluster of these nodes, with a data directory for each in NEW; default: a single node
    #[arg(long, value_name = "ID,...", value_delimiter = ',', value_parser = node)]
    pub nodes: Vec<NodeId>,
    /// Only show what would be recovered
    #[arg(long)]
    pub dry_run: bool,
    /// Write the new data directory without asking
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub json: JsonArgs,
}

/// Parses a node id. Also accepts the items of `--cluster`, which have an address.
fn node(text: &str) -> Result<NodeId, String> {
    let id = text.trim().split('@').next().unwrap_or_default();
    id.parse::<NodeId>().map_err(|error| error.to_string())
}
