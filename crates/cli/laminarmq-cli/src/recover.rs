//! The flags of `laminarmq cluster recover`. It needs the code of the broker, so the binary runs it.

use std::path::PathBuf;

use clap::Args;
use laminarmq_control::messages::NodeId;

use crate::JsonArgs;
use crate::backup::{KeyArgs, PointArgs};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq cluster recover --data-dir /data/new /data/node1 /data/node2 --dry-run
  laminarmq cluster recover --data-dir /data/new /data/node1 /data/node2               a single node with all data
  laminarmq cluster recover --data-dir /data/new --nodes 1,2,3 /backup/1 /backup/2     a new cluster of three nodes
  laminarmq cluster recover --data-dir /data/new --from s3://bucket/prefix --at @-2h   from a continuous backup

With --from, it needs only the backup and its key. After an interruption, run it again to continue.

With directories, use it if most nodes of a cluster are lost permanently, or to restore backups that were taken at different times.
Stop all brokers first, and copy the data directories that are left to one machine. They are only read. Of each partition, the copy
with the newest records is used. Records that only the lost nodes had are lost; records at the end that were not acknowledged may be kept.
Users, ACLs, quotas and the certificate authority are kept; join tokens and the keys of nodes are not.";

#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// The data directories that are left, or backups of them
    #[arg(
        value_name = "DIR",
        required_unless_present = "from",
        conflicts_with_all = ["from", "history", "at", "point", "allow_partial", "no_offset_gap", "offset_gap", "skip_records", "read_only"]
    )]
    pub directories: Vec<PathBuf>,
    /// Restore a point of this continuous backup instead: s3://BUCKET/PREFIX or file:///DIRECTORY
    // A text, because an error of the parser would repeat a URL with its password.
    #[arg(long, value_name = "URL")]
    pub from: Option<String>,
    #[command(flatten)]
    pub key: KeyArgs,
    #[command(flatten)]
    pub choice: PointArgs,
    /// Continue each partition at its restored end, although consumers may have seen later offsets
    #[arg(long)]
    pub no_offset_gap: bool,
    /// Skip this many offsets in each partition, which must be more than it has lost [default: a billion, and more with the age of the point]
    #[arg(long, value_name = "COUNT", conflicts_with = "no_offset_gap", value_parser = parse_offset_gap)]
    pub offset_gap: Option<u64>,
    /// Restore these topics empty, because their objects are damaged or their records are not needed
    #[arg(long, value_name = "TOPIC,...", value_delimiter = ',')]
    pub skip_records: Vec<String>,
    /// Write no mark to the backup, for a trial; the old cluster may then delete the records of tiered topics
    #[arg(long)]
    pub read_only: bool,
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

/// A log has one entry for each 2^31 offsets of a gap.
const OFFSET_GAP_MAX: u64 = 1_000_000_000_000;

pub(crate) fn parse_offset_gap(text: &str) -> Result<u64, String> {
    let count = text.trim().parse().ok();
    let count = count.filter(|count| (1..=OFFSET_GAP_MAX).contains(count));
    count.ok_or_else(|| {
        format!("write a number of offsets from 1 to {OFFSET_GAP_MAX}, or add --no-offset-gap")
    })
}

/// For the user of a command after which transactions may lack records.
pub const TRANSACTIONS_ADVICE: &str = "an application that repeats the commits of its last transactions, as an exactly-once sink of Flink \
    does, fails to start; give that sink a new `uid` and a new prefix for its transactional ids, and start it with --allowNonRestoredState";

/// For the user of a command that leaves a gap in the offsets, with the value of `--offset-gap`.
pub fn offset_gap_advice(offset_gap: Option<u64>) -> String {
    match offset_gap {
        Some(count) => format!(
            "a partition that has lost more than {count} records gives their offsets to new ones, which consumers may then skip; \
             --offset-gap must exceed the number of lost records"
        ),
        None => "Spark with maxOffsetsPerTrigger walks through the gap in the offsets in empty batches, for hours or longer; run it once \
                 without that limit, or add --offset-gap COUNT with a smaller gap, which must exceed the number of lost records"
            .to_owned(),
    }
}
