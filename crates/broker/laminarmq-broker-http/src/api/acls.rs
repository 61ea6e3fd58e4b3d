//! Lists, creates, deletes and explains ACLs.

use super::call::Call;
use super::gateway::only;
use super::operation::{Json, NoParameters};
use super::problem::Problem;
use laminarmq_broker_node::cluster::control::Request;
use laminarmq_broker_node::cluster::control::explain::{
    self, ExplainRequest, Question, Reason, Rule,
};
use laminarmq_broker_services::security::explain::flaw;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::create_acls::AclCreation;
use laminarmq_kafka::messages::delete_acls::DeleteAclsFilter;
use laminarmq_kafka::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use laminarmq_metadata::CLUSTER_RESOURCE;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The code with which a filter selects all.
const ANY: i8 = 1;

/// Defines names for the codes of Kafka's protocol.
macro_rules! names {
    ($name:ident: $($variant:ident = $code:literal),+) => {
        #[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "snake_case")]
        #[schemars(inline)]
        enum $name { $($variant = $code),+ }

        impl $name {
            fn of(code: i8) -> Option<Self> {
                [$(Self::$variant),+].into_iter().find(|known| *known as i8 == code)
            }
        }
    };
}

names!(ResourceType: Topic = 2, Group = 3, Cluster = 4, TransactionalId = 5, DelegationToken = 6, User = 7);
names!(Pattern: Literal = 3, Prefixed = 4);
names!(Permission: Deny = 2, Allow = 3);
names!(Operation: All = 2, Read = 3, Write = 4, Create = 5, Delete = 6, Alter = 7, Describe = 8, ClusterAction = 9, DescribeConfigs = 10,
    AlterConfigs = 11, IdempotentWrite = 12, CreateTokens = 13, DescribeTokens = 14, TwoPhaseCommit = 15);

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Acl {
    /// `User:NAME`, or `User:*` for all.
    principal: String,
    /// By default `allow`.
    permission: Option<Permission>,
    operation: Operation,
    resource_type: ResourceType,
    /// `*` stands for all. The cluster needs none.
    name: Option<String>,
    /// By default `literal`.
    pattern: Option<Pattern>,
    /// An IP address, a CIDR range, or by default `*`.
    host: Option<String>,
}

impl Acl {
    fn of(rule: Rule) -> Option<Self> {
        Some(Self {
            principal: rule.principal,
            permission: Permission::of(rule.permission),
            operation: Operation::of(rule.operation)?,
            resource_type: ResourceType::of(rule.resource_type)?,
            name: Some(rule.name),
            pattern: Pattern::of(rule.pattern_type),
            host: Some(rule.host),
        })
    }

    fn into_creation(self) -> AclCreation {
        let default_name = if self.resource_type == ResourceType::Cluster {
            CLUSTER_RESOURCE
        } else {
            ""
        };
        AclCreation {
            resource_type: self.resource_type as i8,
            resource_name: self.name.unwrap_or_else(|| default_name.to_owned()),
            resource_pattern_type: self.pattern.unwrap_or(Pattern::Literal) as i8,
            principal: self.principal,
            host: self.host.unwrap_or_else(|| "*".to_owned()),
            operation: self.operation as i8,
            permission_type: self.permission.unwrap_or(Permission::Allow) as i8,
        }
    }
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Acls {
    acls: Vec<Acl>,
    /// The denials among them that can never match.
    flaws: Vec<Flaw>,
}

#[derive(Serialize, JsonSchema)]
struct Flaw {
    acl: Acl,
    reason: String,
}

pub(super) async fn list(call: Call, _: NoParameters, (): ()) -> Result<Json<Acls>, Problem> {
    let request = DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    let response = call.ask(3, &request).await?;
    Problem::check(response.error_code, response.error_message)?;
    let rules = response.resources.into_iter().flat_map(|resource| {
        resource.acls.into_iter().map(move |entry| Rule {
            resource_type: resource.resource_type,
            pattern_type: resource.pattern_type,
            name: resource.resource_name.clone(),
            principal: entry.principal,
            host: entry.host,
            operation: entry.operation,
            permission: entry.permission_type,
        })
    });
    let rules = Vec::from_iter(rules);
    let flaws = rules.iter().filter_map(|rule| {
        Some(Flaw {
            reason: flaw(call.node(), rule)?,
            acl: Acl::of(rule.clone())?,
        })
    });
    Ok(Json(Acls {
        flaws: flaws.collect(),
        acls: rules.into_iter().filter_map(Acl::of).collect(),
    }))
}

pub(super) async fn create(
    call: Call,
    _: NoParameters,
    Json(acl): Json<Acl>,
) -> Result<(), Problem> {
    let request = CreateAclsRequest {
        creations: vec![acl.into_creation()],
    };
    let result = only(call.ask(3, &request).await?.results)?;
    Problem::check(result.error_code, result.error_message)
}

pub(super) async fn delete(call: Call, acl: Acl, (): ()) -> Result<(), Problem> {
    let rule = acl.into_creation();
    let filter = DeleteAclsFilter {
        resource_type_filter: rule.resource_type,
        resource_name_filter: Some(rule.resource_name),
        pattern_type_filter: rule.resource_pattern_type,
        principal_filter: Some(rule.principal),
        host_filter: Some(rule.host),
        operation: rule.operation,
        permission_type: rule.permission_type,
    };
    let request = DeleteAclsRequest {
        filters: vec![filter],
    };
    let result = only(call.ask(3, &request).await?.filter_results)?;
    Problem::check(result.error_code, result.error_message)?;
    let deleted = only(result.matching_acls).map_err(|_| {
        Problem::kafka(
            ErrorCode::RESOURCE_NOT_FOUND,
            Some("there is no such ACL".to_owned()),
        )
    })?;
    Problem::check(deleted.error_code, deleted.error_message)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Asked {
    /// `User:NAME`; by default the caller.
    principal: Option<String>,
    /// An IP address; by default that of the caller.
    host: Option<String>,
    operation: Operation,
    resource_type: ResourceType,
    #[serde(default)]
    name: String,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Explanation {
    principal: String,
    allowed: bool,
    /// If not, the request is served even if it is not allowed.
    enforced: bool,
    reason: Ground,
    acl: Option<Acl>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum Ground {
    NoLogins,
    SuperUser,
    Acl,
    NoAcl,
}

pub(super) async fn explain(
    call: Call,
    asked: Asked,
    (): (),
) -> Result<Json<Explanation>, Problem> {
    let host = asked
        .host
        .map(|host| host.parse())
        .transpose()
        .map_err(|_| Problem::invalid("the host is not an IP address"))?;
    let question = Question {
        principal: asked.principal,
        host,
        operation: asked.operation as i8,
        resource_type: asked.resource_type as i8,
        name: asked.name,
    };
    let decision: explain::Explanation = call
        .control(
            call.node().node_id,
            &Request::Explain(ExplainRequest::Decision(question)),
        )
        .await?;
    let (reason, acl) = match decision.reason {
        Reason::AuthorizerOff => (Ground::NoLogins, None),
        Reason::SuperUser => (Ground::SuperUser, None),
        Reason::Rule(rule) => (Ground::Acl, Acl::of(rule)),
        Reason::NoRule => (Ground::NoAcl, None),
    };
    Ok(Json(Explanation {
        principal: decision.principal,
        allowed: decision.is_allowed,
        enforced: decision.is_enforced,
        reason,
        acl,
    }))
}
