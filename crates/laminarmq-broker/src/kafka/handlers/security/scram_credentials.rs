//! DescribeUserScramCredentials: there are no users.

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_user_scram_credentials::{
    DescribeUserScramCredentialsResult, UserName,
};
use laminarmq_kafka::messages::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use std::collections::BTreeMap;

pub(in crate::kafka) fn describe(
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let mut times = BTreeMap::<String, usize>::new();
    for UserName { name } in request.users.unwrap_or_default() {
        *times.entry(name).or_default() += 1;
    }
    let result = |(user, times): (String, usize)| {
        let (error_code, why) = if times > 1 {
            let why = "the user occurs more than once in the request";
            (ErrorCode::DUPLICATE_RESOURCE, why)
        } else {
            (ErrorCode::RESOURCE_NOT_FOUND, "there is no such user")
        };
        DescribeUserScramCredentialsResult {
            user,
            error_code,
            error_message: Some(why.to_owned()),
            credential_infos: Vec::new(),
        }
    };
    DescribeUserScramCredentialsResponse {
        results: times.into_iter().map(result).collect(),
        ..DescribeUserScramCredentialsResponse::default()
    }
}
