//! Changes dynamic broker configs, and applies them to the topics of this node.

use super::alter_plan::{AlterError, SettingsChange};
use super::command::Command;
use super::service::Controller;
use super::state::{Applied, MetadataState};
use crate::features::Feature;
use crate::shard::ShardError;
use crate::topics::{SettingError, check_dynamic, collect_pairs, edit_dynamic};
use std::sync::Arc;

/// A requested change of dynamic broker configs.
#[derive(Debug, Clone)]
pub(crate) struct BrokerAlteration {
    /// `None`: all nodes.
    pub(crate) node: Option<u32>,
    pub(crate) change: SettingsChange,
}

/// Validates a change. Returns no command if the cluster cannot have such configs yet, and none is to be set.
fn plan(
    state: &MetadataState,
    requested: BrokerAlteration,
) -> Result<Option<Command>, SettingError> {
    let BrokerAlteration { node, change } = requested;
    let mut settings = match change {
        SettingsChange::Replace(pairs) => collect_pairs(pairs.into_iter())?,
        SettingsChange::Edit(edits) => edit_dynamic(&state.broker_configs(node), edits)?,
    };
    check_dynamic(&settings)?;
    let level = state.level();
    if level.has(Feature::DynamicConfigs) {
        return Ok(Some(Command::AlterBroker { node, settings }));
    }
    let Some((name, value)) = settings.pop_first() else {
        return Ok(None);
    };
    Err(SettingError::Level {
        name,
        value,
        needed: Feature::DynamicConfigs.level(),
        level,
    })
}

impl Controller {
    pub(super) async fn alter_broker(
        &mut self,
        requested: BrokerAlteration,
        validate_only: bool,
    ) -> Result<(), AlterError> {
        let Some(command) = plan(&self.state, requested)?.filter(|_| !validate_only) else {
            return Ok(());
        };
        let outcome = self.propose(vec![command]).await.pop();
        self.publish_changes().await;
        match outcome.expect("one per command")? {
            Applied::BrokerAltered => Ok(()),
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
        let image = &self.wiring.image;
        image.send_modify(|image| Arc::make_mut(image).set_dynamic_configs(configs));
    }
}
