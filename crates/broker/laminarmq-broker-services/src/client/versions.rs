//! The version in which the broker sends each request of Kafka's protocol. The previous release must serve it too.

use laminarmq_kafka::Request;
use laminarmq_kafka::messages::describe_share_group_offsets::DescribeShareGroupOffsetsRequest;
use laminarmq_kafka::messages::{
    ApiVersionsRequest, DeleteRecordsRequest, DescribeGroupsRequest,
    DescribeUserScramCredentialsRequest, FetchRequest, ListOffsetsRequest, OffsetCommitRequest,
    OffsetFetchRequest, OffsetForLeaderEpochRequest, ProduceRequest,
};

/// A request that the broker sends to itself and to other nodes.
pub trait InternalRequest: Request + Sync {
    const VERSION: i16;
}

macro_rules! versions {
    ($($request:ty => $version:literal,)*) => {
        $(impl InternalRequest for $request {
            const VERSION: i16 = $version;
        })*
    };
}

versions! {
    // The first versions with topic ids, so that neither reaches a new topic of the same name.
    ProduceRequest => 13,
    FetchRequest => 13,
    // The last version with a single group.
    OffsetFetchRequest => 7,
    ApiVersionsRequest => 0,
    DeleteRecordsRequest => 2,
    DescribeGroupsRequest => 5,
    DescribeShareGroupOffsetsRequest => 0,
    DescribeUserScramCredentialsRequest => 0,
    ListOffsetsRequest => 7,
    OffsetCommitRequest => 8,
    OffsetForLeaderEpochRequest => 4,
}
