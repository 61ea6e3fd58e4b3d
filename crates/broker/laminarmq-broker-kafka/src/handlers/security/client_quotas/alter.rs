//! AlterClientQuotas: each entity gets all of its changes, or an error.

use super::{CLIENT_ID, IP, Rejection, USER, invalid, quoted};
use crate::handlers::error_codes;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::security::access::{Cluster, Permit, op};
use laminarmq_broker_services::security::limits::throttles::{
    QUOTA_ALTERATIONS_MAX, QUOTA_CHANGE_WAIT_MAX,
};
use laminarmq_broker_services::security::quotas::{self, Intent, QuotaError};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::alter_client_quotas::{EntityData, EntryData, EntryResult, OpData};
use laminarmq_kafka::messages::{AlterClientQuotasRequest, AlterClientQuotasResponse};
use laminarmq_metadata::{
    QUOTA_CHANGES_MAX, QUOTA_NAME_BYTES_MAX, QuotaChanges, QuotaEntity, QuotaKey, QuotaName,
    QuotaValue,
};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::timeout;

/// More parts or changes of an entity are never valid.
const PARTS_MAX: usize = 8;

/// Kafka has byte rates as 64-bit integers, and tolerates this error of rounding.
const FRACTION_MAX: f64 = 1e-6;

#[derive(Debug)]
struct Alteration {
    permit: Permit<op::AlterConfigs, Cluster>,
    entity: QuotaEntity,
    changes: QuotaChanges,
}

pub(crate) async fn alter(
    context: RequestContext<'_>,
    request: AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    let intent = if request.validate_only {
        Intent::Validate
    } else {
        Intent::Apply
    };
    let is_too_long = request.entries.len() > QUOTA_ALTERATIONS_MAX;
    let checked = request.entries.iter().map(|entry| {
        if is_too_long {
            invalid(format!("more than {QUOTA_ALTERATIONS_MAX} entities"))
        } else {
            check(context, entry, intent)
        }
    });
    let mut results: Vec<_> = checked.collect();
    reject_duplicates(&mut results);
    let mut timed_out = None;
    for results in results.chunks_mut(QUOTA_CHANGES_MAX) {
        let result = match &timed_out {
            Some(rejection) => Err(Rejection::clone(rejection)),
            None => apply(context, results, intent).await,
        };
        if let Err(rejection) = result {
            let valid = results.iter_mut().filter(|it| it.is_ok());
            valid.for_each(|it| *it = Err(rejection.clone()));
            timed_out = Some(rejection).filter(|it| it.0 == ErrorCode::REQUEST_TIMED_OUT);
        }
    }
    let entries = request.entries.into_iter().zip(results);
    let entries = entries.map(|(entry, result)| {
        let (error_code, error_message) = result.err().unzip();
        EntryResult {
            error_code: error_code.unwrap_or(ErrorCode::NONE),
            error_message,
            entity: entry.entity,
        }
    });
    AlterClientQuotasResponse {
        entries: entries.collect(),
        ..AlterClientQuotasResponse::default()
    }
}

/// Applies the valid alterations together.
async fn apply(
    context: RequestContext<'_>,
    checked: &[Result<Alteration, Rejection>],
    intent: Intent,
) -> Result<(), Rejection> {
    let Some(first) = checked.iter().flatten().next() else {
        return Ok(());
    };
    let changes: BTreeMap<_, _> = (checked.iter().flatten())
        .map(|it| (it.entity.clone(), it.changes.clone()))
        .collect();
    let altering = quotas::alter(context, first.permit, changes, intent);
    let Ok(result) = timeout(QUOTA_CHANGE_WAIT_MAX, altering).await else {
        let why = "timed out; the change may still be applied".to_owned();
        return Err((ErrorCode::REQUEST_TIMED_OUT, why));
    };
    result.map_err(|error| {
        let code = match error {
            QuotaError::Rejected(_) => ErrorCode::POLICY_VIOLATION,
            QuotaError::Unconfirmed(_) => ErrorCode::REQUEST_TIMED_OUT,
        };
        (code, error.to_string())
    })
}

