//! The conditions that several requests of a mirror share.

use crate::NodeContext;
use laminarmq_control::messages::ControlError;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::{Image, TopicImage};
use laminarmq_types::ShardError;
use laminarmq_types::features::Feature;
use laminarmq_types::topic_names::is_internal;

pub(super) fn find(image: &Image, id: [u8; 16]) -> Result<&TopicImage, ControlError> {
    match image.topic_by_id(Uuid(id)) {
        Some(topic) if is_internal(&topic.topic.name) => {
            Err(ControlError::refused(ShardError::InternalTopic))
        }
        Some(topic) => Ok(topic),
        None => Err(ControlError::unavailable(ShardError::NoPartition)),
    }
}

pub(super) fn check_standby_level(node: &NodeContext) -> Result<(), ControlError> {
    let refusal = || {
        ControlError::refused(
            "this needs a finalized upgrade; run `laminarmq cluster finalize-upgrade`",
        )
    };
    (node.image().level().has(Feature::Standby))
        .then_some(())
        .ok_or_else(refusal)
}
