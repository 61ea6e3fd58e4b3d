//! Reads, changes and explains ACLs.

use std::collections::BTreeSet;

use laminarmq_control::explain::{ExplainRequest, Explanation, Question, Rule};
use laminarmq_control::messages::Request;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::create_acls::AclCreation;
use laminarmq_kafka::messages::delete_acls::DeleteAclsFilter;
use laminarmq_kafka::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use super::rule::{Acl, Pattern};
use crate::{Admin, ClientError};

/// In a filter, the code that selects all values.
const ANY: i8 = 1;

/// The limit of laminarmq and of Kafka.
const ACLS_PER_REQUEST: usize = 10_000;

/// Returns all ACLs, sorted.
pub async fn list(admin: &Admin) -> Result<Vec<Acl>, ClientError> {
    let request = DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    let response = admin.ask(&request).await?;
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

pub async fn create(admin: &Admin, acls: &[Acl]) -> Result<(), ClientError> {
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
        let results = admin.ask(&CreateAclsRequest { creations }).await?.results;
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

/// Deletes exactly these ACLs, and no others that were created since they were listed. Denials go last. Returns how many of them existed.
pub async fn delete(admin: &Admin, acls: &[Acl]) -> Result<usize, ClientError> {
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
    let mut deleted = 0;
    for part in acls.chunks(ACLS_PER_REQUEST) {
        let filters = part.iter().map(filter).collect();
        for result in admin
            .ask(&DeleteAclsRequest { filters })
            .await?
            .filter_results
        {
            deleted += result.matching_acls.len();
            let matching = result.matching_acls.into_iter();
            let errors = matching.map(|it| (it.error_code, it.error_message));
            let errors = errors.chain([(result.error_code, result.error_message)]);
            check("cannot delete all of the ACLs", errors)?;
        }
    }
    Ok(deleted)
}

/// A node decides, with the authorizer that decides its requests.
pub async fn explain(admin: &Admin, question: Question) -> Result<Explanation, ClientError> {
    let request = Request::Explain(ExplainRequest::Decision(question));
    admin.control_any(&request).await
}

/// An ACL that can never match.
#[derive(Debug, Clone, thiserror::Error)]
#[error(
    "the {} {} on {} for `{}` can never match",
    if .acl.denies() { "denial of" } else { "right to" },
    super::operation_word(.acl.operation),
    .acl.pattern.text(),
    .acl.principal
)]
pub struct Flaw {
    pub acl: Acl,
    pub reason: String,
}

/// The flaws of those of these stored ACLs that have one. Kafka cannot tell, and then there are none.
pub async fn stored_flaws(admin: &Admin, acls: &[Acl]) -> Vec<Flaw> {
    if !acls.iter().any(Acl::denies) {
        return Vec::new();
    }
    let request = Request::Explain(ExplainRequest::StoredFlaws);
    let stored: Vec<(Rule, String)> = admin.control_any(&request).await.unwrap_or_default();
    let flaws = stored.into_iter().map(|(rule, reason)| Flaw {
        acl: rule.into(),
        reason,
    });
    flaws.filter(|flaw| acls.contains(&flaw.acl)).collect()
}

/// The first flaw of ACLs that are not stored yet.
pub async fn first_flaw(admin: &Admin, acls: &BTreeSet<Acl>) -> Option<Flaw> {
    // Each request takes a connection, and a flaw is in the user or in the resource.
    let mut users = BTreeSet::new();
    let mut patterns = BTreeSet::new();
    for acl in acls {
        if !acl.denies() && has_plain_names(acl) {
            continue;
        }
        // A group may have such a name, but a denial that misses its groups would go unnoticed.
        if acl.denies() && acl.pattern.resource_type != super::TOPIC && acl.pattern.has_star() {
            let (acl, reason) = (acl.clone(), STAR.to_owned());
            return Some(Flaw { acl, reason });
        }
        let has_new_user = users.insert(&acl.principal);
        if !patterns.insert(&acl.pattern) && !has_new_user {
            continue;
        }
        let request = Request::Explain(ExplainRequest::Flaw(acl.into()));
        let response = admin.control_any::<Option<String>>(&request).await;
        if let Some(reason) = response.unwrap_or_else(|_| star_in_topic(acl)) {
            let acl = acl.clone();
            return Some(Flaw { acl, reason });
        }
    }
    None
}

const STAR: &str = "`*` is a wildcard only as a whole literal name; use a prefix without `*`";

/// Such names have no flaw.
fn has_plain_names(acl: &Acl) -> bool {
    let is_plain = |name: &str| {
        let is_usual = |letter: char| letter.is_ascii_alphanumeric() || "._-@".contains(letter);
        name == super::WILDCARD || name.chars().all(is_usual)
    };
    let pattern = &acl.pattern;
    acl.user().is_some_and(is_plain)
        && (pattern.resource_type != super::TOPIC
            || (is_plain(&pattern.name) && !pattern.has_star()))
}

/// The only flaw that is known without the help of the broker.
fn star_in_topic(acl: &Acl) -> Option<String> {
    (acl.pattern.resource_type == super::TOPIC && acl.pattern.has_star()).then(|| STAR.to_owned())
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
