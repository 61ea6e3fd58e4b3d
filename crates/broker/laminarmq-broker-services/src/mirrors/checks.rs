//! The conditions that several requests of a mirror share.

use laminarmq_control::messages::ControlError;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::{Image, TopicImage};
use laminarmq_types::ShardError;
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
