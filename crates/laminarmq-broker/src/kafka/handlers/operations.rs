//! The authorized operations that several responses contain.

/// All operations on a topic, as a bit field of Kafka's operation codes: read, write, create, delete,
/// alter, describe, describe and alter configs. There is no authorization yet, so every client gets all of
/// them.
pub(super) const TOPIC_OPERATIONS: i32 = bits(&[3, 4, 5, 6, 7, 8, 10, 11]);
/// All operations on the cluster: create, alter, describe, cluster action, describe and alter configs,
/// idempotent write.
pub(super) const CLUSTER_OPERATIONS: i32 = bits(&[5, 7, 8, 9, 10, 11, 12]);

const fn bits(numbers: &[u32]) -> i32 {
    let (mut i, mut all) = (0, 0);
    while i < numbers.len() {
        all |= 1 << numbers[i];
        i += 1;
    }
    all
}

/// All operations on a consumer group: read, delete, describe, describe and alter configs.
pub(super) const GROUP_OPERATIONS: i32 = bits(&[3, 6, 8, 10, 11]);

/// The operations, if the client requested them.
pub(super) fn operations(asked: bool, all: i32) -> i32 {
    if asked { all } else { i32::MIN }
}
