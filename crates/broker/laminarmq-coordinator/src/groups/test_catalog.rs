//! A catalog for tests.

use super::{Catalog, GroupTiming, OffsetKey, TopicShape};
use laminarmq_kafka::Uuid;

/// Topic number `n`, from 1, has an id of 16 bytes `n`. Even partitions are in the rack `even`, the others in `odd`. A topic
/// named `queue` is a declared one, and the expiry of one named `restored` is suspended.
#[derive(Clone, Default)]
pub(crate) struct TestCatalog {
    pub(super) topics: Vec<(&'static str, usize)>,
    pub(super) timing: GroupTiming,
}

impl TestCatalog {
    pub(crate) fn of(topics: &[(&'static str, usize)]) -> Self {
        Self {
            topics: topics.to_vec(),
            ..Self::default()
        }
    }
}

impl Catalog for TestCatalog {
    fn shape(&self, topic: &str) -> Option<TopicShape> {
        let (number, (_, partitions)) = (1..).zip(&self.topics).find(|(_, it)| it.0 == topic)?;
        Some(TopicShape {
            id: Uuid([number; 16]),
            partitions: *partitions,
        })
    }

    fn name_of(&self, topic: Uuid) -> Option<&str> {
        Some(self.topics.get(usize::from(topic.0[0]).checked_sub(1)?)?.0)
    }

    fn racks(&self, key: OffsetKey) -> Vec<&str> {
        vec![if key.partition % 2 == 0 {
            "even"
        } else {
            "odd"
        }]
    }

    fn timing(&self, _: &str) -> GroupTiming {
        self.timing
    }

    fn share_timing(&self, _: &str) -> GroupTiming {
        self.timing
    }

    fn queue(&self, name: &str) -> Option<Uuid> {
        self.shape(name).filter(|_| name == "queue").map(|it| it.id)
    }

    fn is_expiry_suspended(&self, topic: Uuid) -> bool {
        self.name_of(topic) == Some("restored")
    }
}
