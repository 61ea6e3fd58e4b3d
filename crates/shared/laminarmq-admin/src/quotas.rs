//! Quotas: limits of bytes and requests, for users and client ids.

use std::collections::BTreeMap;
use std::fmt;

use laminarmq_kafka::messages::alter_client_quotas::{self, OpData};
use laminarmq_kafka::messages::describe_client_quotas::{ComponentData, EntityData, EntryData};
use laminarmq_kafka::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use laminarmq_kafka::{ErrorCode, Float64};
use serde_json::Value;

use crate::{Admin, ClientError};

pub const PRODUCE: &str = "producer_byte_rate";
pub const CONSUME: &str = "consumer_byte_rate";
pub const REQUESTS: &str = "request_percentage";

const USER: &str = "user";
const CLIENT_ID: &str = "client-id";

const MATCH_EXACT: i8 = 0;
const MATCH_DEFAULT: i8 = 1;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Name {
    Default,
    Exact(String),
}

/// To whom a quota applies.
#[derive(Debug, Default, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entity {
    pub user: Option<Name>,
    pub client_id: Option<Name>,
}

impl Entity {
    /// The user and the client id: each is a name, `true` for the default, or null. Mirrors store this, so it never changes.
    pub fn identity(&self) -> [Value; 2] {
        [&self.user, &self.client_id].map(|part| match part {
            Some(Name::Exact(name)) => name.as_str().into(),
            Some(Name::Default) => true.into(),
            None => Value::Null,
        })
    }
}

impl Name {
    pub fn exact(&self) -> Option<String> {
        match self {
            Self::Default => None,
            Self::Exact(name) => Some(name.clone()),
        }
    }
}

impl fmt::Display for Entity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [("user", &self.user), ("client id", &self.client_id)];
        let parts = parts.into_iter().filter_map(|(kind, name)| {
            Some(match name.as_ref()? {
                Name::Default => format!("the default {kind}"),
                Name::Exact(name) => format!("the {kind} `{}`", name.escape_debug()),
            })
        });
        f.write_str(&parts.collect::<Vec<_>>().join(" with "))
    }
}

#[derive(Debug)]
pub struct Quota {
    pub entity: Entity,
    pub values: BTreeMap<String, f64>,
}

impl Quota {
    /// Returns `None` for other entities of Kafka, such as IP addresses.
    fn of(entry: EntryData) -> Option<Self> {
        let mut entity = Entity::default();
        for part in entry.entity {
            let name = Some(part.entity_name.map_or(Name::Default, Name::Exact));
            match part.entity_type.as_str() {
                USER => entity.user = name,
                CLIENT_ID => entity.client_id = name,
                _ => return None,
            }
        }
        let values = entry.values.into_iter().map(|it| (it.key, it.value.0));
        let values = values.collect();
        Some(Self { entity, values })
    }
}

fn parts(entity: &Entity) -> impl Iterator<Item = EntityData> {
    let parts = [(USER, &entity.user), (CLIENT_ID, &entity.client_id)];
    parts.into_iter().filter_map(|(kind, name)| {
        Some(EntityData {
            entity_type: kind.to_owned(),
            entity_name: name.as_ref()?.exact(),
        })
    })
}

/// Returns the quotas whose entities have at least the parts of `filter`, sorted.
pub async fn describe(admin: &Admin, filter: &Entity) -> Result<Vec<Quota>, ClientError> {
    let components = parts(filter).map(|part| ComponentData {
        entity_type: part.entity_type,
        match_type: (part.entity_name.as_ref()).map_or(MATCH_DEFAULT, |_| MATCH_EXACT),
        match_name: part.entity_name,
    });
    let request = DescribeClientQuotasRequest {
        components: components.collect(),
        strict: false,
    };
    let response = admin.ask(&request).await?;
    if !response.error_code.is_none() {
        let code = response.error_code;
        let message = response.error_message;
        return Err(ClientError::refused("cannot list quotas", code, message));
    }
    let entries = response.entries.into_iter().flatten();
    let mut quotas: Vec<_> = entries.filter_map(Quota::of).collect();
    quotas.sort_by(|one, other| one.entity.cmp(&other.entity));
    Ok(quotas)
}

/// Sets limits, and deletes those without a value. Returns the limits that it has set.
pub async fn alter(
    admin: &Admin,
    entity: Entity,
    changes: &[(&str, Option<f64>)],
) -> Result<Quota, ClientError> {
    let ops = changes.iter().map(|(key, value)| OpData {
        key: (*key).to_owned(),
        value: Float64(value.unwrap_or_default()),
        remove: value.is_none(),
    });
    let request = AlterClientQuotasRequest {
        entries: vec![alter_client_quotas::EntryData {
            entity: parts(&entity).collect(),
            ops: ops.collect(),
        }],
        validate_only: false,
    };
    let (code, message) = match admin.ask(&request).await?.entries.pop() {
        Some(result) => (result.error_code, result.error_message),
        None => (ErrorCode::UNKNOWN_SERVER_ERROR, None),
    };
    if !code.is_none() {
        let what = format!("cannot change the quota of {entity}");
        return Err(ClientError::refused(what, code, message));
    }
    let values = changes.iter();
    let values = values.filter_map(|(key, value)| Some(((*key).to_owned(), (*value)?)));
    let values = values.collect();
    Ok(Quota { entity, values })
}

#[derive(Debug)]
pub struct DeletePlan {
    /// The limits that would be deleted, with their present values.
    pub quota: Quota,
}

/// Without `keys`, it selects all limits of the entity.
pub async fn plan_delete(
    admin: &Admin,
    entity: Entity,
    keys: &[&str],
) -> Result<DeletePlan, ClientError> {
    let present = describe(admin, &entity).await?;
    Ok(DeletePlan::of(&present, entity, keys))
}

impl DeletePlan {
    pub fn of(present: &[Quota], entity: Entity, keys: &[&str]) -> Self {
        let quota = present.iter().find(|quota| quota.entity == entity);
        let mut values = quota.map(|quota| quota.values.clone()).unwrap_or_default();
        values.retain(|key, _| keys.is_empty() || keys.contains(&key.as_str()));
        Self {
            quota: Quota { entity, values },
        }
    }

    pub async fn apply(&self, admin: &Admin) -> Result<(), ClientError> {
        let changes = Vec::from_iter(self.quota.values.keys().map(|key| (key.as_str(), None)));
        alter(admin, self.quota.entity.clone(), &changes)
            .await
            .map(drop)
    }
}
