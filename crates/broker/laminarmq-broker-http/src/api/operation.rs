//! An operation is a function of its parameters and its input. Their types parse the request, and describe it in the OpenAPI document.

use super::body;
use super::budget;
use super::call::Call;
use super::invalid_input;
use super::problem::Problem;
use axum::extract::Request;
use axum::http::{Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;
use laminarmq_broker_node::limits::api::JSON_BYTES_MAX;
use laminarmq_metadata::QuotaKey;
use percent_encoding::percent_decode_str;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::sync::Arc;

pub(super) const JSON: &str = "application/json";

/// What limits the number of requests that run at a time.
pub(super) enum Concurrency {
    /// They take their memory from the budgets.
    Budgeted,
    /// They take turns with all others of this kind.
    Administration,
    /// They take turns only with each other.
    Health,
}

/// What an operation takes from a request apart from the parameters of its URL.
pub(super) trait Input: Sized + Send + 'static {
    const CONCURRENCY: Concurrency = Concurrency::Administration;

    /// Adds to OpenAPI's description of the operation.
    fn describe(_: &mut Value, _: &mut SchemaGenerator) {}

    fn read(call: &Call, request: Request) -> impl Future<Output = Result<Self, Problem>> + Send;
}

pub(super) trait Output: Send + 'static {
    /// OpenAPI's responses, by their status.
    fn describe(generator: &mut SchemaGenerator) -> Value;

    fn respond(self) -> Reply;
}

pub(super) enum Reply {
    /// It still needs its share of the memory.
    Json(StatusCode, Vec<u8>),
    Complete(Response),
}

pub(super) struct Json<T>(pub(super) T);
pub(super) struct Created<T>(pub(super) T);

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NoParameters {}

impl Input for () {
    async fn read(call: &Call, request: Request) -> Result<Self, Problem> {
        // A deletion must not ignore a `dry_run` in its body.
        if !request.method().is_safe() {
            EmptyBody::read(call, request).await?;
        }
        Ok(())
    }
}

impl<T: DeserializeOwned + JsonSchema + Send + 'static> Input for Json<T> {
    fn describe(operation: &mut Value, generator: &mut SchemaGenerator) {
        operation["requestBody"] = json!({ "required": true, "content": { JSON: { "schema": generator.subschema_for::<T>() } } });
    }

    async fn read(call: &Call, request: Request) -> Result<Self, Problem> {
        let (head, body) = request.into_parts();
        let body = body::receive_decoded(call, &head.headers, body, JSON_BYTES_MAX).await?;
        parse_object(body.text())
            .map(Json)
            .map_err(|why| Problem::malformed(format!("invalid body: {why}")))
    }
}

/// For a POST whose parameters are all in its URL. Those that a client sends in the body by mistake must not be ignored.
pub(super) struct EmptyBody;

impl Input for EmptyBody {
    async fn read(call: &Call, request: Request) -> Result<Self, Problem> {
        let body = body::receive(call, request.into_body(), JSON_BYTES_MAX).await?;
        match body.text().trim_ascii() {
            b"" | b"{}" | b"null" => Ok(Self),
            _ => Err(Problem::malformed(
                "this request takes no body; send its parameters in the URL",
            )),
        }
    }
}

/// The input of an operation of which many run at a time. It takes what memory it needs from the budgets.
pub(super) struct Budgeted<I>(pub(super) I);

impl<I: Input> Input for Budgeted<I> {
    const CONCURRENCY: Concurrency = Concurrency::Budgeted;

    fn describe(operation: &mut Value, generator: &mut SchemaGenerator) {
        I::describe(operation, generator);
    }

    async fn read(call: &Call, request: Request) -> Result<Self, Problem> {
        I::read(call, request).await.map(Self)
    }
}

/// The error names the field.
pub(super) fn parse_object<'a, T: Deserialize<'a>>(text: &'a [u8]) -> Result<T, String> {
    // serde would also accept an array, as positional fields.
    if !text.trim_ascii_start().starts_with(b"{") {
        return Err("it is not a JSON object".to_owned());
    }
    let mut parser = serde_json::Deserializer::from_slice(text);
    let value = serde_path_to_error::deserialize(&mut parser)
        .map_err(|error| invalid_input::of_json(&error))?;
    parser
        .end()
        .map(|()| value)
        .map_err(|error| error.to_string())
}

pub(super) fn json_response<T: JsonSchema>(generator: &mut SchemaGenerator) -> Value {
    json!({ "description": "Success", "content": { JSON: { "schema": generator.subschema_for::<T>() } } })
}

pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("plain fields")
}

impl Output for () {
    fn describe(_: &mut SchemaGenerator) -> Value {
        json!({ "204": { "description": "Success" } })
    }

    fn respond(self) -> Reply {
        Reply::Complete(StatusCode::NO_CONTENT.into_response())
    }
}

