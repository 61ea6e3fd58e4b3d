use super::*;
use std::sync::Barrier;

#[test]
fn results_keep_the_order_of_the_items() {
    for count in [0, 1, 2, 100] {
        let items: Vec<u32> = (0..count).collect();
        assert_eq!(
            in_parallel(&items, |n| n * 2),
            (0..count).map(|n| n * 2).collect::<Vec<_>>()
        );
    }
}

#[test]
fn items_are_processed_concurrently() {
    let all_here = Barrier::new(THREADS);
    in_parallel(&[(); THREADS], |()| {
        all_here.wait();
    });
}

#[test]
fn caller_processes_all_items_if_no_thread_starts() {
    // Thread creation fails, because no address space has room for this stack.
    let no_thread = || thread::Builder::new().stack_size(usize::MAX / 4);
    assert!(no_thread().spawn(|| ()).is_err());
    let items: Vec<u32> = (0..100).collect();
    assert_eq!(in_parallel_on(no_thread, &items, |n| *n), items);
}

#[test]
#[should_panic(expected = "item 3")]
fn worker_panic_is_propagated() {
    in_parallel(&[1, 2, 3], |n| assert!(*n < 3, "item {n}"));
}
