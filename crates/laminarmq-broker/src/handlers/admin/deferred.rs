//! Administrative requests that run in the order of the responses.

use laminarmq_kafka::messages::{
    DeleteRecordsRequest, DescribeLogDirsRequest, OffsetForLeaderEpochRequest,
};

/// A request that needs data from partitions.
#[derive(Debug)]
pub(crate) enum Deferred {
    DeleteRecords(DeleteRecordsRequest),
    Epochs(OffsetForLeaderEpochRequest),
    LogDirs(DescribeLogDirsRequest),
}
