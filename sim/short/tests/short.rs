//! One seed of the main scenarios of the simulator, without optimization. `LAMINARMQ_SEED` selects another one.
//!
//! `ci/test` runs the full form, `sim/tests/simulation.rs`: seeds until each kind of fault has occurred, and all canaries.

use laminarmq_sim::{Options, Scenario, run};

fn assert_passes(scenario: Scenario) {
    assert_seed_passes(&Options::from_environment(scenario));
}

fn assert_seed_passes(options: &Options) {
    let outcome = run(options);
    assert!(
        outcome.failure.is_none(),
        "{}\n{outcome}",
        outcome.last_events().join("\n")
    );
}

#[test]
fn three_replicas() {
    assert_passes(Scenario::Trio);
}

#[test]
fn whole_nodes() {
    assert_passes(Scenario::Nodes);
}

#[test]
fn membership() {
    assert_passes(Scenario::Membership);
}

#[test]
fn full_disks() {
    assert_passes(Scenario::FullDisks);
}

#[test]
fn full_links() {
    assert_passes(Scenario::FullLinks);
}

#[test]
fn journal() {
    assert_passes(Scenario::Journal);
}

#[test]
fn transactions() {
    assert_passes(Scenario::Transactions);
}

#[test]
fn groups() {
    assert_passes(Scenario::Groups);
}

#[test]
fn queues() {
    assert_passes(Scenario::Queues);
}

/// Its runs are short, and consecutive seeds have different errors of clocks.
#[test]
fn schedules() {
    let mut options = Options::from_environment(Scenario::Schedules);
    for _ in 0..3 {
        assert_seed_passes(&options);
        options.seed = options.seed.wrapping_add(1);
    }
}

#[test]
fn rate() {
    assert_passes(Scenario::Rate);
}

#[test]
fn mirrors() {
    assert_passes(Scenario::Mirrors);
}

#[test]
fn backups() {
    assert_passes(Scenario::Backups);
}

#[test]
fn tiers() {
    assert_passes(Scenario::Tiers);
}
