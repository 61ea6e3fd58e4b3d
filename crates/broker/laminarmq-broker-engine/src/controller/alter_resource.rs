//! Changes the dynamic configs of brokers, loggers and groups, and applies them to the topics of this node.

use super::service::Controller;
use laminarmq_metadata::{AlterError, Applied, ResourceAlteration, plan_resource};
use laminarmq_types::ShardError;
use std::sync::Arc;

impl Controller {
    pub(super) async fn alter_resource(
        &mut self,
        requested: ResourceAlteration,
        validate_only: bool,
    ) -> Result<(), AlterError> {
        let command = plan_resource(self.metadata.state(), requested)?;
        if validate_only {
            return Ok(());
        }
        let outcome = self.propose(vec![command]).await.pop();
        self.publish_changes().await;
        match outcome.expect("one per command")? {
            Applied::ResourceAltered => {
                self.follow_default_retention().await;
                Ok(())
            }
            // The other node returned a wrong log index.
            _ => Err(ShardError::Unconfirmed.into()),
        }
    }

    /// Applies the dynamic configs to the topics in the image, and adds them to it.
    pub(super) async fn publish_broker_configs(&mut self) {
        let image = Arc::clone(&self.wiring.image.borrow());
        let changed = image.topics().filter(|topic| {
            !self
                .resolve(&topic.topic)
                .is_ok_and(|now| now.settings == topic.settings)
        });
        let changed = changed.map(|it| Arc::clone(&it.topic)).collect();
        self.apply_topic_configs(changed).await;
        let configs = self.wiring.policy.inherited_configs(self.metadata.state());
        let image = &self.wiring.image;
        let all = Arc::clone(self.metadata.state().configs());
        image.send_modify(|image| Arc::make_mut(image).set_dynamic_configs(configs, all));
    }
}
