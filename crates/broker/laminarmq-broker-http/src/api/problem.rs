//! The errors of the API (RFC 9457). No other module maps an error to its status.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use laminarmq_admin::ClientError;
use laminarmq_broker_node::cluster::control::ControlError;
use laminarmq_broker_node::cluster::{RelayError, Retry, Retryable};
use laminarmq_broker_services::security::access::Denied;
use laminarmq_broker_services::security::logins::{Ending, LoginError};
use laminarmq_broker_services::security::throttles::Exceeded;
use laminarmq_control::queues::{JobRefusal, QueueError};
use laminarmq_kafka::ErrorCode;
use schemars::JsonSchema;
use serde::Serialize;

/// Details repeat parts of the request, which may be long.
const DETAIL_CHARS_MAX: usize = 1000;

/// Why a request has failed.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub(crate) struct Problem {
    /// The name of the status.
    title: &'static str,
    status: u16,
    /// The cause, for programs.
    code: String,
    /// What has happened, and what to do next.
    detail: String,
    /// After an append of several records of which some were stored: the offset of each, or null.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(default)]
    pub(super) offsets: Vec<Option<i64>>,
    #[serde(skip)]
    pub(super) retry: Retry,
    /// In seconds. `None`: waiting does not help.
    #[serde(skip)]
    pub(super) retry_after: Option<u64>,
}

impl Retryable for Problem {
    fn retry(&self) -> Retry {
        self.retry
    }
}

impl Problem {
    pub(crate) fn new(status: StatusCode, code: &str, detail: impl AsRef<str>) -> Self {
        Self {
            title: status.canonical_reason().unwrap_or_default(),
            status: status.as_u16(),
            code: code.to_owned(),
            detail: detail.as_ref().chars().take(DETAIL_CHARS_MAX).collect(),
            offsets: Vec::new(),
            retry: Retry::Never,
            retry_after: matches!(
                status,
                StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS
            )
            .then_some(1),
        }
    }

    /// The request does not have the form that the OpenAPI document describes.
    pub(super) fn malformed(detail: impl AsRef<str>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "malformed_request", detail)
    }

    /// It has that form, and cannot be served as it is.
    pub(super) fn invalid(detail: impl AsRef<str>) -> Self {
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid_request", detail)
    }

    pub(super) fn too_large(detail: impl AsRef<str>) -> Self {
        Self::new(StatusCode::PAYLOAD_TOO_LARGE, "message_too_large", detail)
    }

    pub(crate) fn unavailable(detail: impl AsRef<str>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", detail)
    }

    pub(super) fn busy() -> Self {
        Self::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "busy",
            "the node has no memory for this request now; try again, or raise --memory",
        )
    }

    pub(super) fn check(code: ErrorCode, message: Option<String>) -> Result<(), Self> {
        if code.is_none() {
            Ok(())
        } else {
            Err(Self::kafka(code, message))
        }
    }

    pub(super) fn kafka(code: ErrorCode, message: Option<String>) -> Self {
        let name = code.name().unwrap_or("ERROR").to_lowercase();
        let (status, retry) = classify(code);
        let detail = message
            .filter(|text| !text.is_empty())
            .or(explanation(code).map(str::to_owned))
            .unwrap_or_else(|| name.replace('_', " "));
        Self {
            retry,
            ..Self::new(status, &name, detail)
        }
    }

    pub(super) fn no_partition(number: i32, count: usize) -> Self {
        let last = count.saturating_sub(1);
        let detail = format!("there is no partition {number}; the topic has 0 to {last}");
        Self::kafka(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Some(detail))
    }

    pub(super) fn about(self, subject: impl std::fmt::Display) -> Self {
        Self {
            detail: format!("{subject}: {}", self.detail),
            ..self
        }
    }

    pub(super) fn status(&self) -> StatusCode {
        StatusCode::from_u16(self.status).expect("it was one")
    }

    /// Whether the node that could serve the request is missing for now.
    pub(super) fn is_outage(&self) -> bool {
        self.retry != Retry::Never && self.status().is_server_error()
    }

    /// Whether the leader has another epoch than the request has named.
    pub(super) fn is_other_epoch(&self) -> bool {
        self.is_kafka(ErrorCode::FENCED_LEADER_EPOCH)
            || self.is_kafka(ErrorCode::UNKNOWN_LEADER_EPOCH)
    }

    pub(super) fn is_kafka(&self, code: ErrorCode) -> bool {
        code.name()
            .is_some_and(|name| name.eq_ignore_ascii_case(&self.code))
    }

    pub(super) fn detail(&self) -> &str {
        &self.detail
    }
}

fn classify(code: ErrorCode) -> (StatusCode, Retry) {
    let status = match code.retry() {
        _ if code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => StatusCode::NOT_FOUND,
        Retry::Always => StatusCode::SERVICE_UNAVAILABLE,
        Retry::IfIdempotent => StatusCode::GATEWAY_TIMEOUT,
        Retry::Never => final_status(code),
    };
    (status, code.retry())
}

