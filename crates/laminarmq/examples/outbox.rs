//! An outbox: a service stores its messages at once, and workers deliver them later, each at least once.
//!
//! ```text
//! cargo run --example outbox
//! ```
//!
//! End it with Ctrl-C. The next run delivers what was left, and repeats nothing unless the program was killed.

use std::time::Duration;

use laminarmq::{Committer, Consumer, Error, Record, Stream};
use tokio::sync::watch;
use tokio::task::JoinSet;

const DELIVERIES_MAX: usize = 16;

#[tokio::main]
async fn main() -> std::io::Result<()> {
    let outbox = Stream::builder("example-outbox")
        .max_bytes(0) // delivered messages are deleted
        .max_unconsumed_bytes(64 << 10) // the service waits if the deliveries fall behind
        .open()?;
    let (stop, stopped) = watch::channel(false);
    let mut relay = tokio::spawn(relay(outbox.consumer("relay")?, stopped));
    let served = tokio::select! {
        failed = serve(&outbox) => failed,
        failed = &mut relay => return failed?,
        signal = tokio::signal::ctrl_c() => signal.map_err(Error::from),
    };
    // The relay ends first, because a closed stream takes no commits.
    stop.send_replace(true);
    relay.await??;
    println!("{} bytes wait for the next run", outbox.unconsumed_bytes());
    outbox.close().await?;
    Ok(served?)
}

async fn serve(outbox: &Stream) -> Result<(), Error> {
    loop {
        outbox.ready().await?;
        let message = format!("order {}", outbox.end_index());
        outbox.append(message)?.await?;
    }
}

/// Starts deliveries until it is stopped, and then waits for those that have begun.
async fn relay(mut consumer: Consumer, mut stopped: watch::Receiver<bool>) -> std::io::Result<()> {
    let mut deliveries = JoinSet::new();
    loop {
        tokio::select! {
            Some(record) = consumer.next(), if deliveries.len() < DELIVERIES_MAX => {
                deliveries.spawn(deliver(record?, consumer.committer()));
            }
            Some(delivered) = deliveries.join_next() => delivered??,
            _ = stopped.changed() => break,
        }
    }
    while let Some(delivered) = deliveries.join_next().await {
        delivered??;
    }
    Ok(())
}

#[expect(clippy::disallowed_methods, reason = "it stands for a remote call")]
async fn deliver(record: Record, committer: Committer) -> Result<(), Error> {
    tokio::time::sleep(Duration::from_millis(100 + record.index % 7 * 50)).await;
    println!("delivered {}", String::from_utf8_lossy(&record.value));
    committer.ack(record.index).await
}
