//! The table of APIs: their messages, the versions that can be encoded and decoded, the first flexible version, and
//! the APIs that a broker advertises.
//!
//! A version outside the table never reaches a schema.

use crate::messages::*;
use crate::primitives::reader::{DecodeError, DecodeReason, Extent, Reader};
use crate::primitives::writer::{EncodeError, Writer};
use crate::schema::{Message, Request, Versions, Wire};
use crate::{ApiKey, ErrorCode, RequestHeader};

/// Versions of one API that a broker supports. `min_advertised <= min_served <= max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ApiRange {
    /// The API.
    pub api: ApiKey,
    /// The first advertised version. Requests of versions below [`Self::min_served`] are rejected with
    /// `UNSUPPORTED_VERSION`. They are advertised for clients that misinterpret their absence.
    pub min_advertised: i16,
    /// The first supported version.
    pub min_served: i16,
    /// The last advertised and supported version.
    pub max: i16,
}

impl ApiRange {
    /// Whether requests of this version are supported.
    #[must_use]
    pub const fn serves(&self, version: i16) -> bool {
        self.min_served <= version && version <= self.max
    }
}

/// APIs that a broker supports, ordered by number.
#[must_use]
pub fn supported_apis() -> &'static [ApiRange] {
    SUPPORTED
}

/// Versions of this API that a broker supports, or `None` if it does not support the API.
#[must_use]
pub fn supported_range(api: ApiKey) -> Option<&'static ApiRange> {
    SUPPORTED.iter().find(|range| range.api == api)
}

/// Returns the response to an ApiVersions request of this version, and the version in which to encode it.
///
/// If the broker does not support the version, the response has version 0, which every client can read. It contains
/// `UNSUPPORTED_VERSION` and the supported versions of ApiVersions itself, so that the client can retry.
#[must_use]
pub fn api_versions_answer(api_version: i16) -> (ApiVersionsResponse, i16) {
    let known = supported_range(ApiKey::ApiVersions).is_some_and(|range| range.serves(api_version));
    let response = ApiVersionsResponse {
        error_code: if known {
            ErrorCode::NONE
        } else {
            ErrorCode::UNSUPPORTED_VERSION
        },
        api_keys: SUPPORTED
            .iter()
            .filter(|range| known || range.api == ApiKey::ApiVersions)
            .map(|range| api_versions::ApiVersion {
                api_key: range.api.number(),
                min_version: range.min_advertised,
                max_version: range.max,
            })
            .collect(),
        ..ApiVersionsResponse::default()
    };
    (response, if known { api_version } else { 0 })
}

