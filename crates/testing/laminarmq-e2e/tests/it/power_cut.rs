//! Power loss at any moment: a broker recovers everything that it has guaranteed before.
//!
//! `laminarmq_testkit::power_cut` describes the method. The program `power-cut` of this crate checks
//! thousands of images.

use laminarmq_e2e::{is_long, seed};
use laminarmq_testkit::power_cut::{
    Failure, Faults, Kind, Plan, Recording, SyncBug, Totals, check_images,
};
use laminarmq_testkit::{Stopwatch, TestDir};

/// Acknowledged batches in each run of the broker, approximately.
const BATCHES: u32 = 200;
const IMAGES: usize = 400;
const IMAGES_LONG: usize = 5000;
/// This fraction (1/n) is added for direct writes of segments, which few moments have.
const DIRECT_PART: usize = 20;
/// Number of images for a simulated bug, which most images reveal.
const IMAGES_OF_A_BUG: usize = 20;

#[test]
fn acknowledged_data_survives_a_power_loss_at_any_time() {
    let seed = seed();
    let dir = TestDir::new("power-cut");
    let started = Stopwatch::start();
    let recording = Recording::make(dir.path(), seed, BATCHES);
    println!("recorded after {:?}", started.elapsed());
    let plan = Plan {
        images: if is_long() { IMAGES_LONG } else { IMAGES },
        seed,
        ..Plan::default()
    };
    let (totals, failures) = check_images(&recording, &plan, |_| ());
    println!("{totals}\nchecked after {:?}", started.elapsed());
    assert!(failures.is_empty(), "{}", shown(&failures));
    assert_shows_something(&totals, plan.images);

    let plan = Plan {
        images: plan.images / DIRECT_PART,
        tears_direct_writes: true,
        ..plan
    };
    let (totals, failures) = check_images(&recording, &plan, |_| ());
    assert!(failures.is_empty(), "{}", shown(&failures));
    assert!(totals.faults.torn_last_blocks > 0, "{totals}");
}

/// Checks that the test was effective: data was compared, and every kind of fault was injected.
fn assert_shows_something(totals: &Totals, images: usize) {
    assert!(totals.checked >= images, "{totals}");
    let Faults {
        dropped_writes,
        kept_writes,
        torn_writes,
        torn_last_blocks: _,
        reordered_writes,
        zeroed_writes,
        undone_truncations,
        dropped_names,
        undone_renames,
        undone_removals,
        kept_names,
    } = totals.faults;
    for (what, count) in [
        ("dropped writes", dropped_writes),
        ("kept writes", kept_writes),
        ("torn writes", torn_writes),
        ("reordered writes", reordered_writes),
        ("zeroed writes", zeroed_writes),
        ("undone truncations", undone_truncations),
        ("dropped names", dropped_names),
        ("undone renames", undone_renames),
        ("undone removals", undone_removals),
        ("kept names", kept_names),
        ("starts after the first", totals.restarted),
    ] {
        assert!(count > 0, "no {what}: {totals}");
    }
    for (what, count) in [
        ("acknowledged records", totals.acknowledged_records),
        ("end offsets", totals.end_offsets),
        ("topics", totals.topics),
    ] {
        assert!(count > 0, "no {what}: {totals}");
    }
}

fn shown(failures: &[Failure]) -> String {
    let shown: Vec<_> = failures.iter().map(Failure::to_string).collect();
    format!(
        "{} guarantees violated\n{}",
        failures.len(),
        shown.join("\n")
    )
}

/// The checker must detect a broker that does not sync.
#[test]
fn a_broker_without_syncs_is_detected() {
    let seed = seed();
    let dir = TestDir::new("power-cut-bugs");
    let recording = Recording::make(dir.path(), seed, BATCHES);
    let found = |bug| {
        let plan = Plan {
            images: IMAGES_OF_A_BUG,
            seed,
            bug,
            ..Plan::default()
        };
        let (totals, failures) = check_images(&recording, &plan, |_| ());
        let kinds: Vec<_> = failures.iter().map(|failure| failure.broken.kind).collect();
        println!("{bug:?}: {} images, {kinds:?}", totals.checked);
        kinds
    };
    let stores = found(SyncBug::NoSync("/short-"));
    assert!(stores.contains(&Kind::LostRecords), "{stores:?}");
    let late = found(SyncBug::LateSync("/long-"));
    assert!(!late.is_empty(), "{late:?}");
    let metadata = found(SyncBug::LateSync("/__cluster_metadata-0/"));
    assert!(!metadata.is_empty(), "{metadata:?}");
    let names = found(SyncBug::NoNames);
    assert!(names.contains(&Kind::LostTopic), "{names:?}");
}
