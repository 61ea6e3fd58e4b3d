//! The simulator in CI: a few seeds of each scenario, the same run twice, and the detection of every canary.
//! For more seeds: `cargo run -p laminarmq-sim -- --seeds 1000`.

use std::ops::Range;

use laminarmq_sim::{Canary, Counts, Options, Outcome, Scenario, run};

fn outcome(scenario: Scenario, seed: u64, canary: Option<Canary>) -> Outcome {
    run(&Options {
        seed,
        scenario,
        canary,
        compaction: canary == Some(Canary::RemovedNewest),
        keep_all: false,
    })
}

/// As [`all_fine`], with compaction.
fn all_fine_compacted(scenario: Scenario, seeds: Range<u64>) -> Counts {
    let mut counts = Counts::default();
    for seed in seeds {
        let outcome = run(&Options {
            seed,
            scenario,
            canary: None,
            compaction: true,
            keep_all: false,
        });
        counts.add(&outcome.counts);
        assert!(
            outcome.failure.is_none(),
            "{}\n{outcome}",
            outcome.last_events().join("\n")
        );
    }
    counts
}

fn all_fine(scenario: Scenario, seeds: Range<u64>) -> Counts {
    let mut counts = Counts::default();
    for seed in seeds {
        let outcome = outcome(scenario, seed, None);
        counts.add(&outcome.counts);
        assert!(
            outcome.failure.is_none(),
            "{}\n{outcome}",
            outcome.last_events().join("\n")
        );
    }
    counts
}

#[test]
fn one_node_with_a_power_loss_at_every_sync() {
    let counts = all_fine(Scenario::Single, 100..103);
    assert!(counts.cuts_at_sync >= 60, "{counts}");
    assert!(
        counts.power_cuts > counts.cuts_at_sync && counts.kills > 0,
        "{counts}"
    );
    assert!(
        counts.unsynced_lost > 50 && counts.unsynced_kept > 10,
        "{counts}"
    );
    // Some records were not acknowledged, because power losses happened before.
    assert!(
        counts.unacknowledged > 0 && counts.acknowledged > 1_000,
        "{counts}"
    );
}

#[test]
fn three_replicas_under_every_fault() {
    let counts = all_fine(Scenario::Trio, 400..412);
    // A run without faults would prove nothing.
    let Counts {
        power_cuts,
        cuts_at_sync,
        kills,
        failed_syncs,
        partitions,
        ..
    } = counts;
    for happened in [power_cuts, cuts_at_sync, kills, failed_syncs, partitions] {
        assert!(happened > 0, "{counts}");
    }
    let Counts {
        lost,
        blocked,
        repeated,
        late,
        reordered,
        truncations,
        ..
    } = counts;
    for happened in [lost, blocked, repeated, late, reordered, truncations] {
        assert!(happened > 0, "{counts}");
    }
    assert_eq!(counts.missing(), [""; 0], "{counts}");
    assert!(
        counts.leaders > 16 && counts.acknowledged > 1_000 && counts.unknown > 0,
        "{counts}"
    );
}

#[test]
fn compaction_with_a_power_loss_at_every_sync() {
    let counts = all_fine_compacted(Scenario::Single, 200..202);
    assert!(
        counts.compacted > 40 && counts.cuts_at_sync > 40,
        "{counts}"
    );
}

#[test]
fn replicas_that_compact_at_different_times() {
    let counts = all_fine_compacted(Scenario::Trio, 305..308);
    let Counts {
        compacted,
        compacted_for_nothing,
        snapshots,
        learners,
        leaders,
        ..
    } = counts;
    assert!(counts.tombstone_removals > 0, "{counts}");
    assert!(compacted > 50, "{counts}");
    for happened in [compacted_for_nothing, snapshots, learners, leaders] {
        assert!(happened > 0, "{counts}");
    }
}

#[test]
fn corrupt_logs_are_repaired() {
    let mut counts = all_fine(Scenario::Corruption, 1..4);
    counts.add(&all_fine_compacted(Scenario::Corruption, 4..6));
    assert_eq!(
        counts.missing_with_damage(Scenario::Corruption),
        [""; 0],
        "{counts}"
    );
}

#[test]
fn whole_nodes_survive_disks_that_corrupt_and_hang() {
    let counts = all_fine(Scenario::Disks, 1..13);
    assert_eq!(
        counts.missing_with_damage(Scenario::Disks),
        [""; 0],
        "{counts}"
    );
}

#[test]
fn a_removed_newest_record_is_detected() {
    let words = "the newest record of its key";
    caught_in(0..10, Scenario::Trio, Canary::RemovedNewest, words);
}

#[test]
fn equal_seeds_give_equal_runs() {
    for scenario in [Scenario::Single, Scenario::Trio, Scenario::Nodes] {
        let options = Options {
            seed: 7,
            scenario,
            canary: None,
            compaction: false,
            keep_all: true,
        };
        let [one, two] = [(); 2].map(|()| run(&options));
        assert!(one.trace.len() > 1_000);
        // The report of a failure depends on this.
        assert_eq!(one.trace_hash, outcome(scenario, 7, None).trace_hash);
        assert_eq!(
            (one.trace_hash, one.counts, one.trace),
            (two.trace_hash, two.counts, two.trace)
        );
        assert_ne!(one.trace_hash, outcome(scenario, 8, None).trace_hash);
    }
}

