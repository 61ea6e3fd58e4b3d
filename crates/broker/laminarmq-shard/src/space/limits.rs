//! Limits of disk space.

/// Size of the reserve for deletions, as a fraction (1/n) of the disk. The same amount is kept free in
/// addition.
pub const RESERVE_PART: u64 = 64;

/// Minimum size of the reserve in bytes. A disk of 16 MB must be sufficient.
pub const RESERVE_BYTES_MIN: u64 = 256 << 10;

/// Maximum size of the reserve in bytes.
pub const RESERVE_BYTES_MAX: u64 = 8 << 20;

/// Maximum disk usage of an empty partition, in bytes.
pub const PARTITION_BYTES: u64 = 16 << 10;

/// The space in bytes that a batch takes beyond its size, rounded up: the headers of its entry, and its place in the index.
pub(crate) const ENTRY_OVERHEAD_BYTES: usize = 128;

/// The space in bytes that a tiered partition needs before its eviction frees any: for two checkpoints, a trim, a roll and a start file.
pub(super) const EVICTION_BYTES: u64 = 32 << 10;

/// At most this fraction (1/n) of the space that is free or in tiered logs is kept for evictions.
pub(super) const EVICTION_ROOM_PART_MAX: u64 = 4;

/// The space in bytes for the entries of a trim, apart from the state of producers. They may begin a new block of the segment.
pub(super) const TRIM_BYTES: u64 = 4 << 10;

/// The checkpoints that a partition writes before an eviction frees space: for the upload, the trim and the roll.
pub(super) const CHECKPOINTS_PER_DELETION: u64 = 3;

/// At most this fraction (1/n) of the space that is free or in logs is kept for these checkpoints.
pub(super) const CHECKPOINT_ROOM_PART_MAX: u64 = 2;

/// With fewer free inodes, an internal topic cannot be created: each of its 8 partitions needs a directory and four files.
pub const FREE_INODES_MIN: u64 = 40;

/// The inodes for a roll and for the copy of a segment.
pub const COPY_INODES: u64 = 4;

/// A warning is logged when less than this fraction (1/n) of the disk is free.
pub const SPACE_WARNING_PART: u64 = 10;

/// With less free space than that fraction and than this many bytes, segments return the blocks that they have allocated ahead.
pub(super) const NEARLY_FULL_BYTES: u64 = 4 << 30;
