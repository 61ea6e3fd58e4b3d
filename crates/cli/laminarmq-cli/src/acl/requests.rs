//! Reads and changes ACLs, with Kafka's requests.

use laminarmq_client::{Client, ClientError};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::create_acls::AclCreation;
use laminarmq_kafka::messages::delete_acls::DeleteAclsFilter;
use laminarmq_kafka::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use super::rule::{Acl, Pattern};

/// In a filter, the code that selects all values.
const ANY: i8 = 1;

/// The limit of laminarmq and of Kafka.
const ACLS_PER_REQUEST: usize = 10_000;

/// Returns all ACLs, sorted.
pub(crate) async fn list(client: &Client) -> Result<Vec<Acl>, ClientError> {
    let request = DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    let response = client.ask(&request).await?;
    check(
        "cannot list the ACLs",
        [(response.error_code, response.error_message)],
    )?;
    let mut acls = Vec::new();
    for resource in response.resources {
        let pattern = Pattern {
            resource_type: resource.resource_type,
            name: resource.resource_name,
            pattern_type: resource.pattern_type,
        };
        acls.extend(resource.acls.into_iter().map(|entry| Acl {
            principal: entry.principal,
            pattern: pattern.clone(),
            permission: entry.permission_type,
            operation: entry.operation,
            host: entry.host,
        }));
    }
    acls.sort();
    Ok(acls)
}

pub(crate) async fn create(client: &Client, acls: &[Acl]) -> Result<(), ClientError> {
    let creation = |acl: &Acl| AclCreation {
        resource_type: acl.pattern.resource_type,
        resource_name: acl.pattern.name.clone(),
        resource_pattern_type: acl.pattern.pattern_type,
        principal: acl.principal.clone(),
        host: acl.host.clone(),
        operation: acl.operation,
        permission_type: acl.permission,
    };
    for (at, part) in acls.chunks(ACLS_PER_REQUEST).enumerate() {
        let creations = part.iter().map(creation).collect();
        let results = client.ask(&CreateAclsRequest { creations }).await?.results;
        let what = if at > 0 || results.iter().any(|it| it.error_code.is_none()) {
            "only some of the ACLs were created"
        } else {
            "cannot create the ACLs"
        };
        check(
            what,
            results
                .into_iter()
                .map(|it| (it.error_code, it.error_message)),
        )?;
    }
    Ok(())
}

/// Deletes exactly these ACLs, and no others that were created since they were listed. Denials go last.
pub(crate) async fn delete(client: &Client, acls: &[Acl]) -> Result<(), ClientError> {
    let filter = |acl: &&Acl| DeleteAclsFilter {
        resource_type_filter: acl.pattern.resource_type,
        resource_name_filter: Some(acl.pattern.name.clone()),
        pattern_type_filter: acl.pattern.pattern_type,
        principal_filter: Some(acl.principal.clone()),
        host_filter: Some(acl.host.clone()),
        operation: acl.operation,
        permission_type: acl.permission,
    };
    let mut acls = Vec::from_iter(acls);
    acls.sort_by_key(|it| it.denies());
    for part in acls.chunks(ACLS_PER_REQUEST) {
        let filters = part.iter().map(filter).collect();
        for result in client
            .ask(&DeleteAclsRequest { filters })
            .await?
            .filter_results
        {
            let matching = result.matching_acls.into_iter();
            let errors = matching.map(|it| (it.error_code, it.error_message));
            let errors = errors.chain([(result.error_code, result.error_message)]);
            check("cannot delete all of the ACLs", errors)?;
        }
    }
    Ok(())
}

fn check(
    what: &str,
    results: impl IntoIterator<Item = (ErrorCode, Option<String>)>,
) -> Result<(), ClientError> {
    let failed = results.into_iter().find(|(code, _)| !code.is_none());
    failed.map_or(Ok(()), |(code, message)| {
        Err(ClientError::refused(what, code, message))
    })
}
