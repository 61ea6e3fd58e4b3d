//! Buffers are limited to their share of the memory.

use crate::common::exposition::Page;
use crate::common::http::get;
use crate::common::*;
use laminarmq_broker::{HostPort, limits};

#[tokio::test(flavor = "multi_thread")]
async fn unread_responses_hold_their_memory_and_delay_others() {
    let mut fixture = fixture_with(|config| {
        config.limits.memory = limits::MEMORY_MIN;
        config.http = Some(HostPort {
            host: "127.0.0.1".to_owned(),
            port: 0,
        });
    })
    .await;
    let http = fixture.broker.http_addr().expect("it is on");
    fixture.client.create("t", 1, &[]).await;
    let value = "x".repeat(900_000);
    for _ in 0..2 {
        fixture.client.produce("t", 0, batch(&[&value])).await;
    }
    let mut stalled = Vec::new();
    for _ in 0..20 {
        let mut client = Client::connect(fixture.broker.kafka_addr()).await;
        // More responses than the socket buffers hold for a client that does not read.
        for _ in 0..20 {
            client.send(12, &fetch_request("t", &[(0, 0)])).await;
        }
        stalled.push(client);
    }
    let filled = async {
        loop {
            let page = Page::parse(&get(http, "/metrics").await.body);
            let of = |name: &str| page.value(name, &[]);
            let most = of("laminarmq_fetch_bytes_in_flight_max");
            assert!(most < f64::from(32 << 20), "{most}");
            if of("laminarmq_fetch_bytes_in_flight") > most - 1_000_000.0 {
                return;
            }
        }
    };
    in_time("all shares", filled).await;
    drop(stalled);
    let read = values(&fixture.client.fetch("t", 0, 1).await);
    assert_eq!(read, [value]);
}
