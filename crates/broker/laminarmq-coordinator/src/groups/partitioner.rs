//! Maps a group to its partition of `__consumer_offsets`. The mapping must never change: every node and
//! every version must find a group in the same partition.

/// Number of partitions with which the topic is created.
pub const GROUPS_PARTITIONS: u32 = 8;

/// Returns the partition of `group`; `partitions` is at least 1. The partition is the XOR of the two
/// halves of the 64-bit FNV-1a hash of the group name, modulo the number of partitions.
pub fn partition_for(group: &str, partitions: usize) -> usize {
    let hash = fnv1a(group.bytes());
    let folded = (hash ^ hash >> 32) & u64::from(u32::MAX);
    usize::try_from(folded % partitions as u64).expect("less than the number of partitions")
}

pub(super) fn fnv1a(bytes: impl Iterator<Item = u8>) -> u64 {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0000_0100_0000_01b3;
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(PRIME);
    bytes.fold(OFFSET_BASIS, step)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_of_group_is_stable() {
        // The FNV-1a hashes of "" and "a" are published: cbf29ce484222325 and af63dc4c8601ec8c.
        let folded = |high: u64, low: u64| high ^ low;
        assert_eq!(
            partition_for("", usize::from(u16::MAX)) as u64,
            folded(0xcbf2_9ce4, 0x8422_2325) % u64::from(u16::MAX)
        );
        assert_eq!(
            partition_for("a", 8) as u64,
            folded(0xaf63_dc4c, 0x8601_ec8c) % 8
        );
        let places: Vec<_> = ["orders", "g", "console-consumer-1", "ä"]
            .map(|group| partition_for(group, 8))
            .into();
        assert_eq!(places, [6, 2, 1, 5]);
    }

    #[test]
    fn groups_spread_over_all_partitions() {
        let mut counts = [0; 8];
        for n in 0..8000 {
            counts[partition_for(&format!("group-{n}"), 8)] += 1;
        }
        assert!(counts.iter().all(|n| (800..1200).contains(n)), "{counts:?}");
    }
}