fn final_status(code: ErrorCode) -> StatusCode {
    use ErrorCode as E;
    match code {
        E::TOPIC_AUTHORIZATION_FAILED
        | E::GROUP_AUTHORIZATION_FAILED
        | E::CLUSTER_AUTHORIZATION_FAILED
        | E::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => StatusCode::FORBIDDEN,
        E::GROUP_ID_NOT_FOUND | E::RESOURCE_NOT_FOUND | E::NO_REASSIGNMENT_IN_PROGRESS => {
            StatusCode::NOT_FOUND
        }
        E::TOPIC_ALREADY_EXISTS
        | E::NON_EMPTY_GROUP
        | E::GROUP_SUBSCRIBED_TO_TOPIC
        | E::UNKNOWN_MEMBER_ID
        | E::REBALANCE_IN_PROGRESS
        | E::INVALID_PRODUCER_EPOCH
        | E::OUT_OF_ORDER_SEQUENCE_NUMBER
        | E::SECURITY_DISABLED => StatusCode::CONFLICT,
        E::OFFSET_OUT_OF_RANGE => StatusCode::GONE,
        E::MESSAGE_TOO_LARGE => StatusCode::PAYLOAD_TOO_LARGE,
        E::THROTTLING_QUOTA_EXCEEDED => StatusCode::TOO_MANY_REQUESTS,
        E::UNKNOWN_SERVER_ERROR => StatusCode::INTERNAL_SERVER_ERROR,
        _ if code.retriable() => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::UNPROCESSABLE_ENTITY,
    }
}

/// For the responses that have no message.
fn explanation(code: ErrorCode) -> Option<&'static str> {
    use ErrorCode as E;
    Some(match code {
        E::NOT_LEADER_OR_FOLLOWER | E::LEADER_NOT_AVAILABLE => {
            "the partition has no leader; see /v1/cluster, and try again"
        }
        E::NOT_COORDINATOR | E::COORDINATOR_NOT_AVAILABLE | E::COORDINATOR_LOAD_IN_PROGRESS => {
            "the coordinator is not available; see /v1/cluster, and try again"
        }
        E::OFFSET_OUT_OF_RANGE => {
            "the offset is not in the log, whose oldest records may have been deleted; begin again with offset=start"
        }
        E::NON_EMPTY_GROUP | E::UNKNOWN_MEMBER_ID | E::REBALANCE_IN_PROGRESS => {
            "the group has members; stop them first"
        }
        E::GROUP_SUBSCRIBED_TO_TOPIC => "members of the group read this topic; stop them first",
        E::GROUP_ID_NOT_FOUND => "there is no such group",
        E::UNKNOWN_TOPIC_OR_PARTITION => "there is no such topic or partition",
        E::INVALID_GROUP_ID => "the name of the group is empty or too long",
        _ if final_status(code) == StatusCode::FORBIDDEN => {
            "the user lacks a right for this request; see /v1/acls/explanation"
        }
        _ => return None,
    })
}

impl From<Denied> for Problem {
    fn from(denied: Denied) -> Self {
        ControlError::from(denied).into()
    }
}

impl From<Ending> for Problem {
    fn from(ending: Ending) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, "login_failed", ending.to_string())
    }
}

