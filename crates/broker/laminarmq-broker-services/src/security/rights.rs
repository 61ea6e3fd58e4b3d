//! The rights of a caller, for clients that show what a user may do. No question here counts as a denial.

use crate::RequestContext;
use laminarmq_metadata::Image;
use laminarmq_metadata::access::{Op, Resource};
use laminarmq_types::access::{PatternType, Permission, ResourceType};
use std::collections::BTreeSet;

/// No valid name of a topic has it, so a denial of one name does not hide the rest of a prefix.
const AFTER_PREFIX: char = '?';

/// Names that stand for all resources of a type: a right on any resource is also a right on one of these.
pub fn representatives(
    context: RequestContext<'_>,
    image: &Image,
    resource_type: ResourceType,
) -> BTreeSet<String> {
    let principal = context.caller.principal.to_string();
    let grants = image.security().acls.iter().filter(|(pattern, entry)| {
        pattern.resource_type == resource_type
            && entry.permission == Permission::Allow
            && [principal.as_str(), "User:*"].contains(&entry.principal.as_str())
    });
    let names = grants.map(|(pattern, _)| match pattern.pattern_type {
        PatternType::Literal => pattern.name.clone(),
        PatternType::Prefixed => format!("{}{AFTER_PREFIX}", pattern.name),
    });
    // The empty name stands for the resources without an ACL of their own.
    names.chain([String::new()]).collect()
}

/// Whether a request with this operation would be served for at least one of the resources.
pub fn may_any<R: Resource + Copy>(
    context: RequestContext<'_>,
    image: &Image,
    operation: impl Op,
    resources: &[R],
) -> bool {
    resources
        .iter()
        .any(|resource| context.may_in(image, operation, *resource).is_some())
}
