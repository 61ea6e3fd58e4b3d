//! Writes users, ACLs and quotas. An ACL that is a part of a role of a user appears as that role.

use std::collections::{BTreeMap, BTreeSet};

use laminarmq_admin::acls::{
    Acl, CLUSTER, PREFIXED, USER_PREFIX, WILDCARD, operation_word, principal,
};
use laminarmq_admin::quotas::{Entity, Name, Quota};
use laminarmq_text::failure::Failure;

use super::Document;
use crate::acl::rule::principal_argument;
use crate::apply::file::access::{ROLES, entity_of, is_expressible, is_expressible_entity};
use crate::apply::state::State;
use crate::quota::LIMITS;

/// Fails if the caller may not read one of them, because an export that lacks them would look complete.
pub(super) fn add(document: &mut Document, state: &State) -> Result<(), Failure> {
    let users = state.users.as_ref().map_err(Clone::clone)?;
    let listed = state.acls.as_ref().map_err(Clone::clone)?;
    let quotas = state.quotas.as_ref().map_err(Clone::clone)?;
    let mut quotas = BTreeMap::from_iter(quotas.iter().map(|quota| (quota.entity.clone(), quota)));
    let mut by_user = BTreeMap::<&str, BTreeSet<Acl>>::new();
    for acl in listed.iter().flatten() {
        match acl.user().filter(|_| is_expressible(acl)) {
            Some(user) => {
                by_user.entry(user).or_default().insert(acl.clone());
            }
            None => document.omit(format_args!("the ACL to {}", acl.text())),
        }
    }
    let mut variables = BTreeSet::new();
    for user in users.keys().filter(|user| !state.is_of_broker(user)) {
        document.table("users", &principal_argument(user));
        document.set("password-env", variable(user, &mut variables));
        if let Some(acls) = by_user.get_mut(user.as_str()) {
            add_roles(document, user, acls);
        }
        if let Some(quota) = quotas.remove(&entity_of(user)) {
            add_limits(document, "quota.", quota);
        }
    }
    for (user, acls) in &by_user {
        add_acls(document, user, acls);
    }
    for (entity, quota) in &quotas {
        if !is_expressible_entity(entity) {
            document.omit(format_args!("the quota of {entity}"));
            continue;
        }
        document.header("[[quotas]]");
        add_entity(document, entity);
        add_limits(document, "", quota);
    }
    Ok(())
}

/// Users such as `a-b` and `a.b` must not share a password.
fn variable(user: &str, taken: &mut BTreeSet<String>) -> String {
    let mut stem = user
        .to_ascii_uppercase()
        .replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    if stem.starts_with(|letter: char| letter.is_ascii_digit()) || stem.starts_with("LAMINARMQ") {
        stem.insert_str(0, "USER_");
    }
    let mut name = format!("{stem}_PASSWORD");
    let mut number = 1;
    while !taken.insert(name.clone()) {
        number += 1;
        name = format!("{stem}_PASSWORD_{number}");
    }
    name
}

/// Removes from `acls` those that the roles say.
fn add_roles(document: &mut Document, user: &str, acls: &mut BTreeSet<Acl>) {
    let mut said = BTreeSet::new();
    for role in &ROLES {
        let mut names = BTreeSet::new();
        for acl in acls
            .iter()
            .filter(|acl| acl.pattern.resource_type == role.resource_type)
        {
            let star = if acl.pattern.pattern_type == PREFIXED {
                WILDCARD
            } else {
                ""
            };
            let name = format!("{}{star}", acl.pattern.name);
            let of_role = role.acls(user, &name);
            if of_role.is_subset(acls) {
                said.extend(of_role);
                names.insert(name);
            }
        }
        if !names.is_empty() {
            document.set(role.key, Vec::from_iter(names));
        }
    }
    acls.retain(|acl| !said.contains(acl));
}

fn add_acls(document: &mut Document, user: &str, acls: &BTreeSet<Acl>) {
    let mut tables = BTreeMap::<_, Vec<String>>::new();
    for acl in acls {
        let operations = tables.entry((&acl.pattern, acl.denies(), &acl.host));
        operations.or_default().push(operation_word(acl.operation));
    }
    for ((pattern, denies, host), operations) in tables {
        document.header("[[acls]]");
        document.set("principal", principal_argument(user));
        document.set("operation", operations);
        let kind = pattern.type_word();
        if pattern.resource_type == CLUSTER {
            document.set(&kind, true);
        } else if pattern.pattern_type == PREFIXED {
            document.set(&format!("{kind}-prefix"), pattern.name.as_str());
        } else {
            document.set(&kind, pattern.name.as_str());
        }
        if host != WILDCARD {
            document.set("host", host.as_str());
        }
        if denies {
            document.set("deny", true);
        }
    }
}

fn add_entity(document: &mut Document, entity: &Entity) {
    for (key, name) in [
        ("principal", &entity.user),
        ("client-id", &entity.client_id),
    ] {
        match name {
            // The reader removes one such prefix.
            Some(Name::Exact(name)) if key == "principal" && name.starts_with(USER_PREFIX) => {
                document.set(key, principal(name));
            }
            Some(Name::Exact(name)) => document.set(key, name.as_str()),
            Some(Name::Default) => document.set(&format!("default-{key}"), true),
            None => {}
        }
    }
}

fn add_limits(document: &mut Document, prefix: &str, quota: &Quota) {
    for (name, value) in &quota.values {
        match LIMITS.into_iter().find(|limit| limit.name == name.as_str()) {
            Some(limit) => {
                document.set_typed(&format!("{prefix}{}", limit.flag), &(limit.print)(*value));
            }
            None => document.omit(format_args!("the limit {name} of {}", quota.entity)),
        }
    }
}
