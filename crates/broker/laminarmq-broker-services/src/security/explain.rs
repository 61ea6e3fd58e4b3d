//! Names the rule that decides a request, and the denials that decide none.

use super::access::{Cluster, op};
use super::denials;
use crate::{NodeContext, Principal, RequestContext};
use laminarmq_broker_node::cluster::control::ControlError;
use laminarmq_broker_node::cluster::control::explain::{
    ExplainRequest, Explanation, Question, Reason, Rule,
};
use laminarmq_metadata::access::{self, Enforcement, Subject};
use laminarmq_metadata::{Acl, AclEntry, CLUSTER_RESOURCE, ResourcePattern};
use laminarmq_types::access::{Operation, PatternType, Permission, ResourceType};
use serde_json::{Value, json};

pub(crate) fn handle(
    context: RequestContext<'_>,
    request: ExplainRequest,
) -> Result<Value, ControlError> {
    Ok(match request {
        ExplainRequest::Decision(question) => json!(decision(context, &question)?),
        ExplainRequest::StoredFlaws => {
            context.permit(op::Describe, Cluster)?;
            let stored = denials::stored(context.node).into_iter();
            stored
                .map(|(acl, flaw)| json!((rule(acl), flaw.to_string())))
                .collect()
        }
        ExplainRequest::Flaw(rule) => {
            context.permit(op::Describe, Cluster)?;
            json!(flaw(context.node, &rule))
        }
    })
}

/// Says why, if this ACL can never match.
fn flaw(node: &NodeContext, rule: &Rule) -> Option<String> {
    let pattern = ResourcePattern {
        resource_type: ResourceType::from_code(rule.resource_type)?,
        pattern_type: PatternType::from_code(rule.pattern_type)?,
        name: rule.name.clone(),
    };
    let entry = AclEntry {
        principal: rule.principal.clone(),
        host: rule.host.clone(),
        operation: Operation::from_code(rule.operation)?,
        permission: Permission::from_code(rule.permission)?,
    };
    denials::flaw_of_any(node, &pattern, &entry).map(|it| it.to_string())
}

fn decision(context: RequestContext<'_>, question: &Question) -> Result<Explanation, ControlError> {
    let own_host = context.caller.address().map(|it| it.ip().to_canonical());
    let host = question.host.map(|it| it.to_canonical()).or(own_host);
    let principal = principal(context, question)?;
    if principal != context.caller.principal || host != own_host {
        context.permit(op::Describe, Cluster)?;
    }
    let operation = Operation::from_code(question.operation).filter(|it| *it != Operation::All);
    let operation = operation
        .ok_or_else(|| ControlError::refused("name one operation, such as Read or Write"))?;
    let resource = match ResourceType::from_code(question.resource_type) {
        Some(it @ ResourceType::Cluster) => (it, CLUSTER_RESOURCE),
        Some(it) => (it, question.name.as_str()),
        None => return Err(ControlError::refused("the type of resource is unknown")),
    };
    let subject = Subject {
        principal: &principal,
        address: host,
    };
    let authorizer = &context.node.security.authorizer;
    let reason = authorizer.explain(&context.node.image(), subject, operation, resource);
    Ok(Explanation {
        principal: principal.to_string(),
        host,
        is_allowed: reason.allows(),
        is_enforced: authorizer.enforcement() == Enforcement::Enforce,
        reason: match reason {
            access::Reason::Off => Reason::AuthorizerOff,
            access::Reason::SuperUser => Reason::SuperUser,
            access::Reason::Rule(acl) => Reason::Rule(rule(acl)),
            access::Reason::NoRule | access::Reason::Unprotected => Reason::NoRule,
        },
    })
}

fn principal(context: RequestContext<'_>, question: &Question) -> Result<Principal, ControlError> {
    let own = &context.caller.principal;
    let Some(text) = question
        .principal
        .as_ref()
        .filter(|it| **it != own.to_string())
    else {
        return Ok(own.clone());
    };
    let name = text.strip_prefix("User:");
    let name = name.ok_or_else(|| ControlError::refused("write the principal as User:NAME"))?;
    Ok(Principal::User(name.into()))
}

fn rule(Acl { pattern, entry }: Acl) -> Rule {
    Rule {
        resource_type: pattern.resource_type as i8,
        pattern_type: pattern.pattern_type as i8,
        name: pattern.name,
        principal: entry.principal,
        host: entry.host,
        operation: entry.operation as i8,
        permission: entry.permission as i8,
    }
}
