//! Lists, creates and deletes ACLs.
//!
//! A request that needs several commands never allows more in between than before or afterwards: denials are created first, and
//! deleted last.

mod validate;

use super::access::{Cluster, Permit, op};
use super::administration::{AdminError, Entry, catch_up, commit_all};
use crate::security::limits::administration::ACL_COMPARISONS_MAX;
use crate::{ChangeError, RequestContext};
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_metadata::{
    ACLS_BYTES_MAX, ACLS_MAX, Acl, AclCommand, AclEntry, AclFilter, Acls, ResourcePattern,
    SecurityCommand,
};
use laminarmq_types::ShardError;
use laminarmq_types::access::Permission;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A part of a request, unless the protocol has rejected it already.
type Parsed<T> = Result<T, AdminError>;

/// The ACLs that a filter has selected, each with the result of its deletion.
pub type Deleted = Result<Vec<(Acl, Result<(), AdminError>)>, AdminError>;

/// ACLs on a node that does not read them would only seem to protect. An operator who names the anonymous super user knows that.
pub fn check_enabled(context: RequestContext<'_>) -> Result<(), AdminError> {
    let config = &context.node.config;
    if config.has_logins() || config.security.trusts_anonymous() {
        Ok(())
    } else {
        Err(AdminError::NoAuthorizer)
    }
}

/// Returns the selected ACLs, sorted by their patterns.
pub fn describe(
    context: RequestContext<'_>,
    _: Permit<op::Describe, Cluster>,
    filter: AclFilter,
) -> Vec<Acl> {
    let image = context.node.image();
    let filter = validate::filter(filter);
    let candidates = image.security().acls.candidates(&filter);
    let selected = candidates.filter(|(pattern, entry)| filter.selects(pattern, entry));
    selected.map(owned).collect()
}

/// Returns the results in the order of the ACLs. Creating one that exists succeeds.
pub async fn create(
    context: RequestContext<'_>,
    _: Permit<op::Alter, Cluster>,
    acls: Vec<Parsed<Acl>>,
) -> Vec<Result<(), AdminError>> {
    let acls: Vec<_> = acls
        .into_iter()
        .map(|it| validate::acl(context.node, it?))
        .collect();
    let changes = ordered(Verb::Create, acls.iter().flatten());
    let results = commit(context, changes).await;
    let result = |acl: &Parsed<Acl>| results[acl.as_ref().map_err(Clone::clone)?].clone();
    acls.iter().map(result).collect()
}

/// Returns the results in the order of the filters. An ACL that several of them select is in the result of each.
pub async fn delete(
    context: RequestContext<'_>,
    _: Permit<op::Alter, Cluster>,
    filters: Vec<Parsed<AclFilter>>,
) -> Result<Vec<Deleted>, AdminError> {
    catch_up(context).await?;
    let acls = Arc::clone(&context.node.image().security().acls);
    let selected = blocking(move || select(&acls, filters)).await;
    let selected = selected.ok_or(ChangeError::Refused(ShardError::Closing))??;
    let changes = ordered(Verb::Delete, selected.iter().flatten().flatten());
    let results = commit(context, changes).await;
    let with_result = |acl: &Acl| (acl.clone(), results[acl].clone());
    let deleted = selected.iter().map(|acls| match acls {
        Ok(acls) => Ok(acls.iter().map(with_result).collect()),
        Err(error) => Err(error.clone()),
    });
    Ok(deleted.collect())
}

