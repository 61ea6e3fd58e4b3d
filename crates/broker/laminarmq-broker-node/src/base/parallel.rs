//! Processes many items with a few threads. For work that mostly waits for the disk.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// Number of concurrent threads, including the calling one.
const THREADS: usize = 8;

/// Returns the result of `work` for each item, in the order of the items. A panic in `work` is propagated
/// to the caller. If the system cannot create more threads, the existing ones do all the work.
pub fn in_parallel<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    in_parallel_on(thread::Builder::new, items, work)
}

fn in_parallel_on<T: Sync, R: Send>(
    thread: impl Fn() -> thread::Builder,
    items: &[T],
    work: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    if items.len() <= 1 {
        return items.iter().map(work).collect();
    }
    let next = AtomicUsize::new(0);
    let take = || {
        let mut done = Vec::new();
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let Some(item) = items.get(number) else {
                return done;
            };
            done.push((number, work(item)));
        }
    };
    let mut all: Vec<(usize, R)> = thread::scope(|scope| {
        let mut helpers = Vec::with_capacity(THREADS);
        for _ in 1..THREADS.min(items.len()) {
            match thread().spawn_scoped(scope, take) {
                Ok(helper) => helpers.push(helper),
                Err(error) => {
                    tracing::warn!(
                        %error, threads = helpers.len() + 1,
                        "cannot start another thread, continuing with fewer; raise the limit of threads (`ulimit -u`, \
                         TasksMax= of systemd, pids.max of the cgroup)"
                    );
                    break;
                }
            }
        }
        let mut all = take();
        for helper in helpers {
            let done = helper.join();
            all.extend(done.unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        all
    });
    all.sort_unstable_by_key(|(number, _)| *number);
    all.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests;
