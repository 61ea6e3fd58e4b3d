use super::*;
use laminarmq_broker_node::base::budget::{Account, Budget};
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::cluster::control::Resource;
use laminarmq_broker_node::config::BuildInfo;
use std::io::IoSlice;
use std::pin::Pin;
use std::sync::Mutex;
use std::task::{Context, Poll};

fn accounts() -> Accounts {
    let open = |resource| Account::open(&Budget::new(resource, 1 << 20), None);
    Accounts {
        requests: open(Resource::RequestMemory),
        responses: open(Resource::ResponseMemory),
    }
}

fn link<W>(socket: W) -> Link<W> {
    Link {
        zeros_sent: 0,
        socket,
        timer: Timer::default(),
        accounts: accounts(),
    }
}

/// Records each write.
#[derive(Clone, Default)]
struct Recorder(Arc<Mutex<Vec<Vec<u8>>>>);

impl Recorder {
    fn take(&self) -> Vec<Vec<u8>> {
        std::mem::take(&mut *self.0.lock().unwrap())
    }
}

impl AsyncWrite for Recorder {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let bytes: Vec<u8> = slices.iter().flat_map(|slice| slice.to_vec()).collect();
        let length = bytes.len();
        self.0.lock().unwrap().push(bytes);
        Poll::Ready(Ok(length))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

struct Fixture {
    writes: Recorder,
    out: Outgoing<Recorder>,
}

impl Fixture {
    fn new() -> Self {
        let writes = Recorder::default();
        let metrics = Arc::new(Metrics::new(&Env::system(), BuildInfo::default()));
        Self {
            out: Outgoing::new(writes.clone(), metrics, Arc::default(), accounts()),
            writes,
        }
    }

    async fn push(&mut self, pieces: &[&[u8]]) {
        let request = Received {
            api: ApiKey::Produce,
            arrived: self.out.metrics.now(),
        };
        let pieces = pieces.iter().map(|piece| Bytes::copy_from_slice(piece));
        self.out.push(pieces.collect()).await.unwrap();
        if self.out.answered(request) {
            self.out.flush().await.unwrap();
        }
    }
}

#[tokio::test]
async fn small_responses_are_batched() {
    let mut fixture = Fixture::new();
    fixture.push(&[b"one", b"two"]).await;
    fixture.push(&[]).await;
    fixture.push(&[b"three"]).await;
    assert_eq!(fixture.writes.take().len(), 0);
    fixture.out.flush().await.unwrap();
    assert_eq!(fixture.writes.take(), [b"onetwothree"]);
    assert_eq!(fixture.out.activity.client.bytes_sent(), 11);
}

#[tokio::test(start_paused = true)]
async fn responses_wait_for_further_ones_for_a_limited_time() {
    let mut fixture = Fixture::new();
    let result_after = |time| Box::pin(pause(time));
    // The second round shows that a write renews the time.
    for _ in 0..2 {
        fixture.push(&[b"one"]).await;
        let soon = result_after(HOLD_MAX / 2);
        fixture.out.hold_during(soon).await.unwrap();
        assert!(fixture.writes.take().is_empty());
        fixture.push(&[b"two"]).await;
        let too_late = result_after(HOLD_MAX);
        fixture.out.hold_during(too_late).await.unwrap();
        assert_eq!(fixture.writes.take(), [b"onetwo"]);
    }
}

#[tokio::test]
async fn large_response_is_written_immediately_and_in_order() {
    let mut fixture = Fixture::new();
    let large = vec![7; JOINED_RESPONSE_BYTES_MAX];
    fixture.push(&[b"one"]).await;
    fixture.push(&[b"two", &large]).await;
    let want = [&b"onetwo"[..], &large].concat();
    assert_eq!(fixture.writes.take(), [want]);
}

#[tokio::test]
async fn batched_responses_are_limited() {
    let mut fixture = Fixture::new();
    let response = [3; 1000];
    while fixture.writes.0.lock().unwrap().is_empty() {
        fixture.push(&[&response]).await;
    }
    let length = fixture.writes.take()[0].len();
    assert!((JOINED_BYTES_MAX..JOINED_BYTES_MAX + response.len()).contains(&length));
    for _ in 0..JOINED_RESPONSES_MAX {
        assert!(fixture.writes.take().is_empty());
        fixture.push(&[b"x"]).await;
    }
    assert_eq!(fixture.writes.take()[0].len(), JOINED_RESPONSES_MAX);
}

#[tokio::test]
async fn slow_client_receives_all_bytes_in_order() {
    let (near, mut far) = tokio::io::duplex(7);
    let pieces: Vec<Bytes> = (0..200u8)
        .map(|n| Bytes::from(vec![n; usize::from(n) % 13]))
        .collect();
    let want: Vec<u8> = pieces.iter().flatten().copied().collect();
    let writing = tokio::spawn(async move {
        link(near).write(BufList::new(pieces)).await.unwrap();
    });
    let mut got = Vec::new();
    tokio::io::AsyncReadExt::read_to_end(&mut far, &mut got)
        .await
        .unwrap();
    writing.await.unwrap();
    assert_eq!(got, want);
}

#[tokio::test(start_paused = true)]
async fn write_to_stalled_client_times_out() {
    let (near, _far) = tokio::io::duplex(7);
    let result = link(near).write(&[1; 8][..]).await;
    assert!(matches!(result, Err(WriteError::Stalled)));
}