/// The time and the size of the result are bounded, however the filters overlap. A single filter always fits.
fn select(
    acls: &Acls,
    filters: Vec<Parsed<AclFilter>>,
) -> Result<Vec<Parsed<Vec<Acl>>>, AdminError> {
    let mut comparisons = 0;
    let mut count = 0;
    let mut bytes = 0;
    let mut selected = Vec::with_capacity(filters.len());
    for filter in filters {
        let found = filter.map(validate::filter).map(|filter| {
            let candidates = acls.candidates(&filter).inspect(|_| comparisons += 1);
            let found = candidates.filter(|(pattern, entry)| filter.selects(pattern, entry));
            found.map(owned).collect::<Vec<_>>()
        });
        count += found.as_ref().map_or(0, Vec::len);
        bytes += found.iter().flatten().map(Acl::bytes).sum::<usize>();
        if comparisons > ACL_COMPARISONS_MAX || count > ACLS_MAX || bytes > ACLS_BYTES_MAX {
            let why = "too many filters are broad or overlap, so nothing was deleted; send fewer in one request";
            return Err(AdminError::Invalid(why.into()));
        }
        selected.push(found);
    }
    Ok(selected)
}

fn owned((pattern, entry): (&ResourcePattern, &AclEntry)) -> Acl {
    let pattern = pattern.clone();
    let entry = entry.clone();
    Acl { pattern, entry }
}

#[derive(Debug, Clone, Copy)]
enum Verb {
    Create,
    Delete,
}

#[derive(Debug)]
struct Change<'a>(Verb, &'a Acl);

impl Entry for Change<'_> {
    fn bytes(&self) -> usize {
        self.1.bytes()
    }

    fn describe(&self) -> (String, String) {
        let Self(verb, Acl { pattern, entry }) = self;
        let verb = match verb {
            Verb::Create => "create",
            Verb::Delete => "delete",
        };
        let change = format!(
            "{verb} ACL: {:?} {:?}, pattern {:?}, host {}, principal {}",
            entry.permission, entry.operation, pattern.pattern_type, entry.host, entry.principal
        );
        let resource = format!("{:?}:{}", pattern.resource_type, pattern.name);
        (resource, change)
    }
}

/// Each ACL once, and first those whose change takes rights away.
fn ordered<'a>(verb: Verb, acls: impl Iterator<Item = &'a Acl>) -> Vec<Change<'a>> {
    let granting = match verb {
        Verb::Create => Permission::Allow,
        Verb::Delete => Permission::Deny,
    };
    let ranked = acls.map(|it| (it.entry.permission == granting, it));
    let sorted = ranked.collect::<BTreeSet<_>>().into_iter();
    sorted.map(|(_, acl)| Change(verb, acl)).collect()
}

async fn commit<'a>(
    context: RequestContext<'_>,
    changes: Vec<Change<'a>>,
) -> BTreeMap<&'a Acl, Result<(), AdminError>> {
    let results = commit_all(context, &changes, command).await;
    changes.iter().map(|it| it.1).zip(results).collect()
}

fn command(changes: &[Change<'_>]) -> SecurityCommand {
    let acls = changes.iter().map(|it| it.1.clone()).collect();
    SecurityCommand::Acls(match changes[0].0 {
        Verb::Create => AclCommand::Create(acls),
        Verb::Delete => AclCommand::Delete(acls),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_types::access::{Operation, PatternType, ResourceType};

    #[test]
    fn rights_are_taken_before_others_are_granted() {
        let acl = |(name, permission): (&str, _)| Acl {
            pattern: ResourcePattern {
                resource_type: ResourceType::Topic,
                pattern_type: PatternType::Literal,
                name: name.to_owned(),
            },
            entry: AclEntry {
                principal: "User:shop".to_owned(),
                host: "*".to_owned(),
                operation: Operation::Read,
                permission,
            },
        };
        let (allow, deny) = (Permission::Allow, Permission::Deny);
        let acls = [("a", allow), ("b", deny), ("c", allow), ("a", allow)].map(acl);
        for (verb, names) in [(Verb::Create, "bac"), (Verb::Delete, "acb")] {
            let changes = ordered(verb, acls.iter());
            let found: String = changes.iter().map(|it| &*it.1.pattern.name).collect();
            assert_eq!(found, names);
        }
    }
}
