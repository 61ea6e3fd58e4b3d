//! DescribeClientQuotas: validates the filter, and returns no quotas, because there are none.

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_client_quotas::ComponentData;
use laminarmq_kafka::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};

const USER: &str = "user";
const CLIENT_ID: &str = "client-id";
const IP: &str = "ip";

/// Match types: an exact name, the default entity, any name.
const MATCH_TYPES: std::ops::RangeInclusive<i8> = 0..=2;

pub(in crate::kafka) fn describe(
    request: &DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    match check(&request.components) {
        Ok(()) => DescribeClientQuotasResponse {
            entries: Some(Vec::new()),
            ..DescribeClientQuotasResponse::default()
        },
        Err((error_code, why)) => DescribeClientQuotasResponse {
            error_code,
            error_message: Some(why),
            entries: None,
            ..DescribeClientQuotasResponse::default()
        },
    }
}

fn check(components: &[ComponentData]) -> Result<(), (ErrorCode, String)> {
    let invalid = |why: String| Err((ErrorCode::INVALID_REQUEST, why));
    for (n, component) in components.iter().enumerate() {
        let kind = component.entity_type.as_str();
        if ![USER, CLIENT_ID, IP].contains(&kind) {
            let why = format!("unknown entity type {kind:?}: it must be user, client-id or ip");
            return Err((ErrorCode::UNSUPPORTED_VERSION, why));
        }
        if components[..n]
            .iter()
            .any(|other| other.entity_type == kind)
        {
            return invalid(format!("the entity type {kind} occurs more than once"));
        }
        if !MATCH_TYPES.contains(&component.match_type) {
            return invalid(format!("unknown match type {}", component.match_type));
        }
    }
    if components.len() > 1 && components.iter().any(|one| one.entity_type == IP) {
        return invalid("ip cannot be combined with user or client-id".to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code(components: &[(&str, i8)]) -> ErrorCode {
        let component = |(entity_type, match_type): &(&str, i8)| ComponentData {
            entity_type: (*entity_type).to_owned(),
            match_type: *match_type,
            match_name: None,
        };
        let request = DescribeClientQuotasRequest {
            components: components.iter().map(component).collect(),
            strict: false,
        };
        let response = describe(&request);
        assert_eq!(response.entries.is_some(), response.error_code.is_none());
        response.error_code
    }

    #[test]
    fn invalid_filters_return_kafka_errors() {
        assert_eq!(code(&[]), ErrorCode::NONE);
        assert_eq!(code(&[("user", 1), ("client-id", 2)]), ErrorCode::NONE);
        assert_eq!(code(&[("planet", 0)]), ErrorCode::UNSUPPORTED_VERSION);
        for invalid in [
            &[("user", 0), ("user", 1)][..],
            &[("user", 3)],
            &[("user", 0), ("ip", 0)],
        ] {
            assert_eq!(code(invalid), ErrorCode::INVALID_REQUEST, "{invalid:?}");
        }
    }
}
