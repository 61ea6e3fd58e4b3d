//! DescribeClientQuotas: the entities that match a filter.

use super::{CLIENT_ID, IP, Rejection, USER, invalid, quoted};
use crate::handlers::error_codes;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_broker_services::security::quotas;
use laminarmq_kafka::messages::describe_client_quotas::{
    ComponentData, EntityData, EntryData, ValueData,
};
use laminarmq_kafka::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};
use laminarmq_kafka::{ErrorCode, Float64};
use laminarmq_metadata::{QuotaEntity, QuotaName, QuotaValues};

const MATCH_EXACT: i8 = 0;
const MATCH_DEFAULT: i8 = 1;
const MATCH_ANY: i8 = 2;

#[derive(Debug, Default)]
struct Filter {
    user: Option<Wanted>,
    client_id: Option<Wanted>,
    ip: Option<Wanted>,
    /// Whether an entity must have no other parts.
    is_strict: bool,
}

#[derive(Debug)]
enum Wanted {
    Name(QuotaName),
    /// The default too.
    Any,
}

pub(crate) fn describe(
    context: RequestContext<'_>,
    request: &DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    match entries(context, request) {
        Ok(entries) => DescribeClientQuotasResponse {
            entries: Some(entries),
            ..DescribeClientQuotasResponse::default()
        },
        Err((error_code, why)) => DescribeClientQuotasResponse {
            error_code,
            error_message: Some(why),
            entries: None,
            ..DescribeClientQuotasResponse::default()
        },
    }
}

fn entries(
    context: RequestContext<'_>,
    request: &DescribeClientQuotasRequest,
) -> Result<Vec<EntryData>, Rejection> {
    let permit = context.permit(op::DescribeConfigs, Cluster);
    let permit = permit.map_err(|it| (error_codes::denied(&it), it.to_string()))?;
    let filter = Filter::of(request)?;
    let quotas = quotas::list(context, permit);
    let found = quotas.iter().filter(|(entity, _)| filter.matches(entity));
    Ok(found.map(|(entity, it)| entry(entity, it)).collect())
}

impl Filter {
    fn of(request: &DescribeClientQuotasRequest) -> Result<Self, Rejection> {
        let mut filter = Self {
            is_strict: request.strict,
            ..Self::default()
        };
        for component in &request.components {
            let kind = component.entity_type.as_str();
            let part = match kind {
                USER => &mut filter.user,
                CLIENT_ID => &mut filter.client_id,
                IP => &mut filter.ip,
                "" => return invalid("the entity type is empty"),
                _ => {
                    let kind = quoted(kind);
                    let why =
                        format!("unknown entity type {kind}: it must be user, client-id or ip");
                    return Err((ErrorCode::UNSUPPORTED_VERSION, why));
                }
            };
            if part.replace(wanted(component)?).is_some() {
                return invalid(format!("the entity type {kind} occurs more than once"));
            }
        }
        if filter.ip.is_some() && request.components.len() > 1 {
            return invalid("ip cannot be combined with user or client-id");
        }
        Ok(filter)
    }

    fn matches(&self, entity: &QuotaEntity) -> bool {
        let parts = [
            (&self.user, &entity.user),
            (&self.client_id, &entity.client_id),
            (&self.ip, &None),
        ];
        parts.into_iter().all(|part| match part {
            (None, name) => !self.is_strict || name.is_none(),
            (Some(Wanted::Any), name) => name.is_some(),
            (Some(Wanted::Name(wanted)), name) => name.as_ref() == Some(wanted),
        })
    }
}

fn wanted(component: &ComponentData) -> Result<Wanted, Rejection> {
    match (component.match_type, component.match_name.as_deref()) {
        (MATCH_EXACT, Some(name)) => Ok(Wanted::Name(QuotaName::Exact(name.into()))),
        (MATCH_DEFAULT, None) => Ok(Wanted::Name(QuotaName::Default)),
        (MATCH_ANY, None) => Ok(Wanted::Any),
        (MATCH_EXACT, None) => invalid("an exact match needs a name"),
        (MATCH_DEFAULT | MATCH_ANY, Some(_)) => invalid("only an exact match can have a name"),
        (other, _) => invalid(format!("unknown match type {other}")),
    }
}

fn entry(entity: &QuotaEntity, values: &QuotaValues) -> EntryData {
    let parts = [(USER, &entity.user), (CLIENT_ID, &entity.client_id)];
    let parts = parts.into_iter().filter_map(|(kind, name)| {
        let entity_name = match name.as_ref()? {
            QuotaName::Default => None,
            QuotaName::Exact(name) => Some(name.to_string()),
        };
        Some(EntityData {
            entity_type: kind.to_owned(),
            entity_name,
        })
    });
    let values = values.iter().map(|(key, value)| ValueData {
        key: key.name().to_owned(),
        value: Float64(value.get()),
    });
    EntryData {
        entity: parts.collect(),
        values: values.collect(),
    }
}
