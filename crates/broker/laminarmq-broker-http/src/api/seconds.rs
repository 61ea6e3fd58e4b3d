//! A duration in a request or a response.

use laminarmq_types::time::millis;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::time::Duration;

/// It may have a fraction.
#[derive(Clone, Copy, Default)]
pub(super) struct Seconds(pub(super) Duration);

impl Seconds {
    pub(super) fn from_millis(milliseconds: u64) -> Self {
        Self(Duration::from_millis(milliseconds))
    }

    pub(super) fn millis(self) -> u64 {
        millis(self.0)
    }
}

impl<'de> Deserialize<'de> for Seconds {
    /// One that is too long saturates, so that its operation can name the limit.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match f64::deserialize(deserializer) {
            Ok(seconds) if seconds.is_finite() && seconds >= 0.0 => Ok(Self(
                Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX),
            )),
            _ => Err(serde::de::Error::custom(
                "expected a number of seconds, such as 30 or 0.5",
            )),
        }
    }
}

impl Serialize for Seconds {
    /// Whole seconds are integers, which a shell can calculate with.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.subsec_nanos() {
            0 => serializer.serialize_u64(self.0.as_secs()),
            _ => serializer.serialize_f64(self.0.div_duration_f64(Duration::from_secs(1))),
        }
    }
}

impl JsonSchema for Seconds {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Seconds".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "number", "minimum": 0 })
    }
}
