//! Limits of the library. Const assertions check the relations between them.

use std::time::Duration;

use crate::format::{CHUNK_HEADER_LENGTH, INDEX_ENTRY_LENGTH};

/// Maximum of [`LogOptions::record_bytes_max`](crate::LogOptions::record_bytes_max), in bytes.
///
/// A record that is appended as a whole is one chunk, and the length of a chunk has 32 bits.
pub const RECORD_BYTES_CEILING: u64 = u32::MAX as u64;

/// Default of [`LogOptions::record_bytes_max`](crate::LogOptions::record_bytes_max): 64 MiB.
pub const RECORD_BYTES_DEFAULT: u64 = 64 << 20;

/// Default of [`LogOptions::segment_bytes`](crate::LogOptions::segment_bytes): 1 GiB.
pub const SEGMENT_BYTES_DEFAULT: u64 = 1 << 30;

/// Minimum of [`LogOptions::segment_bytes`](crate::LogOptions::segment_bytes), in bytes.
pub const SEGMENT_BYTES_MIN: u64 = 128;

/// Size in bytes of the index entries that are collected in memory before they are written to the index file in one
/// call.
pub(crate) const INDEX_BLOCK_BYTES: usize = 64 << 10;

/// Buffer size for scanning a store, in bytes.
pub(crate) const SCAN_WINDOW_BYTES: usize = 256 << 10;

/// Maximum length in bytes of a value's buffer that is copied next to its chunk header, so that a batch of small
/// records is one contiguous write. Longer buffers are written from their own memory. Up to about this length,
/// copying costs less than an additional buffer of a vectored write.
pub(crate) const COPY_BYTES_MAX: usize = 4 << 10;

/// Maximum size of one write to a file in bytes; writes end at multiples of it.
pub(crate) const WRITE_BYTES_MAX: usize = 1 << 20;

/// Maximum number of buffers of one vectored write; Linux accepts at most 1024 (`IOV_MAX`).
pub(crate) const PIECES_MAX: usize = 1024;

/// Maximum number of files that a log keeps open, in addition to those with unsynced writes; see
/// [`OpenFiles`](crate::OpenFiles).
pub const OPEN_FILES_DEFAULT: usize = 64;

/// Maximum number of open files to examine when one has to be closed.
pub(crate) const FILES_SEARCHED_MAX: usize = 1024;

/// Number of files to close at once when the process or the system has run out of file descriptors.
pub(crate) const FILES_SHED: usize = 16;

/// Planned reads hold this part of the files with [`OpenFiles::within`](crate::OpenFiles::within), at most.
pub(crate) const HELD_FILES_PART: usize = 4;

/// How long a thread waits for a descriptor before it tries again, ...
pub(crate) const DESCRIPTOR_WAIT: Duration = Duration::from_millis(10);

/// ... and how often: 10 s in all.
pub(crate) const DESCRIPTOR_WAITS_MAX: u32 = 1000;

/// Number of calls of [`OpenFiles::tend`](crate::OpenFiles::tend) after which an idle, synced file is closed.
pub(crate) const CLOSED_AFTER_ROUNDS: u32 = 10;

/// Number of such calls after which an idle, full segment is synced, if it has not been synced before.
pub(crate) const SEALED_SYNC_ROUNDS: u32 = 2;

/// Number of such calls after which any other idle file with unsynced writes is synced and closed. By then the
/// operating system has written its pages.
pub(crate) const UNSYNCED_CLOSED_AFTER_ROUNDS: u32 = 60;

/// Maximum size in bytes of a buffer that a thread keeps for its next append.
pub(crate) const SCRATCH_KEEP_BYTES: usize = 2 << 20;

/// Number of entries that a search in an index file reads at once.
pub(crate) const SEARCH_BLOCK_ENTRIES: u64 = 128;

const _: () = assert!(RECORD_BYTES_DEFAULT <= RECORD_BYTES_CEILING);
const _: () = assert!(SEGMENT_BYTES_MIN > crate::format::FILE_HEADER_LENGTH as u64);
// A window is larger than a chunk header, wherever the header starts.
const _: () = assert!(SCAN_WINDOW_BYTES > 2 * CHUNK_HEADER_LENGTH);
const _: () = assert!(INDEX_BLOCK_BYTES >= INDEX_ENTRY_LENGTH);

