//! The topics that a node knows, for its coordinator.

use laminarmq_coordinator::groups::{Catalog, GroupTiming, OffsetKey, TopicShape};
use laminarmq_kafka::Uuid;
use laminarmq_metadata::{MetadataState, Topic};
use std::sync::Arc;
use std::time::Duration;

use super::member::SESSION_MILLIS;

pub(super) struct Topics(Vec<Arc<Topic>>);

impl Topics {
    pub(super) fn of(state: &MetadataState) -> Self {
        Self(state.topics().cloned().collect())
    }
}

impl Catalog for Topics {
    fn shape(&self, topic: &str) -> Option<TopicShape> {
        let topic = self.0.iter().find(|it| it.name == topic)?;
        Some(TopicShape {
            id: topic.id,
            partitions: topic.partitions.len(),
        })
    }

    fn name_of(&self, topic: Uuid) -> Option<&str> {
        Some(&self.0.iter().find(|it| it.id == topic)?.name)
    }

    fn racks(&self, key: OffsetKey) -> Vec<&str> {
        vec![if key.partition % 2 == 0 {
            "even"
        } else {
            "odd"
        }]
    }

    fn queue(&self, _: &str) -> Option<Uuid> {
        None
    }

    fn share_timing(&self, group: &str) -> GroupTiming {
        self.timing(group)
    }

    fn timing(&self, _: &str) -> GroupTiming {
        GroupTiming {
            session_timeout: Some(Duration::from_millis(SESSION_MILLIS)),
            ..GroupTiming::default()
        }
    }
}
