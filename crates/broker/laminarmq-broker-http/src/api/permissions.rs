//! The operations that the caller may perform, so that a client can explain a denial before it sends the request.

use super::call::Call;
use super::operation::{Json, NoParameters};
use super::problem::Problem;
use laminarmq_broker_node::limits::api::LISTED_MAX;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::security::access::{Cluster, Group, Topic, op};
use laminarmq_broker_services::security::rights::{may_any, representatives};
use laminarmq_metadata::Image;
use laminarmq_metadata::access::Resource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct PermissionQuery {
    /// At most 1000. They need not exist.
    resources: Vec<QueriedResource>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct QueriedResource {
    resource_type: ResourceType,
    /// Without it, an operation is listed if it is allowed for at least one name. The cluster needs none.
    name: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
enum ResourceType {
    Topic,
    Group,
    Cluster,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Permissions {
    /// The caller.
    principal: String,
    /// In the order of the request.
    resources: Vec<AllowedOperations>,
}

#[derive(Clone, Serialize, JsonSchema)]
struct AllowedOperations {
    operations: Vec<AllowedOperation>,
}

#[derive(Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum AllowedOperation {
    Read,
    Write,
    Create,
    Delete,
    /// Delete by an ACL for the resource itself. One for the cluster allows deleting a topic, but not its records.
    DeleteRecords,
    Alter,
    Describe,
    DescribeConfigs,
    AlterConfigs,
}

/// It needs no right, because it describes only the caller, and does not reveal whether a resource exists.
pub(super) async fn check(
    call: Call,
    _: NoParameters,
    Json(query): Json<PermissionQuery>,
) -> Result<Json<Permissions>, Problem> {
    if query.resources.len() > LISTED_MAX {
        return Err(Problem::invalid(format!(
            "a request can name at most {LISTED_MAX} resources"
        )));
    }
    let context = call.checked_context()?;
    let image = call.node().image();
    // A resource without a name costs a pass over the ACLs, so a repetition is not evaluated again.
    let mut known = BTreeMap::new();
    let resources = query.resources.iter().map(|resource| {
        let allowed = known
            .entry(resource)
            .or_insert_with(|| allowed_on(context, &image, resource));
        allowed.clone()
    });
    Ok(Json(Permissions {
        principal: call.caller.principal.to_string(),
        resources: resources.collect(),
    }))
}

fn allowed_on(
    context: RequestContext<'_>,
    image: &Image,
    resource: &QueriedResource,
) -> AllowedOperations {
    let names = |resource_type| match &resource.name {
        Some(name) => BTreeSet::from([name.clone()]),
        None => representatives(context, image, resource_type),
    };
    match resource.resource_type {
        ResourceType::Topic => {
            let names = names(laminarmq_types::access::ResourceType::Topic);
            allowed_on_any(context, image, &Vec::from_iter(names.iter().map(Topic)))
        }
        ResourceType::Group => {
            let names = names(laminarmq_types::access::ResourceType::Group);
            allowed_on_any(context, image, &Vec::from_iter(names.iter().map(Group)))
        }
        ResourceType::Cluster => allowed_on_any(context, image, &[Cluster]),
    }
}

fn allowed_on_any<R: Resource + Copy>(
    context: RequestContext<'_>,
    image: &Image,
    resources: &[R],
) -> AllowedOperations {
    macro_rules! allowed {
        ($($name:ident),+) => {
            [$(may_any(context, image, op::$name, resources).then_some(AllowedOperation::$name)),+]
        };
    }
    let operations = allowed!(
        Read,
        Write,
        Create,
        Delete,
        DeleteRecords,
        Alter,
        Describe,
        DescribeConfigs,
        AlterConfigs
    );
    AllowedOperations {
        operations: operations.into_iter().flatten().collect(),
    }
}