/// Minimum size in bytes of a read after which the next bytes are loaded. The kernel does that for shorter ones.
pub(crate) const READ_AHEAD_FROM_BYTES: u64 = 128 << 10;

/// Number of further reads of that size that are loaded.
pub(crate) const READ_AHEAD_READS: u64 = 4;

/// Maximum size in bytes of these reads together.
pub(crate) const READ_AHEAD_BYTES_MAX: u64 = 16 << 20;

/// Size in bytes of the buffer of each new file while a segment is rewritten.
pub(crate) const REWRITE_BUFFER_BYTES: usize = 256 << 10;

/// Number of bytes of a new store after which it is synced. The sync of a whole segment at once would delay those of
/// current appends.
pub(crate) const REWRITE_SYNC_BYTES: u64 = 1 << 20;

/// Maximum length of a chunk of a streamed record in bytes. Its writer and its readers keep one chunk in memory.
/// The format allows at most 1 MiB.
pub const STREAM_CHUNK_BYTES: usize = 256 << 10;

/// Maximum size in bytes of the buffer that a streamed record keeps for the next one.
pub(crate) const STREAM_BUFFER_KEEP_BYTES: usize = 64 << 10;

/// Number of bytes that a stream of records reads at once, unless a record is longer.
pub(crate) const STREAM_WINDOW_BYTES: usize = 256 << 10;

/// Number of index entries that a stream looks up at once, if it reads records one by one.
pub(crate) const STREAM_PLACES: usize = 64;

/// Maximum number of bytes that a stream reads ahead from a storage in memory, unless one record is longer.
pub(crate) const STREAM_AHEAD_BYTES: u64 = 32 << 10;

/// Minimum and maximum size in bytes of the blocks of a storage in memory, unless one append is longer. Each block
/// is as large as the existing content, within these limits. Memory that is never touched is not allocated by the
/// operating system.
pub(crate) const MEMORY_BLOCK_BYTES_MIN: usize = 4 << 10;
pub(crate) const MEMORY_BLOCK_BYTES_MAX: usize = 1 << 20;

/// A sync with fewer appended bytes than this is a small one.
pub(crate) const WRITE_AHEAD_BELOW_BYTES: u64 = 256 << 10;

/// Number of consecutive small syncs after which blocks are preallocated.
pub(crate) const WRITE_AHEAD_AFTER_SYNCS: u32 = 4;

/// Number of syncs for which blocks are preallocated, if the same amount is appended before each. The first of them
/// extends the file and is slow.
pub(crate) const WRITE_AHEAD_SYNCS: u64 = 32;

/// Minimum and maximum number of bytes to preallocate: an eighth of the store's length or the amount for the above
/// number of syncs, within these limits.
pub(crate) const WRITE_AHEAD_STEP_MIN: u64 = 64 << 10;
pub(crate) const WRITE_AHEAD_STEP_MAX: u64 = 1 << 20;

/// Unit of preallocation in bytes. Each unit of a file begins at a multiple of it, so that the operating system can
/// keep it in one piece of memory. A sync may write this much for a single append.
pub(crate) const WRITE_AHEAD_PIECE: usize = 64 << 10;

/// Smallest unit of the memory of a write buffer, in bytes. Allocators reuse blocks of this size without a system call.
pub(crate) const BUFFER_BLOCK_BYTES_MIN: usize = 4 << 10;

/// The unit for a busy store. Fewer blocks take less time to allocate, to copy and to free.
pub(crate) const BUFFER_BLOCK_BYTES_MAX: usize = 32 << 10;

/// Between the two, a block has about this fraction (1/n) of the store's previous piece. That bounds the unused end of the last block.
pub(crate) const BUFFER_BLOCK_PART: usize = 8;

/// Maximum size in bytes of an append that goes to a write buffer while direct writes are off. A longer one is worth a write of its own.
pub(crate) const BUFFERED_APPEND_BYTES_MAX: u64 = 256 << 10;

/// Maximum size in bytes of the buffered appends of a store that wait for one write. At this size its owner writes them.
pub(crate) const BUFFER_PIECE_BYTES_MAX: usize = 2 << 20;