impl From<LoginError> for Problem {
    fn from(error: LoginError) -> Self {
        let status = match error {
            LoginError::Rejected | LoginError::BuiltIn(_) => StatusCode::UNAUTHORIZED,
            LoginError::Busy(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, "login_failed", error.to_string())
    }
}

impl From<Exceeded> for Problem {
    fn from(exceeded: Exceeded) -> Self {
        Self {
            retry_after: Some(exceeded.seconds),
            ..Self::kafka(
                ErrorCode::THROTTLING_QUOTA_EXCEEDED,
                Some(exceeded.to_string()),
            )
        }
    }
}

impl From<ControlError> for Problem {
    fn from(error: ControlError) -> Self {
        match error {
            ControlError::Unavailable(why) => Self::unavailable(why),
            ControlError::Refused(why) => Self::invalid(why),
            ControlError::Denied(why) => {
                Self::new(StatusCode::FORBIDDEN, "authorization_failed", why)
            }
        }
    }
}

impl From<QueueError> for Problem {
    fn from(error: QueueError) -> Self {
        let detail = error.to_string();
        Self::of_queue(error, detail)
    }
}

impl Problem {
    /// An error that has a text of its own keeps that instead of `detail`.
    pub(crate) fn of_queue(error: QueueError, detail: String) -> Self {
        let (status, code) = match error {
            QueueError::Unknown => (StatusCode::NOT_FOUND, "unknown_queue"),
            QueueError::UnknownSchedule => (StatusCode::NOT_FOUND, "unknown_schedule"),
            QueueError::NotAQueue => (StatusCode::CONFLICT, "not_a_queue"),
            QueueError::Exists => (StatusCode::CONFLICT, "queue_exists"),
            QueueError::Job(JobRefusal::Unknown) => (StatusCode::NOT_FOUND, "unknown_job"),
            QueueError::Job(JobRefusal::Finished) => (StatusCode::CONFLICT, "job_finished"),
            QueueError::Job(JobRefusal::Held) => (StatusCode::CONFLICT, "job_held"),
            QueueError::Job(JobRefusal::Failed) => (StatusCode::CONFLICT, "job_failed"),
            QueueError::Replaced(_) => (StatusCode::CONFLICT, "job_replaced"),
            QueueError::Stale(_) => (StatusCode::CONFLICT, "stale_receipt"),
            QueueError::InvalidReceipt => (StatusCode::UNPROCESSABLE_ENTITY, "invalid_receipt"),
            QueueError::Full(_) | QueueError::Job(JobRefusal::NoRoom) => {
                (StatusCode::INSUFFICIENT_STORAGE, "queue_full")
            }
            QueueError::PlanOutdated(what) => return ClientError::PlanOutdated { what }.into(),
            QueueError::Invalid(why) => return Self::invalid(why),
            QueueError::Denied(why) => return ControlError::Denied(why).into(),
            QueueError::Unavailable(why) => return Self::unavailable(why),
            QueueError::Unconfirmed(why) => {
                return Self::kafka(ErrorCode::REQUEST_TIMED_OUT, Some(why));
            }
        };
        Self::new(status, code, detail)
    }
}

impl From<RelayError> for Problem {
    fn from(error: RelayError) -> Self {
        match error {
            RelayError::NotServed => Self {
                retry: Retry::Always,
                ..Self::unavailable(
                    "the node for this request does not respond; see /v1/cluster, and try again",
                )
            },
            RelayError::Unconfirmed => Self::kafka(
                ErrorCode::REQUEST_TIMED_OUT,
                Some(
                    "the node for this request has not responded; it may still take effect"
                        .to_owned(),
                ),
            ),
            RelayError::Outdated => Self::unavailable(
                "the node for this request runs a version that does not know it; upgrade that node",
            ),
            RelayError::TooLarge => Self::invalid(
                "the response is too large to pass between nodes; ask for less, or ask the leader of the partition",
            ),
            RelayError::Invalid(why) => Self::invalid(why),
        }
    }
}

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Self {
        use ClientError as C;
        use ErrorCode as E;
        let detail = error.to_string();
        match error {
            C::Refused {
                what,
                code,
                message,
                ..
            } => match message.filter(|text| !text.is_empty()) {
                None => Self::kafka(code, None).about(what),
                message => Self::kafka(code, message),
            },
            C::Control(error) => error.into(),
            C::Unreachable { .. } => RelayError::NotServed.into(),
            C::Lost { .. } | C::Timeout { .. } | C::Decode { .. } => RelayError::Unconfirmed.into(),
            C::Unsupported { .. } | C::NotLaminarmq { .. } | C::OldLevel { .. } => {
                RelayError::Outdated.into()
            }
            C::LoginEnded(_) | C::Security { .. } => {
                Self::new(StatusCode::UNAUTHORIZED, "login_failed", detail)
            }
            C::NoSuchTopic(_) => Self::kafka(
                E::UNKNOWN_TOPIC_OR_PARTITION,
                Some("there is no such topic".to_owned()),
            ),
            C::NoSuchPartition {
                partition, count, ..
            } => Self::no_partition(partition, count),
            C::NoSuchGroup(_) => Self::kafka(E::GROUP_ID_NOT_FOUND, None),
            C::GroupInUse(_) => Self::kafka(E::NON_EMPTY_GROUP, None),
            C::NoLeader { partition, .. } => Self::kafka(E::LEADER_NOT_AVAILABLE, None)
                .about(format_args!("partition {partition}")),
            C::PlanOutdated { .. } => Self::new(
                StatusCode::CONFLICT,
                "plan_outdated",
                format!("{detail}; repeat the dry run"),
            ),
            C::InvalidPlan => Self::malformed(detail),
            C::Withheld { .. } | C::OtherHistory { .. } | C::Batch { .. } => {
                Self::unavailable(detail)
            }
            C::RecordTooLarge { .. } => Self::too_large(detail),
            C::Encode(_) | C::NoRecord(_) => Self::invalid(detail),
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = self.status();
        let body = serde_json::to_vec(&self).expect("plain fields");
        let mut response = (
            status,
            [(header::CONTENT_TYPE, "application/problem+json")],
            body,
        )
            .into_response();
        let headers = response.headers_mut();
        headers.extend(
            self.retry_after
                .map(|seconds| (header::RETRY_AFTER, seconds.into())),
        );
        if status == StatusCode::PAYLOAD_TOO_LARGE {
            headers.insert(
                header::CONNECTION,
                header::HeaderValue::from_static("close"),
            );
        }
        // A live read sends it as an event instead.
        response.extensions_mut().insert(self);
        response
    }
}
