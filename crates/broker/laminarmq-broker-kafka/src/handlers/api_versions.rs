//! ApiVersions: returns the supported versions of each API, and the feature levels. A request with an unsupported version gets a
//! version 0 response, which every client can read.

use super::Peer;
use super::response::{Answer, Respond, Response};
use bytes::Bytes;
use laminarmq_broker_services::RequestContext;
use laminarmq_kafka::api::api_versions_answer;
use laminarmq_kafka::frame::encode_response_as;
use laminarmq_kafka::messages::ApiVersionsRequest;
use laminarmq_kafka::messages::api_versions::{FinalizedFeatureKey, SupportedFeatureKey};
use laminarmq_kafka::{EncodeError, RequestHeader};
use laminarmq_types::features::{self, FeatureLevel};

/// Kafka's features with their levels: the transaction protocol of KIP-890, the consumer protocol of KIP-848, and the share groups of
/// KIP-932.
const KAFKA_FEATURES: [(&str, i16); 3] = [
    ("transaction.version", 2),
    ("group.version", 1),
    ("share.version", 2),
];

/// The response has a version of its own, so it is encoded here.
pub(super) struct Versions(FeatureLevel);

pub(super) fn handle(
    context: RequestContext<'_>,
    peer: &Peer,
    request: &ApiVersionsRequest,
) -> Versions {
    let name = &request.client_software_name;
    let version = &request.client_software_version;
    peer.activity.client.record_software(name, version);
    Versions(context.node.image().level())
}

impl Respond for Versions {
    fn respond(self, _: RequestContext<'_>, header: &RequestHeader) -> Response {
        Response::Ready(answer(header, self.0).map(Answer::from))
    }
}

pub(crate) fn answer(
    header: &RequestHeader,
    finalized: FeatureLevel,
) -> Result<Vec<Bytes>, EncodeError> {
    let (mut response, version) = api_versions_answer(header.api_version);
    let number = |level: FeatureLevel| i16::try_from(level.0).unwrap_or(i16::MAX);
    response.supported_features = vec![SupportedFeatureKey {
        name: features::NAME.to_owned(),
        min_version: number(FeatureLevel::FIRST),
        max_version: number(FeatureLevel::SUPPORTED),
    }];
    response.finalized_features = vec![FinalizedFeatureKey {
        name: features::NAME.to_owned(),
        min_version_level: number(FeatureLevel::FIRST),
        max_version_level: number(finalized),
    }];
    for (name, level) in KAFKA_FEATURES {
        response.supported_features.push(SupportedFeatureKey {
            name: name.to_owned(),
            min_version: 1,
            max_version: level,
        });
        response.finalized_features.push(FinalizedFeatureKey {
            name: name.to_owned(),
            min_version_level: level,
            max_version_level: level,
        });
    }
    // Levels are never lowered, so the level is also its epoch.
    response.finalized_features_epoch = finalized.0.into();
    encode_response_as(header.correlation_id, version, &response)
}
