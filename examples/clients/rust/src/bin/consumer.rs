//! Prints the records of the topic `orders` as a member of the group `billing`, until Ctrl-C.

use std::env;
use std::error::Error;
use std::pin::pin;

use rdkafka::consumer::{Consumer, StreamConsumer};
use rdkafka::{ClientConfig, Message};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let brokers = env::var("LAMINARMQ_BROKERS").unwrap_or_else(|_| "localhost:9092".into());
    let consumer: StreamConsumer = ClientConfig::new()
        .set("bootstrap.servers", brokers)
        .set("group.id", "billing")
        .set("auto.offset.reset", "earliest")
        // The client commits only the offsets that are stored below, after processing.
        .set("enable.auto.offset.store", "false")
        .set("check.crcs", "true")
        .create()?;
    consumer.subscribe(&["orders"])?;

    let mut ctrl_c = pin!(tokio::signal::ctrl_c());
    loop {
        let received = tokio::select! {
            biased;
            // Dropping the consumer commits, and leaves the group.
            result = &mut ctrl_c => return Ok(result?),
            received = consumer.recv() => received,
        };
        match received {
            Ok(message) => {
                process(&message);
                consumer.store_offset_from_message(&message)?;
            }
            // The client also reports errors from which it recovers, such as a lost connection.
            Err(error) if consumer.client().fatal_error().is_none() => eprintln!("{error}"),
            Err(error) => return Err(error.into()),
        }
    }
}

fn process(message: &impl Message) {
    let key = String::from_utf8_lossy(message.key().unwrap_or_default());
    let value = String::from_utf8_lossy(message.payload().unwrap_or_default());
    println!("{}/{} {key} {value}", message.partition(), message.offset());
}
