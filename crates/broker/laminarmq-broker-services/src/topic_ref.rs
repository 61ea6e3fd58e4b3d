//! How a request names a topic.

use laminarmq_kafka::Uuid;
use laminarmq_metadata::Image;

/// An id tells a topic from a deleted one with the same name. ACLs always apply to the name.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum TopicRef {
    Name(String),
    Id(Uuid),
}

impl TopicRef {
    /// Each version of a request has one of the two fields; the other has its default.
    pub fn new(name: String, id: Uuid) -> Self {
        if id.is_zero() {
            Self::Name(name)
        } else {
            Self::Id(id)
        }
    }

    /// The two fields for a response.
    pub fn into_fields(self) -> (String, Uuid) {
        match self {
            Self::Name(name) => (name, Uuid::ZERO),
            Self::Id(id) => (String::new(), id),
        }
    }

    /// `None` for an unknown id. A name need not exist.
    pub fn name_in<'a>(&'a self, image: &'a Image) -> Option<&'a str> {
        match self {
            Self::Name(name) => Some(name),
            Self::Id(id) => Some(&image.topic_by_id(*id)?.topic.name),
        }
    }
}
