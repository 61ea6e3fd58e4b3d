//! The quotas of users and client ids. [`crate::throttle`] applies them.

use super::SecurityRejection;
use crate::codec::{CommandError, Decoder, Encoder};
use crate::shared_map::SharedMap;
use laminarmq_replica::wire::Decode;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of entities with a quota.
pub const QUOTAS_MAX: usize = 10_000;

/// Maximum length of a user or a client id in an entity.
pub const QUOTA_NAME_BYTES_MAX: usize = 1024;

/// Maximum number of entities in a command.
pub const QUOTA_CHANGES_MAX: usize = 256;

const _: () = assert!(
    QUOTA_CHANGES_MAX * (2 * QUOTA_NAME_BYTES_MAX + 64)
        < laminarmq_types::limits::COMMAND_BYTES_MAX
);

const ALTER: u8 = 1;

const NO_NAME: u8 = 0;
const DEFAULT_NAME: u8 = 1;
const EXACT_NAME: u8 = 2;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaName {
    /// Each user or client id that has no quota of its own.
    Default,
    Exact(Arc<str>),
}

/// To whom a quota applies. At least one part is present.
#[derive(Debug, Default, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuotaEntity {
    pub user: Option<QuotaName>,
    pub client_id: Option<QuotaName>,
}

/// What a quota limits, on each node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaKey {
    /// Bytes of produce requests per second.
    Produce = 1,
    /// Bytes of fetched records per second.
    Consume = 2,
    /// Percent of the time of one thread.
    Request = 3,
}

impl QuotaKey {
    pub const ALL: [Self; 3] = [Self::Produce, Self::Consume, Self::Request];

    /// The name in Kafka's protocol.
    pub fn name(self) -> &'static str {
        match self {
            Self::Produce => "producer_byte_rate",
            Self::Consume => "consumer_byte_rate",
            Self::Request => "request_percentage",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }
}

/// A finite number above zero. It is stored by its bits, so that all nodes have the same one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuotaValue(u64);

impl QuotaValue {
    pub fn new(value: f64) -> Option<Self> {
        (value.is_finite() && value > 0.0).then_some(Self(value.to_bits()))
    }

    pub fn get(self) -> f64 {
        f64::from_bits(self.0)
    }
}

pub type QuotaValues = BTreeMap<QuotaKey, QuotaValue>;

/// `None` deletes a quota.
pub type QuotaChanges = BTreeMap<QuotaKey, Option<QuotaValue>>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QuotaCommand {
    /// Is applied as a whole.
    Alter(BTreeMap<QuotaEntity, QuotaChanges>),
}

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Quotas {
    /// Each entity has a value.
    entities: SharedMap<QuotaEntity, Arc<QuotaValues>>,
}

impl Quotas {
    pub fn is_empty(&self) -> bool {
        self.entities.is_empty()
    }

    pub fn get(&self, entity: &QuotaEntity) -> Option<&QuotaValues> {
        self.entities.get(entity).map(|it| &**it)
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&QuotaEntity, &QuotaValues)> {
        self.entities.iter().map(|(entity, it)| (entity, &**it))
    }

    pub fn apply(&mut self, command: QuotaCommand) -> Result<(), SecurityRejection> {
        let QuotaCommand::Alter(changes) = command;
        let mut count = self.entities.len();
        let mut results = Vec::new();
        for (entity, changes) in changes {
            let mut values = self.get(&entity).cloned().unwrap_or_default();
            count -= usize::from(!values.is_empty());
            for (key, change) in changes {
                match change {
                    Some(value) => values.insert(key, value),
                    None => values.remove(&key),
                };
            }
            count += usize::from(!values.is_empty());
            results.push((entity, values));
        }
        if count > QUOTAS_MAX {
            let what = "quotas";
            let max = QUOTAS_MAX;
            return Err(SecurityRejection::Full { what, max });
        }
        for (entity, values) in results {
            if values.is_empty() {
                self.entities.remove(&entity)
            } else {
                self.entities.insert(entity, Arc::new(values))
            };
        }
        debug_assert_eq!(count, self.entities.len());
        Ok(())
    }

    pub(super) fn snapshot(&self) -> impl Iterator<Item = QuotaCommand> {
        self.iter().map(|(entity, values)| {
            let changes = values.iter().map(|(key, value)| (*key, Some(*value)));
            QuotaCommand::Alter([(entity.clone(), changes.collect())].into())
        })
    }
}

