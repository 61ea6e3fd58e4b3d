use super::*;

async fn is_notified(place: &Place) -> bool {
    timeout(Duration::from_millis(1), place.activity.must_leave())
        .await
        .is_ok()
}

#[tokio::test(start_paused = true)]
async fn idle_connections_are_closed_unused_ones_first() {
    let admission = Admission::new(4, 0, 0);
    let [busy, used, silent, newer] = [
        admission.enter(Arc::default()).await,
        admission.enter(Arc::default()).await,
        admission.enter(Arc::default()).await,
        admission.enter(Arc::default()).await,
    ];
    busy.activity.begin();
    used.activity.begin();
    used.activity.end();
    assert!(!admission.make_room(), "all are new");
    for _ in 0..=IDLE_ROUNDS_MIN {
        admission.look();
    }
    assert!(admission.make_room() && admission.make_room());
    assert!(is_notified(&silent).await && is_notified(&newer).await);
    assert!(admission.make_room());
    assert!(is_notified(&used).await);
    assert!(!admission.make_room(), "a request is in progress");
    assert!(!is_notified(&busy).await);
}

#[tokio::test(start_paused = true)]
async fn worker_stays_until_its_jobs_are_finished_or_their_leases_end() {
    let lease = Duration::from_mins(1);
    let admission = Admission::new(2, 0, 0);
    let living = admission.enter(Arc::default()).await;
    let dead = admission.enter(Arc::default()).await;
    let closes_one = || {
        (0..=IDLE_ROUNDS_MIN).for_each(|_| admission.look());
        admission.make_room()
    };
    let jobs = &living.activity.client.held_jobs;
    jobs.record_delivery(2, lease);
    dead.activity.client.held_jobs.record_delivery(1, lease);
    jobs.record_outcomes(1);
    assert!(!closes_one());
    jobs.record_extension(2 * lease);
    tokio::time::advance(lease).await;
    assert!(closes_one() && is_notified(&dead).await && !closes_one());
    jobs.record_outcomes(1);
    assert!(closes_one() && is_notified(&living).await);
}

#[tokio::test(start_paused = true)]
async fn connection_beyond_limit_waits_for_idle_one() {
    let admission = Admission::new(1, 0, 0);
    let first = admission.enter(Arc::default()).await;
    first.activity.begin();
    let second = tokio::spawn({
        let admission = Arc::clone(&admission);
        async move { admission.enter(Arc::default()).await }
    });
    admission.look();
    tokio::time::advance(10 * ADMISSION_ROUND).await;
    assert!(!second.is_finished());
    first.activity.end();
    for _ in 0..=IDLE_ROUNDS_MIN {
        admission.look();
    }
    first.activity.must_leave().await;
    drop(first);
    second.await.expect("it got the place");
}

#[tokio::test]
async fn idle_time_counts_the_rounds_since_the_last_request() {
    let admission = Admission::new(1, 0, 0);
    let place = admission.enter(Arc::default()).await;
    let idle_after = |rounds| {
        (0..rounds).for_each(|_| admission.look());
        place.activity.idle_time()
    };
    assert_eq!(idle_after(3), 3 * ADMISSION_ROUND);
    place.activity.begin();
    assert_eq!([idle_after(0), idle_after(3)], [Duration::ZERO; 2]);
    place.activity.end();
    assert_eq!(idle_after(2), 2 * ADMISSION_ROUND);
}

#[tokio::test(start_paused = true)]
async fn command_gets_in_at_the_limit_and_a_long_one_makes_way_for_the_next() {
    let admission = Admission::new(1, 0, 1);
    tokio::spawn(Arc::clone(&admission).watch());
    let client = admission.enter(Arc::default()).await;
    let first = admission.enter_as_command(Arc::default()).await;
    client.activity.begin();
    first.activity.begin();
    let waiting = timeout(10 * ADMISSION_ROUND, admission.enter(Arc::default()));
    assert!(waiting.await.is_err() && admission.keeps_clients_waiting());
    let leaving = async move { first.activity.must_leave().await };
    tokio::join!(leaving, admission.enter_as_command(Arc::default()));
    assert!(!is_notified(&client).await);
    pause(10 * ADMISSION_ROUND).await;
    assert!(!admission.keeps_clients_waiting());
}
