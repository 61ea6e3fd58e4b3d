//! Writes three records to the topic `orders`, and fails unless the broker has acknowledged all of them.

use std::env;
use std::error::Error;

use rdkafka::ClientConfig;
use rdkafka::producer::{FutureProducer, FutureRecord};

const ORDERS: [(&str, &str); 3] = [
    ("order-1", "created"),
    ("order-2", "created"),
    ("order-1", "paid"),
];

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let brokers = env::var("LAMINARMQ_BROKERS").unwrap_or_else(|_| "localhost:9092".into());
    let producer: FutureProducer = ClientConfig::new()
        .set("bootstrap.servers", brokers)
        .set("acks", "all")
        // Retries neither duplicate nor reorder records.
        .set("enable.idempotence", "true")
        .set("delivery.timeout.ms", "30000")
        // The same partition for a key as in the Java client and `laminarmq produce`.
        .set("partitioner", "murmur2_random")
        .create()?;

    // All records are queued before the first wait, so that they can share a request.
    let mut deliveries = Vec::new();
    for (key, value) in ORDERS {
        let record = FutureRecord::to("orders").key(key).payload(value);
        deliveries.push(producer.send_result(record).map_err(|(error, _)| error)?);
    }
    for delivery in deliveries {
        delivery.await?.map_err(|(error, _)| error)?;
    }
    println!("wrote {} records", ORDERS.len());
    Ok(())
}
