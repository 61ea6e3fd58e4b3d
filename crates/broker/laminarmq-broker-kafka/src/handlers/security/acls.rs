//! DescribeAcls, CreateAcls and DeleteAcls.

use crate::handlers::error_codes::{admin_error, admin_errors};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::security::access::{Cluster, Permit, op};
use laminarmq_broker_services::security::acls::{self, Deleted};
use laminarmq_broker_services::security::administration::AdminError;
use laminarmq_kafka::messages::create_acls::{AclCreation, AclCreationResult};
use laminarmq_kafka::messages::delete_acls::{
    DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsMatchingAcl,
};
use laminarmq_kafka::messages::describe_acls::{AclDescription, DescribeAclsResource};
use laminarmq_kafka::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse,
    DescribeAclsRequest, DescribeAclsResponse,
};
use laminarmq_metadata::{Acl, AclEntry, AclFilter, PatternFilter, ResourcePattern};
use laminarmq_types::access::{Operation, PatternType, Permission, ResourceType};

/// In a filter, the code of every enum that selects all its values.
const ANY: i8 = 1;
/// In a filter, the code of [`PatternFilter::Match`].
const MATCH: i8 = 2;

pub(crate) fn describe(
    context: RequestContext<'_>,
    request: DescribeAclsRequest,
) -> DescribeAclsResponse {
    let found = described(context, request);
    let (error_code, error_message) = admin_error(found.as_ref().err());
    let found = found.unwrap_or_default();
    let by_pattern = found.chunk_by(|a, b| a.pattern == b.pattern);
    DescribeAclsResponse {
        error_code,
        error_message,
        resources: by_pattern.map(resource).collect(),
        ..DescribeAclsResponse::default()
    }
}

fn described(
    context: RequestContext<'_>,
    request: DescribeAclsRequest,
) -> Result<Vec<Acl>, AdminError> {
    let permit = context.permit(op::Describe, Cluster)?;
    acls::check_enabled(context)?;
    let filter = filter(DeleteAclsFilter {
        resource_type_filter: request.resource_type_filter,
        resource_name_filter: request.resource_name_filter,
        pattern_type_filter: request.pattern_type_filter,
        principal_filter: request.principal_filter,
        host_filter: request.host_filter,
        operation: request.operation,
        permission_type: request.permission_type,
    })?;
    Ok(acls::describe(context, permit, filter))
}

/// `acls` have the same pattern.
fn resource(acls: &[Acl]) -> DescribeAclsResource {
    let description = |Acl { entry, .. }: &Acl| AclDescription {
        principal: entry.principal.clone(),
        host: entry.host.clone(),
        operation: entry.operation as i8,
        permission_type: entry.permission as i8,
    };
    let pattern = &acls[0].pattern;
    DescribeAclsResource {
        resource_type: pattern.resource_type as i8,
        resource_name: pattern.name.clone(),
        pattern_type: pattern.pattern_type as i8,
        acls: acls.iter().map(description).collect(),
    }
}

pub(crate) async fn create(
    context: RequestContext<'_>,
    request: CreateAclsRequest,
) -> CreateAclsResponse {
    let count = request.creations.len();
    let result = |(error_code, error_message)| AclCreationResult {
        error_code,
        error_message,
    };
    let results = match permit(context, count, "ACLs") {
        Ok(permit) => {
            let parsed = request.creations.into_iter().map(acl).collect();
            let created = acls::create(context, permit, parsed).await.into_iter();
            created
                .map(|it| result(admin_error(it.as_ref().err())))
                .collect()
        }
        Err(error) => admin_errors(&error).take(count).map(result).collect(),
    };
    CreateAclsResponse {
        results,
        ..CreateAclsResponse::default()
    }
}

pub(crate) async fn delete(
    context: RequestContext<'_>,
    request: DeleteAclsRequest,
) -> DeleteAclsResponse {
    let count = request.filters.len();
    let deleted = match permit(context, count, "filters") {
        Ok(permit) => {
            let parsed = request.filters.into_iter().map(filter).collect();
            acls::delete(context, permit, parsed).await
        }
        Err(error) => Err(error),
    };
    let failed = |(error_code, error_message)| DeleteAclsFilterResult {
        error_code,
        error_message,
        matching_acls: Vec::new(),
    };
    let filter_results = match deleted {
        Ok(deleted) => deleted.into_iter().map(filter_result).collect(),
        Err(error) => admin_errors(&error).take(count).map(failed).collect(),
    };
    DeleteAclsResponse {
        filter_results,
        ..DeleteAclsResponse::default()
    }
}

fn filter_result(deleted: Deleted) -> DeleteAclsFilterResult {
    let matching = |(Acl { pattern, entry }, result): (Acl, Result<(), _>)| {
        let (error_code, error_message) = admin_error(result.as_ref().err());
        DeleteAclsMatchingAcl {
            error_code,
            error_message,
            resource_type: pattern.resource_type as i8,
            resource_name: pattern.name,
            pattern_type: pattern.pattern_type as i8,
            principal: entry.principal,
            host: entry.host,
            operation: entry.operation as i8,
            permission_type: entry.permission as i8,
        }
    };
    let (error_code, error_message) = admin_error(deleted.as_ref().err());
    DeleteAclsFilterResult {
        error_code,
        error_message,
        matching_acls: deleted.into_iter().flatten().map(matching).collect(),
    }
}

/// `what` is the plural of what the request has `count` of.
fn permit(
    context: RequestContext<'_>,
    count: usize,
    what: &'static str,
) -> Result<Permit<op::Alter, Cluster>, AdminError> {
    let detail = format!("{what} in the request: {count}");
    let permit = context.permit_for(op::Alter, Cluster, &detail)?;
    acls::check_enabled(context)?;
    AdminError::check_count(count, what)?;
    Ok(permit)
}

fn acl(it: AclCreation) -> Result<Acl, AdminError> {
    Ok(Acl {
        pattern: ResourcePattern {
            resource_type: one(it.resource_type, ResourceType::from_code, "resource type")?,
            pattern_type: one(
                it.resource_pattern_type,
                PatternType::from_code,
                "pattern type",
            )?,
            name: it.resource_name,
        },
        entry: AclEntry {
            principal: it.principal,
            host: it.host,
            operation: one(it.operation, Operation::from_code, "operation")?,
            permission: one(it.permission_type, Permission::from_code, "permission type")?,
        },
    })
}

fn filter(it: DeleteAclsFilter) -> Result<AclFilter, AdminError> {
    Ok(AclFilter {
        resource_type: one_or_any(
            it.resource_type_filter,
            ResourceType::from_code,
            "resource type",
        )?,
        pattern: match it.pattern_type_filter {
            ANY => PatternFilter::Any,
            MATCH => PatternFilter::Match,
            code => PatternFilter::Only(one(code, PatternType::from_code, "pattern type")?),
        },
        name: it.resource_name_filter,
        principal: it.principal_filter,
        host: it.host_filter,
        operation: one_or_any(it.operation, Operation::from_code, "operation")?,
        permission: one_or_any(it.permission_type, Permission::from_code, "permission type")?,
    })
}

fn one<T>(code: i8, parse: fn(i8) -> Option<T>, what: &str) -> Result<T, AdminError> {
    parse(code)
        .ok_or_else(|| AdminError::Invalid(format!("no ACL can have the {what} {code}").into()))
}

fn one_or_any<T>(
    code: i8,
    parse: fn(i8) -> Option<T>,
    what: &str,
) -> Result<Option<T>, AdminError> {
    (code != ANY).then(|| one(code, parse, what)).transpose()
}