/// Parses the table and generates the code that depends on it. Each line has one of these forms:
///
/// ```text
/// Api: Request => Response, first..=last, flexible from N;
/// Api: Request => Response, first..=last, flexible from N, listed from M;
/// Api: Request => Response, first..=last, flexible from N, listed from M, chosen up to K;
/// ```
///
/// A broker supports only APIs with `listed`. With `chosen`, [`Message::VERSIONS`] ends at that version.
macro_rules! apis {
    ($(
        $api:ident : $request:ident => $response:ident,
        $min:literal ..= $max:literal, flexible from $flexible:expr
        $(, listed from $listed:literal)?
            $(, chosen up to $chosen:literal)? ;
    )+) => {
        const SUPPORTED: &[ApiRange] = &{
            const ALL: &[Option<ApiRange>] = &[$( apis!(@range $api $min $max $($listed)?), )+];
            const LEN: usize = count(ALL);
            collect::<LEN>(ALL)
        };

        /// The first flexible version of an API, or `None` if this codec does not support the API.
        pub(crate) const fn flexible_from(api: ApiKey) -> Option<i16> {
            match api {
                $( ApiKey::$api => Some($flexible), )+
                _ => None,
            }
        }

        /// The versions of an API that this codec can encode and decode, whether a broker supports them or not.
        #[must_use]
        pub const fn codec_versions(api: ApiKey) -> Option<Versions> {
            match api {
                $( ApiKey::$api => Some(Versions { min: $min, max: $max }), )+
                _ => None,
            }
        }

        /// Generates a request of this API and version, or `None` if this codec does not support the API.
        #[cfg(feature = "test-util")]
        #[inline]
        #[must_use]
        pub fn any_request(
            api: ApiKey,
            version: i16,
            source: &mut crate::generate::Source<'_>,
        ) -> Option<AnyRequest> {
            codec_versions(api).filter(|versions| versions.contains(version))?;
            match api {
                $( ApiKey::$api => Some(AnyRequest::$api(crate::generate::message(source, version))), )+
                _ => None,
            }
        }

        /// Generates a response of this API and version, or `None` if this codec does not support the API.
        #[cfg(feature = "test-util")]
        #[inline]
        #[must_use]
        pub fn any_response(
            api: ApiKey,
            version: i16,
            source: &mut crate::generate::Source<'_>,
        ) -> Option<AnyResponse> {
            codec_versions(api).filter(|versions| versions.contains(version))?;
            match api {
                $( ApiKey::$api => Some(AnyResponse::$api(crate::generate::message(source, version))), )+
                _ => None,
            }
        }

        $(
            impl Message for $request {
                const API: ApiKey = ApiKey::$api;
                const VERSIONS: Versions = Versions { min: $min, max: apis!(@chosen $max $($chosen)?) };
                const ALL_VERSIONS: Versions = Versions { min: $min, max: $max };
                const FLEXIBLE_FROM: i16 = $flexible;
                const NAME: &'static str = stringify!($request);
            }

            impl Request for $request {
                type Response = $response;
            }

            impl Message for $response {
                const API: ApiKey = ApiKey::$api;
                const VERSIONS: Versions = Versions { min: $min, max: apis!(@chosen $max $($chosen)?) };
                const ALL_VERSIONS: Versions = Versions { min: $min, max: $max };
                const FLEXIBLE_FROM: i16 = $flexible;
                const NAME: &'static str = stringify!($response);
            }

            impl From<$request> for AnyRequest {
                fn from(request: $request) -> Self {
                    Self::$api(request)
                }
            }

            impl From<$response> for AnyResponse {
                fn from(response: $response) -> Self {
                    Self::$api(response)
                }
            }
        )+

        /// A request of any API that this codec supports.
        #[derive(Debug, Clone, PartialEq)]
        #[allow(missing_docs, reason = "one variant per API, with the name of the API")]
        pub enum AnyRequest {
            $( $api($request), )+
        }

        impl AnyRequest {
            /// The API of the request.
            #[must_use]
            pub const fn api_key(&self) -> ApiKey {
                match self {
                    $( Self::$api(_) => ApiKey::$api, )+
                }
            }

            /// Decodes the body after this header. The caller checks whether the broker supports the API and version.
            ///
            /// Bytes after the last field stay in the reader. Kafka ignores them, and clients rely on that: librdkafka
            /// sends some after AlterUserScramCredentials, and after Metadata for all topics.
            pub fn decode(header: &RequestHeader, r: &mut Reader) -> Result<Self, DecodeError> {
                let version = header.api_version;
                let request = match header.api_key {
                    $( ApiKey::$api => Self::$api($request::decode(r, version)?), )+
                    other => {
                        return Err(r
                            .error(DecodeReason::UnknownApi(other.number()))
                            .or_at("RequestHeader", "api_key"));
                    }
                };
                Ok(request)
            }

            /// Validates the body after this header as [`Self::decode`] does, and returns its extent. It allocates nothing for
            /// arrays and strings, so a broker can reserve their memory first.
            pub fn measure(header: &RequestHeader, r: &Reader) -> Result<Extent, DecodeError> {
                r.measure(|r| Self::decode(header, r))
            }

            /// Encodes the body in this version.
            pub fn encode(&self, w: &mut Writer, version: i16) -> Result<(), EncodeError> {
                match self {
                    $( Self::$api(request) => request.encode(w, version), )+
                }
            }
        }

        /// A response of any API that this codec supports.
        #[derive(Debug, Clone, PartialEq)]
        #[allow(missing_docs, reason = "one variant per API, with the name of the API")]
        pub enum AnyResponse {
            $( $api($response), )+
        }

        impl AnyResponse {
            /// The API of the response.
            #[must_use]
            pub const fn api_key(&self) -> ApiKey {
                match self {
                    $( Self::$api(_) => ApiKey::$api, )+
                }
            }

            /// Decodes the body of a response to this API and version, to the end of the frame. Bytes after the
            /// last field are an error.
            pub fn decode(
                api: ApiKey,
                version: i16,
                r: &mut Reader,
            ) -> Result<Self, DecodeError> {
                let response = match api {
                    $( ApiKey::$api => Self::$api($response::decode(r, version)?), )+
                    other => {
                        return Err(r
                            .error(DecodeReason::UnknownApi(other.number()))
                            .or_at("ResponseHeader", "api_key"));
                    }
                };
                r.finish().map_err(|e| e.or_at(api.name(), "end"))?;
                Ok(response)
            }

            /// Encodes the body in this version.
            pub fn encode(&self, w: &mut Writer, version: i16) -> Result<(), EncodeError> {
                match self {
                    $( Self::$api(response) => response.encode(w, version), )+
                }
            }

            /// Sets the field `throttle_time_ms`, if the response has one. Versions without the field omit it.
            pub fn set_throttle_time_ms(&mut self, milliseconds: i32) {
                match self {
                    $( Self::$api(response) => response.set_throttle_time_ms(milliseconds), )+
                }
            }
        }
    };
    (@chosen $max:literal) => {
        $max
    };
    (@chosen $max:literal $chosen:literal) => {
        $chosen
    };
    (@range $api:ident $min:literal $max:literal) => { None };
    (@range $api:ident $min:literal $max:literal $listed:literal) => {
        Some(ApiRange {
            api: ApiKey::$api,
            min_advertised: $listed,
            min_served: $min,
            max: $max,
        })
    };
}

