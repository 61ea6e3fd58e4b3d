//! DescribeLogDirs: the disk usage of partitions.

use crate::ErrorCode;
use crate::schema::schema;

schema! {
    /// Requests log directories and partition sizes.
    DescribeLogDirsRequest {
        /// The topics; null for all.
        topics: Option<Vec<DescribableLogDirTopic>> = Some(Vec::new()), in 0.., nullable 0..;
    }

    /// Partitions of one topic.
    DescribableLogDirTopic {
        /// Its name.
        topic: String, in 0..;
        /// Their partition numbers.
        partitions: Vec<i32>, in 0..;
    }

    /// Log directories and partition sizes.
    DescribeLogDirsResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, ignorable 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, ignorable 3..;
        /// The directories.
        results: Vec<DescribeLogDirsResult>, in 0..;
    }

    /// A log directory.
    DescribeLogDirsResult {
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// Its absolute path.
        log_dir: String, in 0..;
        /// The topics in it.
        topics: Vec<DescribeLogDirsTopic>, in 0..;
        /// Size of its file system in bytes, or -1.
        total_bytes: i64 = -1, ignorable 4..;
        /// Free bytes of its file system, or -1.
        usable_bytes: i64 = -1, ignorable 4..;
        /// Whether it gets no new partitions.
        is_cordoned: bool, ignorable 5..;
    }

    /// A topic in a log directory.
    DescribeLogDirsTopic {
        /// Its name.
        name: String, in 0..;
        /// The partitions.
        partitions: Vec<DescribeLogDirsPartition>, in 0..;
    }

    /// A partition in a log directory.
    DescribeLogDirsPartition {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// Size of its segments in bytes.
        partition_size: i64, in 0..;
        /// Lag of its log end offset behind the high watermark.
        offset_lag: i64, in 0..;
        /// Whether this is the new copy of a partition that is being moved to another directory.
        is_future_key: bool, in 0..;
    }
}
