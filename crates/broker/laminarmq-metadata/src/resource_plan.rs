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

/// Validates a change.
pub fn plan_resource(
    state: &MetadataState,
    requested: ResourceAlteration,
) -> Result<Command, SettingError> {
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
    for (name, value) in &settings {
        if before.get(name) != Some(value) {
            resource.check_new(name, value)?;
        }
    }
    Ok(Command::AlterResource { resource, settings })
}
