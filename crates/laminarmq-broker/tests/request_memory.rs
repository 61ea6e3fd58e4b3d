//! Each list of each request, at the largest size that fits a frame and at the largest that the node accepts, allocates no more
//! than the node's memory for requests. The requests come from the table of APIs, so a new one needs no change here.
//!
//! `LAMINARMQ_SEED` selects the versions and the values. `LAMINARMQ_LONG` tries further seeds, with the frames of `--memory 128MiB`.

#![allow(clippy::unwrap_used, reason = "this is test code")]
#![expect(unsafe_code, reason = "counting allocations takes an allocator")]

#[allow(dead_code, reason = "this program uses a part")]
#[path = "it/common/mod.rs"]
mod common;

use bytes::Bytes;
use common::{Client, Fixture, create_request, fixture_with, in_time, stop};
use laminarmq_broker_node::limits::SHARE_OUTCOMES_MAX;
use laminarmq_kafka::generate::{self, LongList, Source};
use laminarmq_kafka::messages::ApiVersionsRequest;
use laminarmq_kafka::{
    AnyRequest, ApiKey, Reader, RequestHeader, Uuid, Writer, encode_request, supported_apis,
};
use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The prices in `docs/reference/limits.md`.
const ENTRY_BYTES: usize = 512;
const OUTCOME_BYTES: usize = 96;
const TEXT_COPIES: usize = 6;

/// For a connection, and for what the node does in the background.
const SLACK_BYTES: usize = 384 << 10;

/// Of a topic, and of whatever else a request names.
const NAME: &str = "t";

struct Counting;

static LIVE: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicUsize = AtomicUsize::new(0);

fn count(bytes: usize) {
    PEAK.fetch_max(LIVE.fetch_add(bytes, Relaxed) + bytes, Relaxed);
}

// SAFETY: all methods forward the request to the system's allocator unchanged. The counters neither allocate nor unwind.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size());
        // SAFETY: the caller meets the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        LIVE.fetch_sub(layout.size(), Relaxed);
        // SAFETY: the block came from `System`, with this layout.
        unsafe { System.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        LIVE.fetch_sub(layout.size(), Relaxed);
        count(size);
        // SAFETY: the block came from `System`, with this layout.
        unsafe { System.realloc(block, layout, size) }
    }
}

#[global_allocator]
static COUNTING: Counting = Counting;

#[derive(Clone, Copy)]
struct Sizes {
    frame: usize,
    /// The node's memory for requests.
    share: usize,
}

/// A request of which one list can have any length.
#[derive(Debug)]
struct Case {
    api: ApiKey,
    version: i16,
    list: LongList,
    /// Small numbers, so that types are often valid and waits are short.
    values: [u8; 32],
}

impl Case {
    fn new(api: ApiKey, version: i16, number: usize, id: Uuid, random: &mut Random) -> Self {
        let (name, id, is_distinct) = match random.below(5) {
            0 => (NAME.to_owned(), id, false),
            1 => (NAME.to_owned(), Uuid::ZERO, false),
            2 => (NAME.to_owned(), id, true),
            3 => (NAME.to_owned(), Uuid::ZERO, true),
            _ => (NAME.repeat(200), Uuid::ZERO, true),
        };
        Self {
            api,
            version,
            list: LongList {
                number,
                len: 1,
                name,
                id,
                is_distinct,
            },
            values: std::array::from_fn(|_| [0, 1, 1, 2, 2, 4][random.below(6)]),
        }
    }

    /// Returns the frame without its length, or `None` if the request has no list with this number.
    fn frame(&self, len: usize) -> Option<Bytes> {
        let list = LongList {
            len,
            ..self.list.clone()
        };
        let mut source = Source::with_long_list(&self.values, &list);
        let request = generate::request(self.api, self.version, &mut source).unwrap();
        let header = RequestHeader {
            api_key: self.api,
            api_version: self.version,
            correlation_id: 0,
            client_id: None,
        };
        let mut writer = Writer::frame();
        header.encode(&mut writer).unwrap();
        request.encode(&mut writer, self.version).unwrap();
        let frame = Bytes::from(writer.finish_frame().unwrap().concat());
        (list.number < source.lists()).then(|| frame.slice(4..))
    }

    /// The largest length at which a size, which grows in equal steps, is at most `max`.
    fn longest(&self, size: impl Fn(&Bytes) -> usize, max: usize) -> usize {
        // The count of a longer list takes further bytes.
        const COUNT_BYTES: usize = 4;
        let [one, two] = [1, 2].map(|len| size(&self.frame(len).unwrap()));
        (max - one - COUNT_BYTES)
            .checked_div(two - one)
            .map_or(usize::MAX, |more| 1 + more)
    }
}

