//! Selects the partition of a record with a key as Kafka's clients do.

/// The default hash of keys in a family of clients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Partitioner {
    /// The hash of the Java client, franz-go, KafkaJS and kafka-python.
    #[default]
    Murmur2,
    /// The hash of librdkafka.
    Crc32,
    /// The hash of Sarama.
    Fnv1a,
}

impl Partitioner {
    /// All partitioners, the default first.
    pub const ALL: &[Self] = &[Self::Murmur2, Self::Crc32, Self::Fnv1a];

    /// The name in configs and flags.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Murmur2 => "murmur2",
            Self::Crc32 => "crc32",
            Self::Fnv1a => "fnv1a",
        }
    }

    /// Finds a partitioner by its name, in either case.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .copied()
            .find(|partitioner| partitioner.name().eq_ignore_ascii_case(name))
    }

    /// The partition of `key`, out of `count`, which must not be 0.
    #[must_use]
    pub fn partition(self, key: &[u8], count: usize) -> usize {
        match self {
            Self::Murmur2 => by_key(key, count),
            Self::Crc32 => crc_fast::crc32_iso_hdlc(key) as usize % count,
            Self::Fnv1a => fnv1a(key).cast_signed().unsigned_abs() as usize % count,
        }
    }
}

fn fnv1a(bytes: &[u8]) -> u32 {
    const OFFSET_BASIS: u32 = 0x811c_9dc5;
    const PRIME: u32 = 0x0100_0193;
    bytes.iter().fold(OFFSET_BASIS, |hash, byte| {
        (hash ^ u32::from(*byte)).wrapping_mul(PRIME)
    })
}

/// The partition of `key`, out of `count`, which must not be 0, as in the Java client.
#[must_use]
pub fn by_key(key: &[u8], count: usize) -> usize {
    let positive = murmur2(key) & 0x7fff_ffff;
    let positive = usize::try_from(positive).expect("31 bits fit");
    positive % count
}

const SEED: u32 = 0x9747_b28c;
const MIX: u32 = 0x5bd1_e995;

/// MurmurHash2, 32 bits, with the seed that Kafka's clients use.
fn murmur2(bytes: &[u8]) -> u32 {
    // The hash uses the length modulo 2^32.
    #[expect(clippy::cast_possible_truncation, reason = "the hash is defined so")]
    let mut hash = SEED ^ bytes.len() as u32;
    let (words, rest) = bytes.as_chunks::<4>();
    for word in words {
        let mut mixed = u32::from_le_bytes(*word).wrapping_mul(MIX);
        mixed = (mixed ^ (mixed >> 24)).wrapping_mul(MIX);
        hash = hash.wrapping_mul(MIX) ^ mixed;
    }
    if !rest.is_empty() {
        for (at, byte) in rest.iter().enumerate() {
            hash ^= u32::from(*byte) << (8 * at);
        }
        hash = hash.wrapping_mul(MIX);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(MIX);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Test vectors of Kafka's own clients, which use a signed hash.
    #[test]
    fn murmur2_agrees_with_the_java_client() {
        for (key, hash) in [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            (
                "lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8",
                -58_897_971,
            ),
            ("abc", 479_470_107),
        ] {
            assert_eq!(murmur2(key.as_bytes()).cast_signed(), hash, "{key}");
        }
    }

    #[test]
    fn a_key_stays_in_its_partition_and_in_range() {
        for count in [1, 2, 3, 7, 100] {
            for key in 0..1000u32 {
                let key = key.to_string();
                let partition = by_key(key.as_bytes(), count);
                assert!(partition < count);
                assert_eq!(by_key(key.as_bytes(), count), partition);
            }
        }
        // "foobar": -790332482 & 0x7fffffff = 1357151166.
        assert_eq!(by_key(b"foobar", 1000), 166);
    }
}