impl<T: Serialize + JsonSchema + Send + 'static> Output for Json<T> {
    fn describe(generator: &mut SchemaGenerator) -> Value {
        json!({ "200": json_response::<T>(generator) })
    }

    fn respond(self) -> Reply {
        Reply::Json(StatusCode::OK, encode(&self.0))
    }
}

/// For a change that has a body only as the response to a dry run.
impl<T: Serialize + JsonSchema + Send + 'static> Output for Option<Json<T>> {
    fn describe(generator: &mut SchemaGenerator) -> Value {
        let mut responses = <() as Output>::describe(generator);
        responses["200"] = json_response::<T>(generator);
        responses
    }

    fn respond(self) -> Reply {
        self.map_or_else(|| ().respond(), Output::respond)
    }
}

impl<T: Serialize + JsonSchema + Send + 'static> Output for Created<T> {
    fn describe(generator: &mut SchemaGenerator) -> Value {
        json!({ "201": json_response::<T>(generator) })
    }

    fn respond(self) -> Reply {
        Reply::Json(StatusCode::CREATED, encode(&self.0))
    }
}

type Run =
    dyn Fn(Call, String, Request) -> BoxFuture<'static, Result<Response, Problem>> + Send + Sync;

pub(super) struct Operation {
    pub(super) method: Method,
    /// With the names of parameters in braces.
    pub(super) path: &'static str,
    pub(super) id: &'static str,
    pub(super) summary: &'static str,
    /// An object with the parameters of the path and of the query.
    pub(super) parameters: fn(&mut SchemaGenerator) -> Schema,
    pub(super) input: fn(&mut Value, &mut SchemaGenerator),
    pub(super) output: fn(&mut SchemaGenerator) -> Value,
    run: Box<Run>,
}

impl Operation {
    pub(super) fn new<P, I, O, F>(
        (method, path): (Method, &'static str),
        id: &'static str,
        summary: &'static str,
        handler: fn(Call, P, I) -> F,
    ) -> Self
    where
        P: DeserializeOwned + JsonSchema + Send + 'static,
        I: Input,
        O: Output,
        F: Future<Output = Result<O, Problem>> + Send + 'static,
    {
        let run = move |call: Call, parameters: String, request| -> BoxFuture<'static, _> {
            Box::pin(async move {
                let parameters =
                    serde_path_to_error::deserialize(serde_urlencoded::Deserializer::new(
                        form_urlencoded::parse(parameters.as_bytes()),
                    ));
                let parameters = parameters.map_err(|error| {
                    Problem::malformed(format!(
                        "invalid parameter: {}",
                        invalid_input::of_query(&error)
                    ))
                })?;
                let shared = Arc::clone(&call.shared);
                let input = I::read(&call, request).await?;
                call.quota(QuotaKey::Request).admit(0).await?;
                let _turn = match I::CONCURRENCY {
                    Concurrency::Budgeted => None,
                    Concurrency::Administration => {
                        Some(shared.node.budgets.administration.take().await)
                    }
                    Concurrency::Health => Some(shared.health_checks.take().await),
                };
                let memory = call.accounts.responses.empty();
                Ok(match handler(call, parameters, input).await?.respond() {
                    Reply::Json(status, bytes) => (
                        status,
                        [(header::CONTENT_TYPE, JSON)],
                        budget::hold(bytes, memory),
                    )
                        .into_response(),
                    Reply::Complete(response) => response,
                })
            })
        };
        Self {
            method,
            path,
            id,
            summary,
            parameters: P::json_schema,
            input: I::describe,
            output: O::describe,
            run: Box::new(run),
        }
    }

    pub(super) fn has_path(&self, path: &str) -> bool {
        let mut given = path.split('/');
        let fits = |own: &str| {
            given.next().is_some_and(|segment| {
                segment == own || own.starts_with('{') && !segment.is_empty()
            })
        };
        self.path.split('/').all(fits) && given.next().is_none()
    }

    pub(super) async fn run(&self, call: Call, request: Request) -> Result<Response, Problem> {
        let parameters = self.parameters_of(request.uri())?;
        (self.run)(
            Call {
                name: self.id,
                ..call
            },
            parameters,
            request,
        )
        .await
    }

    /// Returns the query with the parameters of the path.
    fn parameters_of(&self, uri: &Uri) -> Result<String, Problem> {
        let mut all = uri.query().unwrap_or_default().to_owned();
        for (own, given) in self
            .path
            .split('/')
            .zip(uri.path().split('/'))
            .filter(|(own, _)| own.starts_with('{'))
        {
            let _ = write!(
                all,
                "&{}={}",
                own.trim_matches(['{', '}']),
                given.replace('+', "%2B").replace('&', "%26")
            );
        }
        match percent_decode_str(&all).decode_utf8() {
            Ok(_) => Ok(all),
            Err(_) => Err(Problem::malformed(
                "the URL is not UTF-8; for other bytes in a key, use key_base64",
            )),
        }
    }
}
