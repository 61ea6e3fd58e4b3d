//! DescribeConfigs: returns the configs of topics, the broker, its loggers and groups, with their sources.

use super::{NODE, Refused, resource_of};
use crate::handlers::error_codes::{denial, missing_code};
use laminarmq_broker_node::limits::SETTINGS_RESOURCES_MAX;
use laminarmq_broker_services::security::access::op;
use laminarmq_broker_services::{RequestContext, configs};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_configs::{
    DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsResult,
    DescribeConfigsSynonym,
};
use laminarmq_kafka::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use laminarmq_metadata::Image;
use laminarmq_metadata::topics::{Described, find_dynamic};

/// Optional parts of the response.
#[derive(Clone, Copy)]
struct Wanted {
    synonyms: bool,
    documentation: bool,
}

pub(crate) fn handle(
    context: RequestContext<'_>,
    request: DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    let image = context.node.image();
    let too_many = request.resources.len() > SETTINGS_RESOURCES_MAX;
    let wanted = Wanted {
        synonyms: request.include_synonyms,
        documentation: request.include_documentation,
    };
    let result = |resource: DescribeConfigsResource| {
        let found = if too_many {
            let why = format!("a request may contain at most {SETTINGS_RESOURCES_MAX} resources");
            Err((ErrorCode::POLICY_VIOLATION, why))
        } else {
            find(context, &image, &resource, wanted)
        };
        let (error_code, error_message, configs) = match found {
            Ok(configs) => (ErrorCode::NONE, None, configs),
            Err((code, why)) => (code, Some(why), Vec::new()),
        };
        DescribeConfigsResult {
            error_code,
            error_message,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            configs,
        }
    };
    DescribeConfigsResponse {
        results: request.resources.into_iter().map(result).collect(),
        ..DescribeConfigsResponse::default()
    }
}

fn find(
    context: RequestContext<'_>,
    image: &Image,
    resource: &DescribeConfigsResource,
    wanted: Wanted,
) -> Result<Vec<DescribeConfigsResourceResult>, Refused> {
    let name = &resource.resource_name;
    let permit = resource_of(context, resource.resource_type, name)?.permit(
        context,
        op::DescribeConfigs,
        "",
    );
    let found = configs::describe(context, image, &permit.map_err(|it| denial(&it))?);
    let described =
        found.ok_or_else(|| (missing_code(name), "there is no such topic".to_owned()))?;
    let keys = resource.configuration_keys.as_deref().unwrap_or_default();
    let is_wanted = |name: &str| keys.is_empty() || keys.iter().any(|key| key == name);
    let described = described.into_iter().filter(|d| is_wanted(d.name));
    let result = |config: Described| {
        let read_only = resource.resource_type == NODE && find_dynamic(config.name).is_none();
        to_response(config, read_only, wanted)
    };
    Ok(described.map(result).collect())
}

fn to_response(
    described: Described,
    read_only: bool,
    wanted: Wanted,
) -> DescribeConfigsResourceResult {
    let synonyms = described.synonyms.into_iter().filter(|_| wanted.synonyms);
    let synonyms = synonyms.map(|synonym| DescribeConfigsSynonym {
        name: synonym.name.to_owned(),
        value: Some(synonym.value),
        source: synonym.source as i8,
    });
    DescribeConfigsResourceResult {
        name: described.name.to_owned(),
        value: Some(described.value),
        read_only,
        config_source: described.source as i8,
        is_sensitive: false,
        synonyms: synonyms.collect(),
        config_type: described.value_type as i8,
        documentation: wanted
            .documentation
            .then(|| described.documentation.to_owned()),
    }
}
