//! Lists, creates, deletes and explains ACLs.

use super::call::Call;
use super::operation::{Json, NoParameters};
use super::problem::Problem;
use laminarmq_admin::acls::{self, CLUSTER_NAME, CreateError, Selection, USER_PREFIX, WILDCARD};
use laminarmq_control::explain::{Question, Reason};
use laminarmq_kafka::ErrorCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Each resource is multiplied by the operations and by the name of the user.
const GRANT_RESOURCES_MAX: usize = 100;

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
    fn of(acl: acls::Acl) -> Option<Self> {
        Some(Self {
            principal: acl.principal,
            permission: Permission::of(acl.permission),
            operation: Operation::of(acl.operation)?,
            resource_type: ResourceType::of(acl.pattern.resource_type)?,
            name: Some(acl.pattern.name),
            pattern: Pattern::of(acl.pattern.pattern_type),
            host: Some(acl.host),
        })
    }

    fn all(acls: Vec<acls::Acl>) -> Vec<Self> {
        acls.into_iter().filter_map(Self::of).collect()
    }

    fn with_defaults(self) -> acls::Acl {
        acls::Acl {
            principal: self.principal,
            pattern: pattern(
                self.resource_type,
                self.name,
                self.pattern.unwrap_or(Pattern::Literal),
            ),
            permission: self.permission.unwrap_or(Permission::Allow) as i8,
            operation: self.operation as i8,
            host: self.host.unwrap_or_else(|| WILDCARD.to_owned()),
        }
    }
}

fn pattern(resource_type: ResourceType, name: Option<String>, kind: Pattern) -> acls::Pattern {
    let of_cluster = (resource_type == ResourceType::Cluster).then(|| CLUSTER_NAME.to_owned());
    acls::Pattern {
        resource_type: resource_type as i8,
        name: name.or(of_cluster).unwrap_or_default(),
        pattern_type: kind as i8,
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
    let admin = call.admin();
    let all = acls::list(&admin).await?;
    let flaws = acls::stored_flaws(&admin, &all).await;
    let flaws = flaws.into_iter().filter_map(|flaw| {
        Some(Flaw {
            acl: Acl::of(flaw.acl)?,
            reason: flaw.reason,
        })
    });
    Ok(Json(Acls {
        flaws: flaws.collect(),
        acls: Acl::all(all),
    }))
}

pub(super) async fn create(
    call: Call,
    _: NoParameters,
    Json(acl): Json<Acl>,
) -> Result<(), Problem> {
    Ok(acls::create(&call.admin(), &[acl.with_defaults()]).await?)
}

pub(super) async fn delete(call: Call, acl: Acl, (): ()) -> Result<(), Problem> {
    if acls::delete(&call.admin(), &[acl.with_defaults()]).await? > 0 {
        return Ok(());
    }
    let detail = "there is no such ACL".to_owned();
    Err(Problem::kafka(ErrorCode::RESOURCE_NOT_FOUND, Some(detail)))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Grant {
    /// `User:NAME`, or `User:*` for all.
    principal: String,
    /// By default `allow`.
    permission: Option<Permission>,
    /// What a producer needs: write, describe and create on topics, and write and describe on transactional ids.
    #[serde(default)]
    produce: bool,
    /// What a consumer needs: read and describe on topics, and read on groups.
    #[serde(default)]
    consume: bool,
    /// To look at queues and their jobs, and change nothing: read and describe on topics, and describe on the groups of their names.
    #[serde(default)]
    inspect: bool,
    #[serde(default)]
    operations: Vec<Operation>,
    resources: Vec<Resource>,
    /// An IP address, a CIDR range, or by default `*`.
    host: Option<String>,
    #[serde(default)]
    dry_run: bool,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
struct Resource {
    resource_type: ResourceType,
    /// A name, a prefix followed by `*`, or `*` for all. The cluster needs none.
    name: Option<String>,
}

impl Resource {
    fn pattern(&self) -> acls::Pattern {
        let prefix = self.name.as_deref().and_then(|name| name.strip_suffix('*'));
        match prefix.filter(|prefix| !prefix.is_empty()) {
            Some(prefix) => pattern(
                self.resource_type,
                Some(prefix.to_owned()),
                Pattern::Prefixed,
            ),
            None => pattern(self.resource_type, self.name.clone(), Pattern::Literal),
        }
    }
}

impl Grant {
    fn selection(&self) -> Result<Selection, Problem> {
        if self.resources.len() > GRANT_RESOURCES_MAX {
            return Err(Problem::invalid(format!(
                "name at most {GRANT_RESOURCES_MAX} resources in one request"
            )));
        }
        let user = self.principal.strip_prefix(USER_PREFIX);
        let user = user.ok_or_else(|| Problem::invalid("write the principal as User:NAME"))?;
        let is_named = |known: &acls::Operation| {
            self.operations
                .iter()
                .any(|named| *named as i8 == *known as i8)
        };
        let is_known =
            |named: &Operation| acls::Operation::all().any(|known| known as i8 == *named as i8);
        if !self.operations.iter().all(is_known) {
            return Err(Problem::invalid(
                "no request needs the operations of delegation tokens or of two-phase commits",
            ));
        }
        Ok(Selection {
            users: vec![user.to_owned()],
            produce: self.produce,
            consume: self.consume,
            inspect: self.inspect,
            operations: acls::Operation::all().filter(is_named).collect(),
            patterns: self.resources.iter().map(Resource::pattern).collect(),
            hosts: Vec::from_iter(self.host.clone()),
        })
    }
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Granted {
    /// In a dry run, those that would be created.
    created: Vec<Acl>,
    existing: Vec<Acl>,
}

pub(super) async fn grant(
    call: Call,
    _: NoParameters,
    Json(grant): Json<Grant>,
) -> Result<Json<Granted>, Problem> {
    let selection = grant.selection()?;
    let permission = grant.permission.unwrap_or(Permission::Allow) as i8;
    let admin = call.admin();
    let planned = acls::plan_create(&admin, &selection, permission).await;
    let plan = planned.map_err(|error| match error {
        CreateError::Incomplete(incomplete) => Problem::invalid(incomplete.to_string()),
        CreateError::Flaw(flaw) => Problem::invalid(format!("{flaw}: {}", flaw.reason)),
        CreateError::Client(error) => error.into(),
    })?;
    if !grant.dry_run {
        plan.apply(&admin).await?;
    }
    Ok(Json(Granted {
        created: Acl::all(plan.new),
        existing: Acl::all(plan.existing),
    }))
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
    let decision = acls::explain(&call.admin(), question).await?;
    let (reason, acl) = match decision.reason {
        Reason::AuthorizerOff => (Ground::NoLogins, None),
        Reason::SuperUser => (Ground::SuperUser, None),
        Reason::Rule(rule) => (Ground::Acl, Acl::of(rule.into())),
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