fn price(frame: &Bytes) -> usize {
    let mut reader = Reader::new(frame.clone());
    let header = RequestHeader::decode(&mut reader).unwrap();
    // The decoder has a limit of its own, which the longest lists exceed.
    AnyRequest::measure(&header, &reader).map_or(usize::MAX, |extent| {
        let outcomes = extent.byte_elements.min(SHARE_OUTCOMES_MAX);
        extent.elements * ENTRY_BYTES
            + extent.byte_elements
            + outcomes * OUTCOME_BYTES
            + extent.text_bytes * TEXT_COPIES
    })
}

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        usize::try_from(self.0 >> 33).unwrap() % end
    }
}

/// Sends a frame, and a short request after it. Succeeds if that gets its response. No response is kept.
async fn exchange(client: &mut Client, frame: &[u8]) -> std::io::Result<()> {
    const LAST: i32 = 1;
    let stream = &mut client.stream;
    let last = encode_request(0, LAST, None, &ApiVersionsRequest::default()).unwrap();
    stream.write_u32(frame.len().try_into().unwrap()).await?;
    stream.write_all(frame).await?;
    stream.write_all(&last.concat()).await?;
    loop {
        let length = stream.read_u32().await?;
        let id = stream.read_i32().await?;
        let mut rest = (&mut *stream).take(u64::from(length) - 4);
        tokio::io::copy(&mut rest, &mut tokio::io::sink()).await?;
        if id == LAST {
            return Ok(());
        }
    }
}

/// Returns what is wrong with the handling of this frame.
async fn check(fixture: &Fixture, api: ApiKey, frame: &Bytes, sizes: Sizes) -> Option<String> {
    let fits = price(frame) <= sizes.share;
    let mut client = Client::connect(fixture.broker.kafka_addr()).await;
    let before = LIVE.load(Relaxed);
    PEAK.store(before, Relaxed);
    let served = in_time(&api.to_string(), exchange(&mut client, frame)).await;
    // What stays, such as a new topic, has another share of the memory.
    let peak = PEAK
        .load(Relaxed)
        .saturating_sub(before.max(LIVE.load(Relaxed)));
    let allowed = frame.len() + if fits { sizes.share } else { 0 } + SLACK_BYTES;
    // An error with `acks=0` closes the connection too.
    let may_close = !fits || api == ApiKey::Produce;
    match served {
        _ if peak > allowed => Some(format!("{peak} bytes at the peak, of {allowed}")),
        Ok(()) if !fits => Some("not rejected".to_owned()),
        Err(error) if !may_close => Some(format!("rejected: {error}")),
        _ => None,
    }
}

/// Creates the topic, which an earlier request may have deleted.
async fn topic(fixture: &mut Fixture) -> Uuid {
    fixture.client.ask(7, &create_request(NAME, 8, &[])).await;
    fixture.client.topic_id(NAME).await
}

async fn check_all(seed: u64, sizes: Sizes) -> Vec<String> {
    let mut fixture = fixture_with(|config| {
        config.limits.frame_bytes = sizes.frame.try_into().unwrap();
        config.limits.bytes_in_flight = sizes.share.try_into().unwrap();
        config.limits.partitions = 16;
    })
    .await;
    let mut random = Random(seed);
    let mut faults = Vec::new();
    for range in supported_apis() {
        let versions = Vec::from_iter(range.min_served..=range.max);
        let version = versions[random.below(versions.len())];
        for number in 0.. {
            let id = topic(&mut fixture).await;
            let case = Case::new(range.api, version, number, id, &mut random);
            if case.frame(1).is_none() {
                break;
            }
            let in_frame = case.longest(Bytes::len, sizes.frame);
            let accepted = case.longest(price, sizes.share);
            for len in [Some(in_frame), (accepted < in_frame).then_some(accepted)]
                .into_iter()
                .flatten()
            {
                let fault = check(&fixture, case.api, &case.frame(len).unwrap(), sizes).await;
                faults.extend(
                    fault.map(|fault| format!("seed {seed}, {len} entries: {fault}: {case:?}")),
                );
            }
        }
    }
    stop(fixture.broker).await;
    faults
}

#[tokio::test(flavor = "multi_thread")]
async fn longest_lists_stay_within_the_memory_for_requests() {
    let seed = std::env::var("LAMINARMQ_SEED").map_or(1, |seed| seed.parse().unwrap());
    let quick = Sizes {
        frame: 128 << 10,
        share: 1 << 20,
    };
    let mut faults = check_all(seed, quick).await;
    if std::env::var_os("LAMINARMQ_LONG").is_some() {
        for seed in seed + 1..seed + 30 {
            faults.extend(check_all(seed, quick).await);
        }
        let full = Sizes {
            frame: 17 << 20,
            share: 17 << 20,
        };
        faults.extend(check_all(seed, full).await);
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
