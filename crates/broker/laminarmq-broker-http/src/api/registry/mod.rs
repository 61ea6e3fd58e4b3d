//! The API of Confluent's Schema Registry, at the root of the port. Its paths, errors and media type are not those of `/v1`.

mod failure;
mod query;
mod schemas;
mod settings;
mod subjects;
mod update;
mod view;

pub(crate) use failure::Failure;

use self::failure::MEDIA_TYPE;
use self::query::Query;
use self::view::{Reply, reply};
use super::call::Call;
use super::problem::Problem;
use axum::body::Body;
use axum::extract::Request;
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use laminarmq_metadata::QuotaKey;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use std::pin::pin;

/// Also those of features that it lacks, for which clients expect its error 404.
const ROOTS: [&str; 9] = [
    "subjects",
    "schemas",
    "compatibility",
    "config",
    "mode",
    "contexts",
    "associations",
    "exporters",
    "dek-registry",
];

/// Whether a request is meant for the registry.
pub(crate) fn claims(request: &Request) -> bool {
    let wants_it = || {
        request
            .headers()
            .get(header::ACCEPT)
            .and_then(|value| value.to_str().ok())
            .is_some_and(|accepted| accepted.contains("schemaregistry"))
    };
    match request
        .uri()
        .path()
        .split('/')
        .find(|segment| !segment.is_empty())
    {
        Some("livez" | "readyz" | "metrics") => false,
        root => root.is_some_and(|root| ROOTS.contains(&root)) || wants_it(),
    }
}

pub(super) async fn serve(call: Call, request: Request) -> Response {
    let serving = async {
        let quota = call.quota(QuotaKey::Request);
        quota.admit(0).await.map_err(Problem::from)?;
        let body = quota.timed(pin!(route(&call, request))).await?;
        Ok::<_, Failure>(([(header::CONTENT_TYPE, MEDIA_TYPE)], call.hold(body)))
    };
    serving.await.into_response()
}

async fn route(call: &Call, request: Request) -> Reply {
    let (head, body) = request.into_parts();
    let segments = head
        .uri
        .path()
        .split('/')
        .filter(|segment| !segment.is_empty())
        .map(|segment| percent_decode_str(segment).decode_utf8());
    let segments = segments
        .collect::<Result<Vec<_>, _>>()
        .map_err(|_| Failure::new(StatusCode::BAD_REQUEST, 400, "the path is not UTF-8"))?;
    let query = &Query::of(head.uri.query());
    let path = Vec::from_iter(segments.iter().map(AsRef::as_ref));
    match head.method {
        Method::GET | Method::HEAD => get(call, &path, query).await,
        // Boxed, so that the future of a look-up stays small.
        method => Box::pin(other(call, method.as_str(), &path, query, body)).await,
    }
}

async fn get(call: &Call, path: &[&str], query: &Query) -> Reply {
    match path {
        [] => reply(&json!({})),
        ["contexts"] => reply(&["."]),
        ["v1", "metadata", "id"] => reply(&identity(call)),
        ["v1", "metadata", "version"] => {
            let build = &call.node().config.build;
            reply(&json!({ "version": build.version, "commitId": build.commit }))
        }
        ["subjects", subject, "metadata"] => subjects::with_metadata(call, subject, query).await,
        ["schemas"] => schemas::list(call, query).await,
        ["schemas", "types"] => reply(&["JSON", "PROTOBUF", "AVRO"]),
        ["schemas", kind @ ("ids" | "guids"), id, rest @ ..] => {
            schemas::get(call, (kind, id), rest, query).await
        }
        ["subjects"] => subjects::list(call, query).await,
        ["subjects", subject, "versions"] => subjects::versions(call, subject, query).await,
        ["subjects", subject, "versions", version, rest @ ..] => {
            subjects::get(call, subject, version, rest, query).await
        }
        _ => Box::pin(other(call, "GET", path, query, Body::empty())).await,
    }
}

async fn other(call: &Call, method: &str, path: &[&str], query: &Query, body: Body) -> Reply {
    match (method, path) {
        ("POST", ["subjects", subject]) => subjects::look_up(call, subject, query, body).await,
        ("POST", ["subjects", subject, "versions"]) => {
            subjects::register(call, subject, query, body).await
        }
        (
            "POST",
            [
                "compatibility",
                "subjects",
                subject,
                "versions",
                version @ ..,
            ],
        ) if version.len() < 2 => {
            subjects::check(call, subject, version.first().copied(), query, body).await
        }
        ("PUT", ["schemas", "reserved-ids"]) => schemas::reserve(call, body).await,
        ("DELETE", ["subjects", subject]) => subjects::delete(call, subject, None, query).await,
        ("DELETE", ["subjects", subject, "versions", version]) => {
            subjects::delete(call, subject, Some(version), query).await
        }
        ("GET" | "PUT" | "DELETE", [kind @ ("config" | "mode"), subject @ ..])
            if subject.len() < 2 =>
        {
            settings::handle(call, method, kind, subject.first().copied(), query, body).await
        }
        _ => Err(Failure::unknown_path()),
    }
}

fn identity(call: &Call) -> Value {
    let clusters = json!({
        "kafka-cluster": call.node().cluster_id,
        "schema-registry-cluster": "schema-registry",
    });
    json!({ "id": "", "scope": { "path": [], "clusters": clusters } })
}
