//! Tasks of tokio that append durably: with a `Stream`, and with the group commit that a program would write around a `Log`.

use std::path::Path;

use bytes::Bytes;
use laminarmq::engine::{Append, poll_ready};
use laminarmq::{Log, Stream};
use tokio::runtime::Runtime;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use super::load::{Load, Rates, Written};
use super::ours::{read_log, read_stream};

type Request = (Bytes, oneshot::Sender<u64>);

pub fn stream(load: &Load<'_>, dir: &Path) -> Rates {
    let log = Stream::open(dir).expect("an empty log");
    let handle = log.clone();
    let written = write(load, &Runtime::new().expect("a runtime"), move |value| {
        let appended = handle.append(value).expect("an append");
        async { appended.await.expect("a sync") }
    });
    load.read_back(&written, || read_stream(&log))
}

pub fn commit_task(load: &Load<'_>, dir: &Path) -> Rates {
    let runtime = Runtime::new().expect("a runtime");
    let (sender, requests) = mpsc::channel(load.writers);
    let task = runtime.spawn(commit(Log::open(dir).expect("an empty log"), requests));
    let written = write(load, &runtime, move |value| {
        let (reply, index) = oneshot::channel();
        sender
            .try_send((value, reply))
            .expect("a place for each task");
        async { index.await.expect("a sync") }
    });
    let log = runtime.block_on(task).expect("a successful run");
    load.read_back(&written, || read_log(&log))
}

/// Appends all waiting values with one write, and syncs on a blocking thread.
async fn commit(mut log: Log, mut requests: mpsc::Receiver<Request>) -> Log {
    let mut waiting = Vec::new();
    while requests.recv_many(&mut waiting, usize::MAX).await > 0 {
        let values = Vec::from_iter(waiting.iter().map(|(value, _)| [&value[..]]));
        let records = Vec::from_iter(values.iter().map(|value| Append {
            value,
            ..Append::default()
        }));
        let indexes = poll_ready(log.append_many(&records)).expect("an append");
        let ticket = log.sync_ticket().expect("unsynced records");
        let done = tokio::task::spawn_blocking(|| ticket.run()).await;
        log.complete(done.expect("a thread")).expect("a sync");
        for ((_, reply), index) in waiting.drain(..).zip(indexes) {
            reply.send(index).expect("a waiting task");
        }
    }
    log
}

fn write<F: Future<Output = u64> + Send>(
    load: &Load<'_>,
    runtime: &Runtime,
    append: impl Fn(Bytes) -> F + Clone + Send + 'static,
) -> Written {
    let tasks = std::iter::repeat_n(append, load.writers).map(|append| {
        let (turns, value) = (load.turns(), Bytes::copy_from_slice(load.value));
        async move {
            let mut count = 0;
            for _ in turns {
                let appended = append(value.clone());
                appended.await;
                count += 1;
            }
            count
        }
    });
    load.time(|| {
        runtime
            .block_on(async { JoinSet::from_iter(tasks).join_all().await })
            .into_iter()
            .sum()
    })
}
