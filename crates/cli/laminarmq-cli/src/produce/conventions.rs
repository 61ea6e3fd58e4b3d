//! The points in which producers differ: the partition of a key, and lines that are empty or have no key.

use clap::Args;
use laminarmq_kafka::partitioner::Partitioner;

/// The flags with which `produce` writes the same records as another producer.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Conventions {
    /// Hash that selects the partition of a key: `murmur2` as in the Java client and rpk, `crc32` as in librdkafka and
    /// kcat, `fnv1a` as in Sarama [default: that of a queue, or murmur2]
    #[arg(
        long,
        value_name = "NAME", value_parser = parse_partitioner
    )]
    partitioner: Option<Partitioner>,
    /// With -K, a line without the delimiter is invalid instead of a record without a key
    #[arg(long, requires = "key_delimiter")]
    pub(super) require_key: bool,
    /// Skip lines of length 0, as kcat does; --skip-blank also skips those with spaces
    #[arg(long, hide = true)]
    pub(super) skip_zero_length: bool,
}

fn parse_partitioner(name: &str) -> Result<Partitioner, &'static str> {
    Partitioner::named(name).ok_or("the partitioners are murmur2, crc32 and fnv1a")
}

impl Conventions {
    /// Uses the partitioner of a queue, unless the flag names one.
    pub(crate) fn follow(&mut self, partitioner: Option<Partitioner>) {
        self.partitioner = self.partitioner.or(partitioner);
    }

    pub(super) fn has_partitioner(self) -> bool {
        self.partitioner.is_some()
    }

    /// The partition of `key`, out of `count`. `None`: the producer selects it.
    pub(super) fn partition(self, key: Option<&[u8]>, count: usize) -> Option<usize> {
        // For librdkafka an empty key has no partition of its own.
        let key = key.filter(|key| !key.is_empty())?;
        Some(self.partitioner?.partition(key, count))
    }
}