/// The same for a direct write, during which several large batches can arrive.
pub(crate) const BUFFER_ALIGNED_PIECE_BYTES_MAX: usize = 16 << 20;
const _: () = assert!(BUFFER_ALIGNED_PIECE_BYTES_MAX / BUFFER_BLOCK_BYTES_MAX <= PIECES_MAX);

/// Shorter pieces go through the page cache, because each direct write is a request to the disk.
pub(crate) const BUFFER_ALIGNED_PIECE_BYTES_MIN: usize = 64 << 10;

/// The pool for direct writes grows by this many bytes: a huge page.
pub(crate) const BUFFER_SLAB_BYTES: usize = 2 << 20;

/// With less memory for all buffers, there is no pool.
pub(crate) const BUFFER_POOL_BYTES_MIN: usize = 8 * BUFFER_SLAB_BYTES;

/// An append that must not wait needs this fraction (1/n) of that memory to be free, since other stores append meanwhile.
pub(crate) const BUFFER_MARGIN_PART: usize = 16;

/// The pool leaves this fraction (1/n) of that memory to the other pieces.
pub(crate) const BUFFER_UNPOOLED_PART: usize = 8;

/// Maximum number of logs whose last store one check looks up by its name.
pub(crate) const STORES_CHECKED_MAX: usize = 1000;

/// The check compares this many bytes at each end of a store that has changed.
pub(crate) const STORE_SAMPLE_BYTES: usize = 1024;

/// Before it buffers appends, a store allocates blocks for this many of them, and at least this many bytes.
pub(crate) const ALLOCATION_APPENDS: u64 = 16;
pub(crate) const ALLOCATION_STEP_MIN: u64 = 16 << 10;

/// Each step becomes an extent of its own if several stores are written in turn, and freeing an extent holds up the syncs of a disk.
pub(crate) const ALLOCATION_STEP_MAX: u64 = 4 << 20;

/// Number of short appends with a system call after which the following ones write to preallocated, memory-mapped
/// space; and the maximum length of a short append in bytes, including the header.
#[cfg(target_os = "linux")]
pub(crate) const MAPPED_AFTER_APPENDS: u32 = 16;
pub(crate) const MAPPED_APPEND_BYTES_MAX: usize = 16 << 10;

/// Size of a memory-mapped range of a file in bytes. Only the part that has been written is accessed.
pub(crate) const MAPPED_STRETCH_BYTES: u64 = 4 << 20;

// Most of the space that is preallocated at once can be used without another system call.
const _: () = assert!(WRITE_AHEAD_STEP_MIN >= 4 * MAPPED_APPEND_BYTES_MAX as u64);
const _: () = assert!(WRITE_AHEAD_STEP_MIN.is_multiple_of(WRITE_AHEAD_PIECE as u64));
const _: () = assert!(MAPPED_STRETCH_BYTES >= 2 * WRITE_AHEAD_STEP_MAX);

const _: () = assert!(STREAM_CHUNK_BYTES <= 1 << 20);
// Large enough to serve more than the next sync.
const _: () = assert!(WRITE_AHEAD_STEP_MAX >= 4 * WRITE_AHEAD_BELOW_BYTES);

/// Maximum number of retries of a concurrent reader, if truncations change the log during its lookup.
pub(crate) const READ_RETRIES_MAX: u32 = 64;

/// How often, and at what interval, an open tries to lock a directory whose lock a reader of the files is testing.
pub(crate) const LOCK_ATTEMPTS_MAX: u32 = 1000;
pub(crate) const LOCK_RETRY_WAIT: Duration = Duration::from_millis(1);

/// Maximum number of index entries that recovery keeps in memory for a segment. With more records, it reads their headers twice.
pub(crate) const RECOVERY_ENTRIES_MAX: usize = 1 << 17;

/// Minimum size in bytes of deleted records for which a segment is rolled or copied.
pub(crate) const RECLAIMED_BYTES_MIN: u64 = 1 << 20;

/// Retention deletes whole segments, so a segment covers about one in this number of parts of the retained time or size.
pub(crate) const RETENTION_PARTS: u64 = 8;

/// Minimum size in bytes of a write segment whose blocks suffice for the files of a reset.
pub(crate) const RESET_BYTES_MIN: u64 = 64 << 10;