/// For an API without a flexible version.
const NEVER: i16 = i16::MAX;

const fn count(ranges: &[Option<ApiRange>]) -> usize {
    let mut i = 0;
    let mut n = 0;
    while i < ranges.len() {
        n += ranges[i].is_some() as usize;
        i += 1;
    }
    n
}

const fn collect<const N: usize>(ranges: &[Option<ApiRange>]) -> [ApiRange; N] {
    let mut out = [ApiRange {
        api: ApiKey::ApiVersions,
        min_advertised: 0,
        min_served: 0,
        max: 0,
    }; N];
    let mut i = 0;
    let mut n = 0;
    while i < ranges.len() {
        if let Some(range) = ranges[i] {
            assert!(range.min_advertised <= range.min_served && range.min_served <= range.max);
            assert!(n == 0 || out[n - 1].api.number() < range.api.number());
            out[n] = range;
            n += 1;
        }
        i += 1;
    }
    out
}

apis! {
    // Advertised from version 0: otherwise older versions of librdkafka assume that the broker does not support
    // compression, and silently send uncompressed batches.
    Produce: ProduceRequest => ProduceResponse, 3..=13, flexible from 9, listed from 0, chosen up to 12;
    Fetch: FetchRequest => FetchResponse, 4..=18, flexible from 12, listed from 4, chosen up to 12;
    ListOffsets: ListOffsetsRequest => ListOffsetsResponse, 1..=11, flexible from 6, listed from 1;
    Metadata: MetadataRequest => MetadataResponse, 0..=13, flexible from 9, listed from 0;
    OffsetCommit: OffsetCommitRequest => OffsetCommitResponse, 2..=10, flexible from 8, listed from 2, chosen up to 9;
    OffsetFetch: OffsetFetchRequest => OffsetFetchResponse, 1..=10, flexible from 6, listed from 1, chosen up to 9;
    FindCoordinator: FindCoordinatorRequest => FindCoordinatorResponse, 0..=6, flexible from 3, listed from 0;
    JoinGroup: JoinGroupRequest => JoinGroupResponse, 0..=9, flexible from 6, listed from 0;
    Heartbeat: HeartbeatRequest => HeartbeatResponse, 0..=4, flexible from 4, listed from 0;
    LeaveGroup: LeaveGroupRequest => LeaveGroupResponse, 0..=5, flexible from 4, listed from 0;
    SyncGroup: SyncGroupRequest => SyncGroupResponse, 0..=5, flexible from 4, listed from 0;
    DescribeGroups: DescribeGroupsRequest => DescribeGroupsResponse, 0..=6, flexible from 5, listed from 0;
    ListGroups: ListGroupsRequest => ListGroupsResponse, 0..=5, flexible from 3, listed from 0;
    SaslHandshake: SaslHandshakeRequest => SaslHandshakeResponse, 0..=1, flexible from NEVER, listed from 0;
    ApiVersions: ApiVersionsRequest => ApiVersionsResponse, 0..=4, flexible from 3, listed from 0;
    CreateTopics: CreateTopicsRequest => CreateTopicsResponse, 2..=7, flexible from 5, listed from 2;
    DeleteTopics: DeleteTopicsRequest => DeleteTopicsResponse, 1..=6, flexible from 4, listed from 1;
    DeleteRecords: DeleteRecordsRequest => DeleteRecordsResponse, 0..=2, flexible from 2, listed from 0;
    InitProducerId: InitProducerIdRequest => InitProducerIdResponse, 0..=5, flexible from 2, listed from 0;
    OffsetForLeaderEpoch: OffsetForLeaderEpochRequest => OffsetForLeaderEpochResponse, 2..=4, flexible from 4, listed from 2;
    AddPartitionsToTxn: AddPartitionsToTxnRequest => AddPartitionsToTxnResponse, 0..=3, flexible from 3, listed from 0;
    AddOffsetsToTxn: AddOffsetsToTxnRequest => AddOffsetsToTxnResponse, 0..=4, flexible from 3, listed from 0;
    EndTxn: EndTxnRequest => EndTxnResponse, 0..=5, flexible from 3, listed from 0;
    WriteTxnMarkers: WriteTxnMarkersRequest => WriteTxnMarkersResponse, 1..=2, flexible from 1, listed from 1;
    TxnOffsetCommit: TxnOffsetCommitRequest => TxnOffsetCommitResponse, 0..=5, flexible from 3, listed from 0;
    DescribeAcls: DescribeAclsRequest => DescribeAclsResponse, 1..=3, flexible from 2, listed from 1;
    CreateAcls: CreateAclsRequest => CreateAclsResponse, 1..=3, flexible from 2, listed from 1;
    DeleteAcls: DeleteAclsRequest => DeleteAclsResponse, 1..=3, flexible from 2, listed from 1;
    DescribeConfigs: DescribeConfigsRequest => DescribeConfigsResponse, 1..=4, flexible from 4, listed from 1;
    AlterConfigs: AlterConfigsRequest => AlterConfigsResponse, 0..=2, flexible from 2, listed from 0;
    AlterReplicaLogDirs: AlterReplicaLogDirsRequest => AlterReplicaLogDirsResponse, 1..=2, flexible from 2, listed from 1;
    DescribeLogDirs: DescribeLogDirsRequest => DescribeLogDirsResponse, 1..=5, flexible from 2, listed from 1;
    SaslAuthenticate: SaslAuthenticateRequest => SaslAuthenticateResponse, 0..=2, flexible from 2, listed from 0;
    CreatePartitions: CreatePartitionsRequest => CreatePartitionsResponse, 0..=3, flexible from 2, listed from 0;
    CreateDelegationToken: CreateDelegationTokenRequest => CreateDelegationTokenResponse, 1..=3, flexible from 2, listed from 1;
    RenewDelegationToken: RenewDelegationTokenRequest => RenewDelegationTokenResponse, 1..=2, flexible from 2, listed from 1;
    ExpireDelegationToken: ExpireDelegationTokenRequest => ExpireDelegationTokenResponse, 1..=2, flexible from 2, listed from 1;
    DescribeDelegationToken: DescribeDelegationTokenRequest => DescribeDelegationTokenResponse, 1..=3, flexible from 2, listed from 1;
    DeleteGroups: DeleteGroupsRequest => DeleteGroupsResponse, 0..=2, flexible from 2, listed from 0;
    ElectLeaders: ElectLeadersRequest => ElectLeadersResponse, 0..=2, flexible from 2, listed from 0;
    IncrementalAlterConfigs: IncrementalAlterConfigsRequest => IncrementalAlterConfigsResponse, 0..=1, flexible from 1, listed from 0;
    AlterPartitionReassignments: AlterPartitionReassignmentsRequest => AlterPartitionReassignmentsResponse, 0..=1, flexible from 0, listed from 0;
    ListPartitionReassignments: ListPartitionReassignmentsRequest => ListPartitionReassignmentsResponse, 0..=0, flexible from 0, listed from 0;
    OffsetDelete: OffsetDeleteRequest => OffsetDeleteResponse, 0..=0, flexible from NEVER, listed from 0;
    DescribeClientQuotas: DescribeClientQuotasRequest => DescribeClientQuotasResponse, 0..=1, flexible from 1, listed from 0;
    AlterClientQuotas: AlterClientQuotasRequest => AlterClientQuotasResponse, 0..=1, flexible from 1, listed from 0;
    DescribeUserScramCredentials: DescribeUserScramCredentialsRequest => DescribeUserScramCredentialsResponse, 0..=0, flexible from 0, listed from 0;
    AlterUserScramCredentials: AlterUserScramCredentialsRequest => AlterUserScramCredentialsResponse, 0..=0, flexible from 0, listed from 0;
    DescribeQuorum: DescribeQuorumRequest => DescribeQuorumResponse, 0..=2, flexible from 0, listed from 0;
    UpdateFeatures: UpdateFeaturesRequest => UpdateFeaturesResponse, 0..=2, flexible from 0, listed from 0, chosen up to 1;
    DescribeCluster: DescribeClusterRequest => DescribeClusterResponse, 0..=2, flexible from 0, listed from 0;
    DescribeProducers: DescribeProducersRequest => DescribeProducersResponse, 0..=0, flexible from 0, listed from 0;
    DescribeTransactions: DescribeTransactionsRequest => DescribeTransactionsResponse, 0..=0, flexible from 0, listed from 0;
    ListTransactions: ListTransactionsRequest => ListTransactionsResponse, 0..=2, flexible from 0, listed from 0;
    ConsumerGroupHeartbeat: ConsumerGroupHeartbeatRequest => ConsumerGroupHeartbeatResponse, 0..=1, flexible from 0, listed from 0;
    ConsumerGroupDescribe: ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse, 0..=1, flexible from 0, listed from 0;
    ListConfigResources: ListConfigResourcesRequest => ListConfigResourcesResponse, 0..=1, flexible from 0, listed from 0;
    DescribeTopicPartitions: DescribeTopicPartitionsRequest => DescribeTopicPartitionsResponse, 0..=0, flexible from 0, listed from 0;
    ShareGroupHeartbeat: ShareGroupHeartbeatRequest => ShareGroupHeartbeatResponse, 1..=1, flexible from 0, listed from 1;
    ShareGroupDescribe: ShareGroupDescribeRequest => ShareGroupDescribeResponse, 1..=1, flexible from 0, listed from 1;
    ShareFetch: ShareFetchRequest => ShareFetchResponse, 1..=2, flexible from 0, listed from 1;
    ShareAcknowledge: ShareAcknowledgeRequest => ShareAcknowledgeResponse, 1..=2, flexible from 0, listed from 1;
    DescribeShareGroupOffsets: DescribeShareGroupOffsetsRequest => DescribeShareGroupOffsetsResponse, 0..=1, flexible from 0, listed from 0;
    AlterShareGroupOffsets: AlterShareGroupOffsetsRequest => AlterShareGroupOffsetsResponse, 0..=0, flexible from 0, listed from 0;
    DeleteShareGroupOffsets: DeleteShareGroupOffsetsRequest => DeleteShareGroupOffsetsResponse, 0..=0, flexible from 0, listed from 0;
}
