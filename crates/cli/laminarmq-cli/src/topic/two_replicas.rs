//! Warns of a number of replicas that survives the loss of a broker in Kafka, and does not here.

use laminarmq_client::Client;
use laminarmq_control::health::TWO_REPLICAS;
use laminarmq_text::output::{self, Harmless};

pub(crate) async fn warn(client: &Client, replicas: impl Into<i32>) {
    // Kafka has no feature levels of ours.
    if replicas.into() == 2 && matches!(client.feature_levels().await, Ok(Some(_))) {
        output::warn(Harmless::Advice, TWO_REPLICAS);
    }
}
