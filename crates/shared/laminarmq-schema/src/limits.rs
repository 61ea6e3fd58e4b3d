//! `docs/reference/limits.md` states the limits that clients notice.

/// Maximum size of the text of a schema, in bytes.
pub const SCHEMA_BYTES_MAX: usize = 512 << 10;
/// Maximum size of its metadata, and of its rule set, as JSON.
pub const ANNEX_BYTES_MAX: usize = 32 << 10;
/// Maximum number of schemas that one refers to, directly or not, and their total size in bytes.
pub const IMPORTS_MAX: usize = 200;
pub const IMPORT_BYTES_MAX: usize = 1 << 20;
/// Maximum depth of brackets in a schema, and in a decoded record.
pub const NESTING_MAX: usize = 100;
/// Maximum length of a subject, and of a qualified name in a schema, in bytes.
pub const NAME_BYTES_MAX: usize = 512;
/// Maximum number of types, fields, values and ranges in a Protobuf file. The parser compares some of them pairwise.
pub const DECLARATIONS_MAX: usize = 20_000;
pub const VERSIONS_MAX: usize = 10_000;

/// Maximum work of the compatibility check of one request. A step is a comparison of two types, or a byte that is parsed.
pub const STEPS_MAX: usize = 10_000_000;
/// Maximum length of a chain of types that a check follows. [`STACK_BYTES`] is enough for it.
pub const DEPTH_MAX: usize = 1000;
/// The stack of a thread that parses and compares. Only the part that is used takes memory.
pub const STACK_BYTES: usize = 64 << 20;
/// A rejection lists at most this many incompatibilities.
pub const FINDINGS_MAX: usize = 10;

/// Maximum size of a key or a value that is decoded, and of its JSON, in bytes.
pub const ENCODED_BYTES_MAX: usize = 1 << 20;
pub const DECODED_BYTES_MAX: usize = 4 << 20;
/// Maximum number of digits of a decimal. The time of its conversion grows with their square.
pub const DECIMAL_DIGITS_MAX: usize = 10_000;

/// Maximum size of an entry of the log, in bytes.
pub const ENTRY_BYTES_MAX: usize = 2 << 20;
/// The log is not trimmed before it has grown by this many bytes.
pub const CHECKPOINT_BYTES_MIN: usize = 4 << 20;
/// The ids that are skipped after a recovery of the cluster, because lost nodes may have assigned them.
pub const RECOVERED_IDS: u32 = 100_000;

/// A restore skips one more id for each step of this many milliseconds on the clock.
pub const SKIPPED_ID_MS: u64 = 10;
/// At this many, after 27 hours, the steps count from 0 again. It is no multiple of a day, so that daily restores differ.
pub const SKIPPED_IDS_MAX: u32 = 9_999_991;
/// The number of permanently deleted schemas that can be imported again with their ids.
pub const RETIRED_MAX: usize = 10_000;
