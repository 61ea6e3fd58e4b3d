//! AlterConfigs and IncrementalAlterConfigs: the first replaces all configs of a topic or broker, the second
//! changes some. Both respond once the configs are persisted and in effect.

use super::{Refused, TOPIC, resource_of};
use crate::context::Context;
use crate::handlers::error_codes::{alter_code, change_code};
use crate::limits::{CHANGE_WAIT_MAX, TOPICS_PER_CHANGE_MAX};
use laminarmq_core::metadata::{AlterError, Alteration, ResourceAlteration, SettingsChange};
use laminarmq_core::topics::{Edit, Operation};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse, alter_configs, incremental_alter_configs,
};
use std::collections::BTreeMap;
use tokio::time::timeout;

/// A resource and the requested changes of its configs.
struct ResourceChange {
    resource: (i8, String),
    change: Result<SettingsChange, Refused>,
}

pub(super) async fn replace(
    context: &Context,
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

pub(super) async fn edit(
    context: &Context,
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
    context: &Context,
    requests: Vec<ResourceChange>,
    validate_only: bool,
) -> Vec<Answer> {
    let mut seen = BTreeMap::<(i8, String), usize>::new();
    for requested in &requests {
        *seen.entry(requested.resource.clone()).or_default() += 1;
    }
    let many = requests.len();
    let mut answers = Vec::with_capacity(many);
    let mut alterations = Vec::new();
    for ResourceChange { resource, change } in requests {
        let refused = check(many, seen[&resource]);
        let refused = match (refused, change) {
            (Err(refused), _) | (Ok(()), Err(refused)) => Some(refused),
            (Ok(()), Ok(change)) if resource.0 != TOPIC => {
                alter_resource(context, &resource, change, validate_only)
                    .await
                    .err()
            }
            (Ok(()), Ok(change)) => {
                let topic = resource.1.clone();
                alterations.push(Alteration { topic, change });
                None
            }
        };
        answers.push((resource, refused));
    }
    let mut results = ask(context, alterations, validate_only).await.into_iter();
    for ((kind, _), refused) in &mut answers {
        if *kind == TOPIC && refused.is_none() {
            *refused = results.next().expect("one per alteration");
        }
    }
    answers
}

/// Checks that do not depend on the topics.
fn check(many: usize, times: usize) -> Result<(), Refused> {
    let refused = |why: String| Err((ErrorCode::INVALID_REQUEST, why));
    if many > TOPICS_PER_CHANGE_MAX {
        let why =
            format!("{many} resources in one request, the maximum is {TOPICS_PER_CHANGE_MAX}");
        return Err((ErrorCode::POLICY_VIOLATION, why));
    }
    if times > 1 {
        return refused("duplicate resource in the request".to_owned());
    }
    Ok(())
}

/// Changes the dynamic configs of another resource than a topic.
async fn alter_resource(
    context: &Context,
    (kind, name): &(i8, String),
    change: SettingsChange,
    validate_only: bool,
) -> Result<(), Refused> {
    let resource = resource_of(context, *kind, name)?;
    let altering = context
        .controller
        .alter_resource(ResourceAlteration { resource, change }, validate_only);
    let altered = timeout(CHANGE_WAIT_MAX, altering)
        .await
        .map_err(|_| timed_out())?;
    altered.map_err(|error| (alter_code(&error), error.to_string()))
}

fn timed_out() -> Refused {
    let why = "timed out; the configs are still being changed";
    (ErrorCode::REQUEST_TIMED_OUT, why.to_owned())
}

async fn ask(
    context: &Context,
    alterations: Vec<Alteration>,
    validate_only: bool,
) -> Vec<Option<Refused>> {
    if alterations.is_empty() {
        return Vec::new();
    }
    let count = alterations.len();
    let altering = context.controller.alter_topics(alterations, validate_only);
    let refused = |error: AlterError| (alter_code(&error), error.to_string());
    match timeout(CHANGE_WAIT_MAX, altering).await {
        Ok(Ok(results)) => results.into_iter().map(|r| r.err().map(refused)).collect(),
        Ok(Err(error)) => vec![Some((change_code(&error), error.to_string())); count],
        Err(_) => vec![Some(timed_out()); count],
    }
}

fn to_response(refused: Option<Refused>) -> (ErrorCode, Option<String>) {
    match refused {
        Some((code, why)) => (code, Some(why)),
        None => (ErrorCode::NONE, None),
    }
}
