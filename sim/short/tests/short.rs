//! One seed of the main scenarios of the simulator, without optimization. `LAMINARMQ_SEED` selects another one.
//!
//! `ci/test` runs the full form, `sim/tests/simulation.rs`: seeds until each kind of fault has occurred, and all canaries.

use laminarmq_sim::{Options, Scenario, run};

fn assert_passes(scenario: Scenario) {
    let outcome = run(&Options::from_environment(scenario));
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
