//! Validates changes of the dynamic configs of brokers, loggers and groups.

use super::{Command, MetadataState, SettingsChange};
use crate::limits::GROUPS_WITH_CONFIGS_MAX;
use crate::topics::{Resource, SettingError, collect_pairs, edit_dynamic};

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
    let mut settings = match change {
        SettingsChange::Replace(pairs) => collect_pairs(pairs.into_iter())?,
        SettingsChange::Edit(edits) => {
            edit_dynamic(&resource, &state.configs_of(&resource), edits)?
        }
    };
    resource.check(&settings)?;
    let is_new_group = matches!(resource, Resource::Group(_))
        && !settings.is_empty()
        && !state.configs().contains_key(&resource);
    let groups = state.configs().range(Resource::Group(String::new())..);
    if is_new_group && groups.count() >= GROUPS_WITH_CONFIGS_MAX {
        return Err(SettingError::TooManyGroups);
    }
    let level = state.level();
    if level.has(resource.feature()) {
        return Ok(Some(Command::AlterResource { resource, settings }));
    }
    let Some((name, value)) = settings.pop_first() else {
        return Ok(None);
    };
    Err(SettingError::Level {
        name,
        value,
        needed: resource.feature().level(),
        level,
    })
}
