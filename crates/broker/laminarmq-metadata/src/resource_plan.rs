//! Validates changes of the dynamic configs of brokers, loggers and groups.

use super::{Command, MetadataState, SettingsChange};
use crate::tiering::plan;
use crate::topics::settings::replace::replace_pairs;
use crate::topics::{Resource, SettingError, edit_dynamic};
use laminarmq_types::limits::GROUPS_WITH_CONFIGS_MAX;

/// A requested change of dynamic configs.
#[derive(Debug, Clone)]
pub struct ResourceAlteration {
    pub resource: Resource,
    pub change: SettingsChange,
}

/// Validates a change. Returns no command if the cluster cannot have such configs yet, and none is to be set.
pub fn plan_resource(
    state: &MetadataState,
    requested: ResourceAlteration,
) -> Result<Option<Command>, SettingError> {
    let ResourceAlteration { resource, change } = requested;
    let before = state.configs_of(&resource);
    let settings = match change {
        SettingsChange::Replace(pairs) => replace_pairs(&before, pairs)?,
        SettingsChange::Edit(edits) => edit_dynamic(&resource, &before, edits)?,
    };
    resource.check(&settings)?;
    if matches!(resource, Resource::Broker(_)) {
        plan::check_defaults(state, &before, &settings)?;
    }
    let is_new_group = matches!(resource, Resource::Group(_))
        && !settings.is_empty()
        && !state.configs().contains_key(&resource);
    let groups = state.configs().range(Resource::Group(String::new())..);
    if is_new_group && groups.count() >= GROUPS_WITH_CONFIGS_MAX {
        return Err(SettingError::TooManyGroups);
    }
    let level = state.level();
    for (name, value) in &settings {
        if before.get(name) != Some(value) {
            resource.check_new(name, value)?;
        }
        let feature = resource.feature_of(name);
        if !level.has(feature) {
            return Err(SettingError::Level {
                name: name.clone(),
                value: value.clone(),
                needed: feature.level(),
                level,
            });
        }
    }
    Ok(level
        .has(resource.feature())
        .then_some(Command::AlterResource { resource, settings }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan_at(level: u16, name: &str) -> Result<Option<Command>, SettingError> {
        let mut state = MetadataState::new();
        state.apply(Command::FinalizeLevel { level });
        let requested = ResourceAlteration {
            resource: Resource::Broker(None),
            change: SettingsChange::Replace(vec![(name.to_owned(), Some("8".to_owned()))]),
        };
        plan_resource(&state, requested)
    }

    #[test]
    fn broker_config_is_stored_from_the_level_that_knows_it() {
        for (name, first) in [
            ("num.io.threads", 3),
            ("leader.replication.throttled.rate", 5),
        ] {
            let refused = plan_at(first - 1, name);
            assert!(
                matches!(refused, Err(SettingError::Level { needed, .. }) if needed.0 == first),
                "{name}: {refused:?}"
            );
            assert!(matches!(plan_at(first, name), Ok(Some(_))), "{name}");
        }
    }
}
