//! DescribeClientQuotas and AlterClientQuotas. Unlike Kafka, the broker has no quotas for IP addresses and for changes of
//! partitions, and rejects them.

mod alter;
mod describe;

pub(crate) use alter::alter;
pub(crate) use describe::describe;

use laminarmq_kafka::ErrorCode;

const USER: &str = "user";
const CLIENT_ID: &str = "client-id";
const IP: &str = "ip";

type Rejection = (ErrorCode, String);

fn invalid<T>(why: impl Into<String>) -> Result<T, Rejection> {
    Err((ErrorCode::INVALID_REQUEST, why.into()))
}

/// Quotes a client's text for a message, whose length is limited.
fn quoted(text: &str) -> String {
    format!("{:?}", text.chars().take(200).collect::<String>())
}