/// One of the seeds fails with this text.
fn caught(scenario: Scenario, canary: Canary, words: &str) {
    caught_in(0..60, scenario, canary, words);
}

fn caught_in(seeds: Range<u64>, scenario: Scenario, canary: Canary, words: &str) {
    let mut others = Vec::new();
    for seed in seeds.clone() {
        let outcome = outcome(scenario, seed, Some(canary));
        let Some(failure) = &outcome.failure else {
            continue;
        };
        if failure.contains(words) {
            let replay = outcome.replay();
            assert!(
                replay.contains(&format!("--seed {seed} --canary {canary} ")),
                "{replay}"
            );
            return;
        }
        others.push(failure.clone());
    }
    panic!(
        "{canary} was not detected as {words:?} in seeds {seeds:?} of {scenario}, only as {others:#?}"
    );
}

#[test]
fn an_acknowledgement_before_the_sync_is_detected() {
    caught(
        Scenario::Single,
        Canary::EarlyAck,
        "acknowledged records up to",
    );
    caught(Scenario::Trio, Canary::EarlyAck, "and is lost");
}

#[test]
fn faulty_syncs_are_detected() {
    caught_in(10..60, Scenario::Trio, Canary::LyingSync, "another one had");
}

#[test]
fn a_lost_vote_is_detected() {
    caught_in(
        4..60,
        Scenario::Trio,
        Canary::ForgottenVote,
        "both lead term",
    );
}

#[test]
fn votes_of_a_wiped_replica_are_detected() {
    // The first seed that detects it.
    caught_in(
        48..200,
        Scenario::Trio,
        Canary::WipedVoter,
        "another one had",
    );
}

#[test]
fn votes_of_an_older_copy_are_detected() {
    // The first seed that detects it.
    caught_in(
        27..250,
        Scenario::Trio,
        Canary::TrustedCopy,
        "another one had",
    );
}

#[test]
fn an_unreported_host_crash_is_detected() {
    // In other seeds producers wait at a sequence gap, which takes long to simulate.
    caught_in(
        2..60,
        Scenario::Trio,
        Canary::ForgottenDoubt,
        "where the log ends at",
    );
}

#[test]
fn a_flipped_byte_is_detected() {
    caught(Scenario::Trio, Canary::FlippedByte, "another one had");
}

#[test]
fn lost_producer_state_is_detected() {
    caught(
        Scenario::Trio,
        Canary::ForgottenProducers,
        "was stored more than once",
    );
}

#[test]
fn a_late_acknowledgement_of_a_former_leader_is_detected() {
    // The first seed that detects it.
    caught_in(
        88..200,
        Scenario::Trio,
        Canary::LateAnswer,
        "acknowledged records up to",
    );
}

#[test]
fn reads_of_a_deposed_leader_are_detected() {
    caught(
        Scenario::Trio,
        Canary::DeposedReads,
        "after the first response from a newer term",
    );
}

#[test]
fn an_early_high_watermark_is_detected() {
    caught(
        Scenario::Trio,
        Canary::EarlyWatermark,
        "were acknowledged before",
    );
}

#[test]
fn whole_nodes_under_every_fault() {
    let counts = all_fine(Scenario::Nodes, 1..5);
    for happened in [
        counts.clock_jumps,
        counts.power_cuts,
        counts.offset_checks,
        counts.metadata_restores,
        counts.removed_partitions,
    ] {
        assert!(happened > 0, "{counts}");
    }
}

#[test]
fn data_that_expires_after_a_clock_jump_is_detected() {
    caught(
        Scenario::Nodes,
        Canary::TrustedClock,
        "no client requested that deletion",
    );
    // About one seed in fifty shows it.
    caught_in(
        110..500,
        Scenario::Nodes,
        Canary::ExpiredOffsets,
        "the committed offset of consumer",
    );
}

#[test]
fn nodes_join_and_leave_and_partitions_move() {
    let counts = all_fine(Scenario::Membership, 1..4);
    assert!(counts.joins > 0 && counts.removed_nodes > 0 && counts.moved_replicas > 0);
}

#[test]
fn crash_with_a_journal_keeps_persisted_entries() {
    let counts = all_fine(Scenario::Journal, 1..4);
    assert_eq!(counts.missing_with_journal(), Vec::<&str>::new());
}

#[test]
fn transactions_are_atomic_isolated_and_end() {
    let counts = all_fine(Scenario::Transactions, 1..5);
    assert_eq!(counts.missing_with_transactions(), Vec::<&str>::new());
}

#[test]
fn groups_have_single_owners_keep_their_offsets_and_become_stable() {
    let counts = all_fine(Scenario::Groups, 3..11);
    assert_eq!(counts.missing_with_groups(), Vec::<&str>::new());
}

#[test]
fn second_of_two_nodes_loses_its_copies_without_a_vote() {
    // Every eighth seed has two nodes.
    let mut pairs = (16..160).step_by(8);
    assert!(pairs.any(|seed| {
        let counts = all_fine(Scenario::Membership, seed..seed + 1);
        counts.absent_directories + counts.older_copies > 0
    }));
}
