use super::*;
use std::future::{pending, ready};
use tokio::time::{sleep_until, timeout};

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn each_wait_has_its_own_timeout() {
    let mut timer = Timer::default();
    // Timeouts that are longer and shorter than the previous one, with and without a pause between them.
    for (limit, pause) in [(5, 0), (9, 0), (2, 1), (2, 7), (30, 0), (1, 40), (1, 0)] {
        let start = Instant::now();
        let elapsed = timer.limit(limit * SECOND, pending::<()>()).await;
        assert_eq!(elapsed, Err(Elapsed));
        assert_eq!(start.elapsed().as_secs(), u64::from(limit));
        let _ = timeout(pause * SECOND, pending::<()>()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn completed_waits_do_not_shorten_later_timeouts() {
    let mut timer = Timer::default();
    let start = Instant::now();
    for n in 1..=100 {
        let done = sleep_until(start + n * SECOND);
        assert_eq!(timer.limit(2 * SECOND, done).await, Ok(()));
    }
    assert_eq!(start.elapsed().as_secs(), 100);
    assert_eq!(timer.limit(Duration::ZERO, ready(1)).await, Ok(1));
    let soon = sleep_until(start + 100 * SECOND);
    assert_eq!(timer.limit(Duration::MAX, soon).await, Ok(()));
    let late = sleep_until(start + 103 * SECOND);
    assert_eq!(timer.limit(2 * SECOND, late).await, Err(Elapsed));
    assert_eq!(start.elapsed().as_secs(), 102);
}
