//! The points in which producers differ: the partition of a key, and lines that are empty or have no key.

use clap::{Args, ValueEnum};

/// The flags with which `produce` writes the same records as another producer.
#[derive(Debug, Clone, Copy, Args)]
pub(super) struct Conventions {
    /// Hash that selects the partition of a key: `murmur2` as in the Java client and rpk, `crc32` as in librdkafka and
    /// kcat
    #[arg(
        long,
        value_name = "murmur2|crc32",
        default_value = "murmur2",
        hide_possible_values = true
    )]
    partitioner: Partitioner,
    /// With -K, a line without the delimiter is invalid instead of a record without a key
    #[arg(long, requires = "key_delimiter")]
    pub(super) require_key: bool,
    /// Skip lines of length 0, as kcat does; --skip-blank also skips those with spaces
    #[arg(long, hide = true)]
    pub(super) skip_zero_length: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Partitioner {
    Murmur2,
    Crc32,
}

impl Conventions {
    /// The partition of `key`, out of `count`. `None`: the producer selects it.
    pub(super) fn partition(self, key: Option<&[u8]>, count: usize) -> Option<usize> {
        // For librdkafka an empty key has no partition of its own.
        let key = key.filter(|key| self.partitioner == Partitioner::Crc32 && !key.is_empty())?;
        let hash = usize::try_from(crc_fast::crc32_iso_hdlc(key)).expect("32 bits fit");
        hash.checked_rem(count)
    }
}