impl QuotaCommand {
    pub(super) fn encode(&self, out: &mut Encoder) {
        let Self::Alter(entities) = self;
        out.kind(ALTER).count(entities.len());
        for (entity, changes) in entities {
            for name in [&entity.user, &entity.client_id] {
                match name {
                    None => _ = out.kind(NO_NAME),
                    Some(QuotaName::Default) => _ = out.kind(DEFAULT_NAME),
                    Some(QuotaName::Exact(name)) => out.kind(EXACT_NAME).text(name),
                }
            }
            out.count(changes.len());
            for (key, change) in changes {
                out.kind(*key as u8).kind(change.is_some().into());
                change.iter().for_each(|value| out.u64(value.0));
            }
        }
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        if input.u8()? != ALTER {
            return Err(CommandError::Field("quota command"));
        }
        let changes =
            |input: &mut Decoder<'_>| input.list(|input| Ok((key(input)?, input.optional(value)?)));
        let entities = input.list(|it| Ok((entity(it)?, changes(it)?)))?;
        Ok(Self::Alter(entities))
    }
}

fn entity(input: &mut Decoder<'_>) -> Result<QuotaEntity, CommandError> {
    match (name(input)?, name(input)?) {
        (None, None) => Err(CommandError::Field("quota entity")),
        (user, client_id) => Ok(QuotaEntity { user, client_id }),
    }
}

fn name(input: &mut Decoder<'_>) -> Result<Option<QuotaName>, CommandError> {
    match input.u8()? {
        NO_NAME => Ok(None),
        DEFAULT_NAME => Ok(Some(QuotaName::Default)),
        EXACT_NAME => Ok(Some(QuotaName::Exact(input.text()?.into()))),
        _ => Err(CommandError::Field("quota entity")),
    }
}

fn key(input: &mut Decoder<'_>) -> Result<QuotaKey, CommandError> {
    let code = input.u8()?;
    let key = QuotaKey::ALL.into_iter().find(|it| *it as u8 == code);
    key.ok_or(CommandError::Field("quota key"))
}

fn value(input: &mut Decoder<'_>) -> Result<QuotaValue, CommandError> {
    QuotaValue::new(f64::from_bits(input.u64()?)).ok_or(CommandError::Field("quota value"))
}

#[cfg(test)]
mod tests {
    use super::super::{SecurityCommand, SecurityState};
    use super::*;

    fn user(name: &str) -> QuotaEntity {
        let (user, client_id) = (Some(QuotaName::Exact(name.into())), None);
        QuotaEntity { user, client_id }
    }

    fn alter(changes: &[(QuotaEntity, QuotaKey, Option<f64>)]) -> QuotaCommand {
        let mut entities = BTreeMap::<_, QuotaChanges>::new();
        for (entity, key, value) in changes {
            let changes = entities.entry(entity.clone()).or_default();
            changes.insert(*key, value.and_then(QuotaValue::new));
        }
        QuotaCommand::Alter(entities)
    }

    #[test]
    fn commands_and_checkpoints_keep_every_bit() {
        let both = QuotaEntity {
            user: Some(QuotaName::Default),
            client_id: Some(QuotaName::Exact("<default>".into())),
        };
        let command = alter(&[
            (user("shop"), QuotaKey::Produce, Some(1024.0)),
            (user("shop"), QuotaKey::Consume, None),
            (both, QuotaKey::Request, Some(0.1 + 0.2)),
        ]);
        let mut out = Encoder(Vec::new());
        command.encode(&mut out);
        let decoded = QuotaCommand::decode(&mut Decoder(&out.0));
        assert_eq!(decoded.unwrap(), command);
        for length in 0..out.0.len() {
            assert!(QuotaCommand::decode(&mut Decoder(&out.0[..length])).is_err());
        }

        let mut state = SecurityState::default();
        state.apply(SecurityCommand::Quotas(command)).unwrap();
        assert_eq!(state.quotas.iter().len(), 2);
        let mut out = Encoder(Vec::new());
        state.encode(&mut out);
        assert_eq!(SecurityState::decode(&mut Decoder(&out.0)).unwrap(), state);
    }

    #[test]
    fn values_are_finite_and_positive() {
        for value in [0.0, -0.0, -1.0, f64::NAN, f64::INFINITY] {
            assert_eq!(QuotaValue::new(value), None, "{value}");
        }
    }

    #[test]
    fn command_beyond_the_limit_changes_nothing() {
        let set = |name: &str, value| (user(name), QuotaKey::Produce, value);
        let all = (0..QUOTAS_MAX).map(|n| set(&n.to_string(), Some(1.0)));
        let mut quotas = Quotas::default();
        quotas.apply(alter(&all.collect::<Vec<_>>())).unwrap();
        let full = quotas.clone();
        let one_more = alter(&[set("0", Some(2.0)), set("new", Some(1.0))]);
        assert!(quotas.apply(one_more).is_err());
        assert_eq!(quotas, full);

        let exchange = alter(&[set("0", None), set("new", Some(1.0))]);
        quotas.apply(exchange).unwrap();
        assert_eq!(quotas.get(&user("0")), None);
        assert!(quotas.get(&user("new")).is_some());
    }
}
