//! Changes the dynamic configs of brokers, loggers and groups, and applies them to the topics of this node.

use super::alter_plan::{AlterError, SettingsChange};
use super::command::Command;
use super::service::Controller;
use super::state::{Applied, MetadataState};
use crate::limits::GROUPS_WITH_CONFIGS_MAX;
use crate::shard::ShardError;
use crate::topics::{Resource, SettingError, collect_pairs, edit_dynamic};
use std::sync::Arc;

/// A requested change of dynamic configs.
#[derive(Debug, Clone)]
pub(crate) struct ResourceAlteration {
    pub(crate) resource: Resource,
    pub(crate) change: SettingsChange,
}

/// Validates a change. Returns no command if the cluster cannot have such configs yet, and none is to be set.
fn plan(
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

impl Controller {
    pub(super) async fn alter_resource(
        &mut self,
        requested: ResourceAlteration,
        validate_only: bool,
    ) -> Result<(), AlterError> {
        let Some(command) = plan(&self.state, requested)?.filter(|_| !validate_only) else {
            return Ok(());
        };
        let outcome = self.propose(vec![command]).await.pop();
        self.publish_changes().await;
        match outcome.expect("one per command")? {
            Applied::ResourceAltered => Ok(()),
            // The other node returned a wrong log index.
            _ => Err(ShardError::Unconfirmed.into()),
        }
    }

    /// Applies the dynamic configs to the topics in the image, and adds them to it.
    pub(super) async fn publish_broker_configs(&mut self) {
        let image = Arc::clone(&self.wiring.image.borrow());
        let changed = image.topics().filter(|it| {
            !self
                .resolve(&it.topic)
                .is_ok_and(|now| now.settings == it.settings)
        });
        let changed = changed.map(|it| Arc::clone(&it.topic)).collect();
        self.apply_topic_configs(changed).await;
        let configs = self.state.dynamic_configs(self.wiring.policy.node);
        let (image, all) = (&self.wiring.image, Arc::clone(self.state.configs()));
        image.send_modify(|image| Arc::make_mut(image).set_dynamic_configs(configs, all));
    }
}
