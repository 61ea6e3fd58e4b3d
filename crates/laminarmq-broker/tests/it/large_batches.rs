//! Fetches of large batches that are not in the tail cache.

use crate::common::exposition::Page;
use crate::common::{self, batch, config, fetch_request, fixture_with, in_time, records, values};
use laminarmq_broker::{Broker, BrokerConfig};
use laminarmq_kafka::messages::FetchRequest;
use laminarmq_kafka::{ErrorCode, encode_request};
use std::fs::OpenOptions;
use std::net::SocketAddr;
use std::os::unix::fs::FileExt;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

fn without_cache(config: &mut BrokerConfig) {
    config.limits.tail_cache_bytes = 0;
}

fn text(length: usize) -> String {
    ('a'..='w').cycle().take(length).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn large_and_small_batches_arrive_whole_and_in_order() {
    let mut fixture = fixture_with(without_cache).await;
    let client = &mut fixture.client;
    client.create("t", 2, &[("segment.bytes", "500000")]).await;
    let lengths = [
        200_000, 10, 300_000, 100_000, 70_000, 65_000, 20, 20, 64_000,
    ];
    let all = lengths.map(text);
    for (n, value) in all.iter().enumerate() {
        client.produce("t", 0, batch(&[value])).await;
        client
            .produce("t", 1, batch(&[&n.to_string(), value]))
            .await;
    }
    for version in [4, 12] {
        // Both partitions in each response, and several responses that the client does not read yet.
        for offset in (0i64..).take(all.len()) {
            let request = fetch_request("t", &[(0, offset), (1, 2 * offset)]);
            client.send(version, &request).await;
        }
        let mut found = (0, 0);
        for (offset, value) in (0i64..).zip(&all) {
            let (_, response) = client.receive::<FetchRequest>(version).await;
            let partitions = &response.responses[0].partitions;
            let single = records(&partitions[0]);
            assert_eq!(single[0], (offset, value.clone()));
            let pairs = values(&partitions[1]);
            assert_eq!(pairs[..2], [offset.to_string(), value.clone()]);
            found = (found.0 + single.len(), found.1 + pairs.len());
        }
        // Some responses contain several batches.
        assert!(found.0 > all.len() && found.1 > 2 * all.len());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_batch_that_this_process_wrote_is_an_error() {
    let mut fixture = fixture_with(without_cache).await;
    let client = &mut fixture.client;
    let value = text(200_000);
    client.create("t", 1, &[("segment.bytes", "100000")]).await;
    for value in [value.as_str(), "last"] {
        client.produce("t", 0, batch(&[value])).await;
    }
    assert!(values(&client.fetch("t", 0, 0).await)[0] == value);
    corrupt(fixture.dir.path(), &value);
    let data = client.fetch("t", 0, 0).await;
    assert!(data.records.is_empty() && !data.error_code.is_none());
    // The partition is opened again once the damage is known.
    let fetching = async {
        loop {
            let data = client.fetch("t", 0, 1).await;
            if data.error_code != ErrorCode::OFFSET_NOT_AVAILABLE {
                break data;
            }
        }
    };
    assert_eq!(values(&in_time("the next batch", fetching).await), ["last"]);
}

/// The pages are cached, but an earlier process has written them.
#[tokio::test(flavor = "multi_thread")]
async fn damaged_batch_from_before_a_restart_is_an_error() {
    let mut fixture = fixture_with(without_cache).await;
    fixture.client.create("t", 1, &[]).await;
    let value = text(200_000);
    fixture.client.produce("t", 0, batch(&[&value])).await;
    // The last batch is verified when the broker starts.
    fixture.client.produce("t", 0, batch(&["last"])).await;
    common::stop(fixture.broker).await;

    corrupt(fixture.dir.path(), &value);

    let mut config = config(fixture.dir.path());
    without_cache(&mut config);
    let broker = in_time("the start", Broker::start(config)).await.unwrap();
    let mut client = common::Client::connect(broker.kafka_addr()).await;
    let data = client.fetch("t", 0, 0).await;
    assert!(data.records.is_empty());
    assert!(!data.error_code.is_none(), "{data:?}");
    common::stop(broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn scrubbing_finds_corruption_of_batches_that_this_process_wrote() {
    let mut fixture = fixture_with(|config| {
        without_cache(config);
        config.http = Some("127.0.0.1:0".parse().unwrap());
        config.scrub_interval = Some(Duration::from_millis(10));
    })
    .await;
    let client = &mut fixture.client;
    let value = text(200_000);
    client.create("t", 1, &[("segment.bytes", "100000")]).await;
    for value in [&"1".repeat(200_000), &value, "last"] {
        client.produce("t", 0, batch(&[value])).await;
    }
    let http = fixture.broker.http_addr().unwrap();
    assert_eq!(corrupt_segments(http).await, 0.0);
    corrupt(fixture.dir.path(), &value);
    assert_eq!(corrupt_segments(http).await, 1.0);
    let data = client.fetch("t", 0, 1).await;
    assert!(data.records.is_empty() && !data.error_code.is_none());
    assert_eq!(values(&client.fetch("t", 0, 2).await), ["last"]);
}

/// Waits for a whole pass of the scrubbing, and returns its result.
async fn corrupt_segments(http: SocketAddr) -> f64 {
    let metric =
        async |name| Page::parse(&common::http::get(http, "/metrics").await.body).value(name, &[]);
    let before = metric("laminarmq_scrub_passes_total").await;
    let passing = async { while metric("laminarmq_scrub_passes_total").await < before + 2.0 {} };
    in_time("a pass", passing).await;
    metric("laminarmq_corrupt_segments").await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_disconnects_during_a_response_releases_its_memory() {
    let mut fixture = fixture_with(|config| {
        without_cache(config);
        config.limits.memory = 128 << 20;
    })
    .await;
    // Larger than the buffers of a socket, and than half of the memory for responses.
    let (client, value) = (&mut fixture.client, text(12 << 20));
    client
        .create("t", 1, &[("max.message.bytes", "16000000")])
        .await;
    client.produce("t", 0, batch(&[&value])).await;
    let request = encode_request(12, 0, None, &fetch_request("t", &[(0, 0)])).unwrap();
    let mut stalled = TcpStream::connect(fixture.broker.kafka_addr())
        .await
        .unwrap();
    stalled.write_all(&request.concat()).await.unwrap();
    in_time("the response", stalled.read_exact(&mut [0; 1000]))
        .await
        .unwrap();
    assert_eq!(
        client.produce("t", 0, batch(&["next"])).await.base_offset,
        1
    );
    drop(stalled);
    assert!(values(&client.fetch("t", 0, 0).await)[0] == value);
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_consumers_leave_their_memory_to_others_and_continue_later() {
    for tail_cache_bytes in [0, 32 << 20] {
        let mut fixture = fixture_with(|config| {
            config.limits.memory = 128 << 20;
            config.limits.tail_cache_bytes = tail_cache_bytes;
        })
        .await;
        // Each is larger than the buffers of a socket, and two fill the memory for responses.
        let value = text(8 << 20);
        let client = &mut fixture.client;
        client
            .create("t", 1, &[("max.message.bytes", "16000000")])
            .await;
        // The tail cache keeps batches only for a consumer.
        client.fetch("t", 0, 0).await;
        client.produce("t", 0, batch(&[&value])).await;
        let request = encode_request(12, 0, None, &fetch_request("t", &[(0, 0)])).unwrap();
        let mut paused = Vec::new();
        for _ in 0..8 {
            let address = fixture.broker.kafka_addr();
            let mut socket = TcpStream::connect(address).await.unwrap();
            socket.write_all(&request.concat()).await.unwrap();
            let length = in_time("the response", socket.read_u32()).await.unwrap();
            paused.push((socket, length as usize));
        }
        assert!(values(&client.fetch("t", 0, 0).await)[0] == value);
        // An evicted connection would end early.
        let mut responses = Vec::new();
        for (mut socket, length) in paused {
            let mut response = vec![0; length];
            let rest = in_time("the rest", socket.read_exact(&mut response));
            rest.await.unwrap();
            responses.push(response);
        }
        assert!(responses.iter().all(|it| *it == responses[0]));
        let start = responses[0].windows(8).position(|it| it == b"abcdefgh");
        assert!(responses[0][start.unwrap()..].starts_with(value.as_bytes()));
    }
}

/// Changes a byte in the middle of a stored value.
fn corrupt(dir: &std::path::Path, value: &str) {
    let mut stores = Vec::new();
    find_stores(dir, &mut stores);
    let needle = &value.as_bytes()[..1000];
    let mut changed = 0;
    for store in stores {
        let bytes = std::fs::read(&store).unwrap();
        let found = bytes.windows(needle.len()).position(|part| part == needle);
        if let Some(position) = found {
            let file = OpenOptions::new().write(true).open(&store).unwrap();
            file.write_all_at(b"!", position as u64 + 100_000).unwrap();
            changed += 1;
        }
    }
    assert_eq!(changed, 1);
}

fn find_stores(dir: &std::path::Path, found: &mut Vec<std::path::PathBuf>) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            find_stores(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "log") {
            found.push(path);
        }
    }
}
