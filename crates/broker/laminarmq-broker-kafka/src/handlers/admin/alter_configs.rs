//! AlterConfigs and IncrementalAlterConfigs: the first replaces all configs of a topic or broker, the second
//! changes some. Both respond once the configs are persisted and in effect.

use super::{Refused, resource_of};
use crate::handlers::error_codes::{change_error, config_error, denial};
use laminarmq_broker_services::security::access::op;
use laminarmq_broker_services::{ChangeError, RequestContext, configs};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse, alter_configs, incremental_alter_configs,
};
use laminarmq_metadata::SettingsChange;
use laminarmq_metadata::topics::{Edit, Operation};
use std::collections::BTreeMap;

/// A resource and the requested changes of its configs.
struct ResourceChange {
    resource: (i8, String),
    change: Result<SettingsChange, Refused>,
}

pub(crate) async fn replace(
    context: RequestContext<'_>,
    request: AlterConfigsRequest,
) -> AlterConfigsResponse {
    let requested = |resource: alter_configs::AlterConfigsResource| {
        let pairs = resource.configs.into_iter();
        let pairs = pairs.map(|config| (config.name, config.value)).collect();
        ResourceChange {
            resource: (resource.resource_type, resource.resource_name),
            change: Ok(SettingsChange::Replace(pairs)),
        }
    };
    let requests = request.resources.into_iter().map(requested).collect();
    let answers = alter(context, requests, request.validate_only).await;
    let response = |((resource_type, resource_name), refused): Answer| {
        let (error_code, error_message) = to_response(refused);
        alter_configs::AlterConfigsResourceResponse {
            error_code,
            error_message,
            resource_type,
            resource_name,
        }
    };
    AlterConfigsResponse {
        responses: answers.into_iter().map(response).collect(),
        ..AlterConfigsResponse::default()
    }
}

pub(crate) async fn edit(
    context: RequestContext<'_>,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let requested = |resource: incremental_alter_configs::AlterConfigsResource| {
        let edits: Result<_, _> = resource.configs.into_iter().map(one_edit).collect();
        ResourceChange {
            resource: (resource.resource_type, resource.resource_name),
            change: edits.map(SettingsChange::Edit),
        }
    };
    let requests = request.resources.into_iter().map(requested).collect();
    let answers = alter(context, requests, request.validate_only).await;
    let response = |((resource_type, resource_name), refused): Answer| {
        let (error_code, error_message) = to_response(refused);
        incremental_alter_configs::AlterConfigsResourceResponse {
            error_code,
            error_message,
            resource_type,
            resource_name,
        }
    };
    IncrementalAlterConfigsResponse {
        responses: answers.into_iter().map(response).collect(),
        ..IncrementalAlterConfigsResponse::default()
    }
}

fn one_edit(config: incremental_alter_configs::AlterableConfig) -> Result<Edit, Refused> {
    let operation = match config.config_operation {
        0 => Operation::Set,
        1 => Operation::Reset,
        2 => Operation::Append,
        3 => Operation::Subtract,
        other => {
            let why = format!("{}: unknown operation {other}", config.name);
            return Err((ErrorCode::INVALID_REQUEST, why));
        }
    };
    Ok(Edit {
        name: config.name,
        operation,
        value: config.value,
    })
}

/// A resource, and the error if it was not changed.
type Answer = ((i8, String), Option<Refused>);

/// Applies the changes. Returns one result per resource, in the order of the request.
async fn alter(
    context: RequestContext<'_>,
    requests: Vec<ResourceChange>,
    validate_only: bool,
) -> Vec<Answer> {
    let mut seen = BTreeMap::<(i8, String), usize>::new();
    for requested in &requests {
        *seen.entry(requested.resource.clone()).or_default() += 1;
    }
    let allowed = ChangeError::check_count(requests.len(), "resources");
    let mut answers = Vec::new();
    let mut changes = Vec::new();
    for ResourceChange { resource, change } in requests {
        let parsed = match &allowed {
            Err(error) => Err(change_error(error)),
            Ok(()) if seen[&resource] > 1 => Err((
                ErrorCode::INVALID_REQUEST,
                "duplicate resource in the request".to_owned(),
            )),
            Ok(()) => change.and_then(|change| {
                let detail = format!("configs={} validate_only={validate_only}", names(&change));
                let resource = resource_of(context, resource.0, &resource.1)?;
                let permit = resource.permit(context, op::AlterConfigs, &detail);
                Ok((permit.map_err(|denied| denial(&denied))?, change))
            }),
        };
        answers.push((resource, parsed.map(|it| changes.push(it)).err()));
    }
    let results = configs::alter(context, changes, validate_only).await;
    let valid = answers.iter_mut().filter(|(_, refused)| refused.is_none());
    for ((_, refused), result) in valid.zip(results) {
        *refused = result.err().as_ref().map(config_error);
    }
    answers
}

/// For the audit log. Without the values, because a client may try to set a password.
fn names(change: &SettingsChange) -> String {
    let names: Vec<&str> = match change {
        SettingsChange::Replace(pairs) => pairs.iter().map(|(name, _)| &**name).collect(),
        SettingsChange::Edit(edits) => edits.iter().map(|it| &*it.name).collect(),
    };
    names.join(",")
}

fn to_response(refused: Option<Refused>) -> (ErrorCode, Option<String>) {
    match refused {
        Some((code, why)) => (code, Some(why)),
        None => (ErrorCode::NONE, None),
    }
}
