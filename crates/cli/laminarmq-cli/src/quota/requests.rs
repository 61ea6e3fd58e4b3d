//! Reads and changes quotas with Kafka's requests, so the commands work with Kafka too.

use std::collections::BTreeMap;

use laminarmq_client::{Client, ClientError};
use laminarmq_kafka::messages::alter_client_quotas::{self, OpData};
use laminarmq_kafka::messages::describe_client_quotas::{ComponentData, EntityData, EntryData};
use laminarmq_kafka::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use laminarmq_kafka::{ErrorCode, Float64};
use serde_json::Value;

use super::entity::{Entity, Name};

pub(super) const PRODUCE: &str = "producer_byte_rate";
pub(super) const CONSUME: &str = "consumer_byte_rate";
pub(super) const REQUESTS: &str = "request_percentage";

const USER: &str = "user";
const CLIENT_ID: &str = "client-id";

const MATCH_EXACT: i8 = 0;
const MATCH_DEFAULT: i8 = 1;

#[derive(Debug)]
pub(crate) struct Quota {
    pub(crate) entity: Entity,
    pub(crate) values: BTreeMap<String, f64>,
}

impl Quota {
    pub(super) fn json(&self) -> Value {
        let mut json = self.entity.json();
        let value = |key: &str| self.values.get(key).copied();
        for key in [PRODUCE, CONSUME] {
            json.insert(key.to_owned(), value(key).map(whole).into());
        }
        json.insert(REQUESTS.to_owned(), value(REQUESTS).into());
        Value::Object(json)
    }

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

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "it saturates"
)]
pub(super) fn whole(bytes: f64) -> u64 {
    bytes.round() as u64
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
pub(crate) async fn describe(client: &Client, filter: &Entity) -> Result<Vec<Quota>, ClientError> {
    let components = parts(filter).map(|part| ComponentData {
        entity_type: part.entity_type,
        match_type: (part.entity_name.as_ref()).map_or(MATCH_DEFAULT, |_| MATCH_EXACT),
        match_name: part.entity_name,
    });
    let request = DescribeClientQuotasRequest {
        components: components.collect(),
        strict: false,
    };
    let response = client.ask(&request).await?;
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
pub(crate) async fn alter(
    client: &Client,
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
    let (code, message) = match client.ask(&request).await?.entries.pop() {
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
