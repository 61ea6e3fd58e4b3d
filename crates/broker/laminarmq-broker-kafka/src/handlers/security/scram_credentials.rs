//! DescribeUserScramCredentials and AlterUserScramCredentials.

use crate::handlers::error_codes::{admin_error, admin_errors};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_broker_services::security::administration::AdminError;
use laminarmq_broker_services::security::users::{self, Alteration, ByUser, Described, Salted};
use laminarmq_kafka::messages::alter_user_scram_credentials::AlterUserScramCredentialsResult;
use laminarmq_kafka::messages::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use laminarmq_kafka::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use std::collections::BTreeSet;

pub(crate) fn describe(
    context: RequestContext<'_>,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let users = described(context, request);
    let (error_code, error_message) = admin_error(users.as_ref().err());
    let result = |(user, result): (String, Result<Described, _>)| {
        let (error_code, error_message) = admin_error(result.as_ref().err());
        let infos = result
            .into_iter()
            .flatten()
            .map(|(of, iterations)| CredentialInfo {
                mechanism: of as i8,
                iterations: iterations.cast_signed(),
            });
        DescribeUserScramCredentialsResult {
            user,
            error_code,
            error_message,
            credential_infos: infos.collect(),
        }
    };
    DescribeUserScramCredentialsResponse {
        error_code,
        error_message,
        results: users.into_iter().flatten().map(result).collect(),
        ..DescribeUserScramCredentialsResponse::default()
    }
}

fn described(
    context: RequestContext<'_>,
    request: DescribeUserScramCredentialsRequest,
) -> Result<ByUser<Described>, AdminError> {
    let permit = context.permit(op::Describe, Cluster)?;
    let names = request.users.unwrap_or_default();
    AdminError::check_count(names.len(), "users")?;
    let names = names.into_iter().map(|it| it.name).collect();
    Ok(users::describe(context, permit, names))
}

pub(crate) async fn alter(
    context: RequestContext<'_>,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let result = |user, (error_code, error_message)| AlterUserScramCredentialsResult {
        user,
        error_code,
        error_message,
    };
    let results = match altered(context, &request).await {
        Ok(users) => {
            let users = users.into_iter();
            users
                .map(|(user, it)| result(user, admin_error(it.as_ref().err())))
                .collect()
        }
        Err(error) => {
            let deleted = request.deletions.into_iter().map(|it| it.name);
            let set = request.upsertions.into_iter().map(|it| it.name);
            let users: BTreeSet<_> = deleted.chain(set).collect();
            let errors = admin_errors(&error);
            users
                .into_iter()
                .zip(errors)
                .map(|(user, it)| result(user, it))
                .collect()
        }
    };
    AlterUserScramCredentialsResponse {
        results,
        ..AlterUserScramCredentialsResponse::default()
    }
}

async fn altered(
    context: RequestContext<'_>,
    request: &AlterUserScramCredentialsRequest,
) -> Result<ByUser<()>, AdminError> {
    let count = request.deletions.len() + request.upsertions.len();
    let detail = match count {
        0 => "no change: waits for earlier ones".to_owned(),
        _ => format!("credentials in the request: {count}"),
    };
    let permit = context.permit_for(op::Alter, Cluster, &detail)?;
    AdminError::check_count(count, "credentials")?;
    let deletions = request.deletions.iter().map(|deletion| Alteration {
        user: &deletion.name,
        mechanism: deletion.mechanism,
        password: None,
    });
    let upsertions = request.upsertions.iter().map(|upsertion| Alteration {
        user: &upsertion.name,
        mechanism: upsertion.mechanism,
        password: Some(Salted {
            iterations: upsertion.iterations,
            salt: &upsertion.salt.0,
            password: &upsertion.salted_password.0,
        }),
    });
    let alterations: Vec<_> = deletions.chain(upsertions).collect();
    users::alter(context, permit, &alterations).await
}