fn check(
    context: RequestContext<'_>,
    entry: &EntryData,
    intent: Intent,
) -> Result<Alteration, Rejection> {
    let permit = context.permit_for(op::AlterConfigs, Cluster, &detail(entry, intent));
    Ok(Alteration {
        permit: permit.map_err(|it| (error_codes::denied(&it), it.to_string()))?,
        entity: entity(&entry.entity)?,
        changes: changes(&entry.ops)?,
    })
}

/// Describes an entry for the audit log.
fn detail(entry: &EntryData, intent: Intent) -> String {
    let parts = entry.entity.iter().take(PARTS_MAX).map(|part| {
        let name = part.entity_name.as_deref();
        let name = name.map_or_else(|| "default".to_owned(), quoted);
        format!("{:.40} {name}", part.entity_type)
    });
    let changes = entry.ops.iter().take(PARTS_MAX).map(|change| {
        if change.remove {
            format!("delete {:.40}", change.key)
        } else {
            format!("{:.40}={}", change.key, change.value.0)
        }
    });
    let only = (intent == Intent::Validate).then(|| "validate only".to_owned());
    let words: Vec<_> = only.into_iter().chain(parts).chain(changes).collect();
    words.join(", ")
}

fn reject_duplicates(results: &mut [Result<Alteration, Rejection>]) {
    let mut seen = BTreeSet::new();
    let entities = results.iter().flatten().map(|it| it.entity.clone());
    let repeated: BTreeSet<_> = entities.filter(|it| !seen.insert(it.clone())).collect();
    for result in results {
        if (result.as_ref()).is_ok_and(|it| repeated.contains(&it.entity)) {
            *result = invalid("the entity occurs more than once");
        }
    }
}

fn entity(parts: &[EntityData]) -> Result<QuotaEntity, Rejection> {
    let mut entity = QuotaEntity::default();
    for part in parts {
        let kind = part.entity_type.as_str();
        let place = match kind {
            USER => &mut entity.user,
            CLIENT_ID => &mut entity.client_id,
            IP => {
                return invalid(
                    "quotas for IP addresses are not supported; see --connections-per-address and --failed-logins of `laminarmq serve`",
                );
            }
            _ => {
                let kind = quoted(kind);
                return invalid(format!(
                    "unknown entity type {kind}: it must be user or client-id"
                ));
            }
        };
        let name = match part.entity_name.as_deref() {
            None => QuotaName::Default,
            Some(name) if (1..=QUOTA_NAME_BYTES_MAX).contains(&name.len()) => {
                QuotaName::Exact(name.into())
            }
            Some(_) => {
                return invalid(format!(
                    "the name of a {kind} must have 1 to {QUOTA_NAME_BYTES_MAX} bytes"
                ));
            }
        };
        if place.replace(name).is_some() {
            return invalid(format!("the entity type {kind} occurs more than once"));
        }
    }
    match parts {
        [] => invalid("the entity is empty: it needs a user, a client-id or both"),
        _ => Ok(entity),
    }
}

fn changes(ops: &[OpData]) -> Result<QuotaChanges, Rejection> {
    let mut changes = QuotaChanges::new();
    for op in ops {
        let key = match QuotaKey::from_name(&op.key) {
            Some(key) => key,
            // As in Kafka: what cannot be set is deleted already.
            None if op.remove => continue,
            None => {
                let key = quoted(&op.key);
                let keys = QuotaKey::ALL.map(QuotaKey::name).join(", ");
                return invalid(format!(
                    "the quota {key} is not supported; it must be one of {keys}"
                ));
            }
        };
        let change = (!op.remove).then(|| value(key, op.value.0));
        if changes.insert(key, change.transpose()?).is_some() {
            return invalid(format!("{} occurs more than once", key.name()));
        }
    }
    Ok(changes)
}

fn value(key: QuotaKey, number: f64) -> Result<QuotaValue, Rejection> {
    let is_whole = (number - number.round()).abs() <= FRACTION_MAX;
    let is_byte_rate = is_whole && (1.0..=i64::MAX as f64).contains(&number.round());
    let name = key.name();
    match (key, QuotaValue::new(number)) {
        (_, None) => invalid(format!("{name} must be a finite number above 0")),
        (QuotaKey::Produce | QuotaKey::Consume, _) if !is_byte_rate => {
            invalid(format!("{name} must be a whole number below 2^63"))
        }
        (_, Some(value)) => Ok(value),
    }
}
