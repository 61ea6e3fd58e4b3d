//! Seeds of each scenario, the same run twice, and the detection of every canary: `cargo test --profile sim -p laminarmq-sim`.
//!
//! Most changes of the product change what a seed does, so no test names one. A test runs consecutive seeds until it has seen what it
//! needs, and rare situations are scripted. `LAMINARMQ_SEED` sets the first seed.

use laminarmq_sim::{Canary, Counts, Options, Scenario, Script, run, scale};

/// With the allocator of glibc, a run spends a sixth of its time in it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// This number of seeds misses an event that one seed in twenty has with a probability of about 1e-9.
const SEEDS_MAX: usize = 400;

fn plain(scenario: Scenario) -> Options {
    Options::from_environment(scenario)
}

fn compacting(scenario: Scenario) -> Options {
    Options {
        compaction: true,
        ..plain(scenario)
    }
}

fn seeds_from(first: Options) -> impl Iterator<Item = Options> {
    (0..).take(SEEDS_MAX).map(move |number| Options {
        seed: first.seed.wrapping_add(number),
        ..first
    })
}

/// Runs at least `seeds_min` seeds, and more until the sum of their counts is sufficient. All must pass.
fn assert_passes_until(first: Options, seeds_min: usize, is_sufficient: impl Fn(&Counts) -> bool) {
    let mut counts = Counts::default();
    for (seeds, options) in (1..).zip(seeds_from(first)) {
        let outcome = run(&options);
        assert!(
            outcome.failure.is_none(),
            "{}\n{outcome}",
            outcome.last_events().join("\n")
        );
        counts.add(&outcome.counts);
        if seeds >= seeds_min && is_sufficient(&counts) {
            println!("{seeds} seeds of {} passed", first.scenario);
            return;
        }
    }
    let missing = counts.missing_in(first.scenario);
    panic!(
        "too few events in {SEEDS_MAX} seeds from {first:?}, and none of {missing:?}:\n{counts}"
    );
}

/// Runs seeds until each kind of fault of the scenario has occurred: runs without faults would prove nothing.
fn assert_passes(first: Options, seeds_min: usize) {
    assert_passes_until(first, seeds_min, |counts| {
        counts.missing_in(first.scenario).is_empty()
    });
}

/// Runs seeds with the canary until one fails with this text. Several are needed if other checks can fail first.
fn assert_detected(first: Options, canary: Canary, text: &str) {
    let mut others = Vec::new();
    for options in seeds_from(first) {
        let outcome = run(&Options {
            canary: Some(canary),
            ..options
        });
        let replay = outcome.replay();
        match outcome.failure {
            Some(failure) if failure.contains(text) => {
                let arguments = format!("--seed {} --canary {canary} ", options.seed);
                assert!(replay.contains(&arguments), "{replay}");
                return;
            }
            other => others.extend(other),
        }
    }
    panic!(
        "{canary} was not detected as {text:?} in {SEEDS_MAX} seeds from {first:?}, only as {others:#?}"
    );
}

/// The runs without the canary show that the scripted faults alone are not the cause of the failure.
fn assert_detected_only_with_canary(scenario: Scenario, canary: Canary, text: &str) {
    assert_passes(plain(scenario), 2);
    assert_detected(plain(scenario), canary, text);
}

#[test]
fn one_node_with_a_power_loss_at_every_sync() {
    assert_passes(plain(Scenario::Single), 3);
}

#[test]
fn three_replicas_under_every_fault() {
    assert_passes(plain(Scenario::Trio), 10);
    assert_passes(plain(Scenario::Scripted(Script::StaleLeader)), 4);
    assert_passes(plain(Scenario::Scripted(Script::ReturnedDisk)), 4);
}

#[test]
fn compaction_with_a_power_loss_at_every_sync() {
    assert_passes_until(compacting(Scenario::Single), 2, |counts| {
        counts.compacted > 40 && counts.cuts_at_sync > 40
    });
}

#[test]
fn replicas_that_compact_at_different_times() {
    assert_passes_until(compacting(Scenario::Trio), 3, |counts| {
        let events = [
            counts.tombstone_removals,
            counts.compacted_for_nothing,
            counts.snapshots,
            counts.learners,
            counts.leaders,
        ];
        counts.compacted > 50 && !events.contains(&0)
    });
}

#[test]
fn corrupt_logs_are_repaired() {
    assert_passes(plain(Scenario::Corruption), 3);
    assert_passes(compacting(Scenario::Corruption), 2);
}

#[test]
fn whole_nodes_survive_disks_that_corrupt_and_hang() {
    assert_passes(plain(Scenario::Disks), 20);
}

#[test]
fn whole_nodes_under_every_fault() {
    assert_passes(plain(Scenario::Nodes), 30);
}

#[test]
fn nodes_join_and_leave_and_partitions_move() {
    assert_passes(plain(Scenario::Membership), 20);
}

#[test]
fn second_of_two_nodes_loses_its_copies_without_a_vote() {
    assert_passes(plain(Scenario::Pair), 2);
}

#[test]
fn crash_with_a_journal_keeps_persisted_entries() {
    assert_passes(plain(Scenario::Journal), 20);
}

#[test]
fn transactions_are_atomic_isolated_and_end() {
    assert_passes(plain(Scenario::Transactions), 24);
}

#[test]
fn full_links_cause_no_election_and_hide_no_failure() {
    assert_passes(plain(Scenario::FullLinks), 20);
}

#[test]
fn restores_reuse_no_identity_and_commit_nothing_that_was_aborted() {
    assert_passes(plain(Scenario::Restores), 12);
}

#[test]
fn groups_have_single_owners_keep_their_offsets_and_become_stable() {
    assert_passes(plain(Scenario::GroupJoins), 20);
    assert_passes(plain(Scenario::Groups), 30);
}

#[test]
fn queues_keep_their_jobs_and_deliver_them_in_time_and_in_order() {
    assert_passes(plain(Scenario::Queues), 16);
}

#[test]
fn each_due_time_has_one_job_or_is_skipped() {
    assert_passes(plain(Scenario::Schedules), 22);
}

#[test]
fn workers_reach_a_rate_and_never_exceed_it() {
    assert_passes(plain(Scenario::Rate), 8);
}

#[test]
fn mirrors_keep_their_offsets_until_their_promotion() {
    assert_passes(plain(Scenario::Mirrors), 16);
}

#[test]
fn withdrawals_lose_no_committed_entry() {
    assert_passes(plain(Scenario::Withdrawals), 20);
}

#[test]
fn remedies_free_full_disks_and_lose_nothing() {
    assert_passes(plain(Scenario::FullDisks), 40);
}

#[test]
fn each_point_of_a_backup_is_consistent_until_it_expires() {
    assert_passes(plain(Scenario::Backups), 24);
}

#[test]
fn tiered_partitions_respond_as_local_ones_and_lose_no_object() {
    assert_passes(plain(Scenario::Tiers), 40);
}

#[test]
fn ten_nodes_stay_balanced_with_few_moves() {
    assert_eq!(scale(&plain(Scenario::Nodes), 10).err(), None);
}

#[test]
fn equal_seeds_give_equal_runs() {
    for scenario in [
        Scenario::Single,
        Scenario::Trio,
        Scenario::Nodes,
        Scenario::Queues,
        Scenario::Schedules,
        Scenario::Backups,
        Scenario::Tiers,
    ] {
        let options = plain(scenario);
        let traced = Options {
            keep_all: true,
            ..options
        };
        let [one, two] = [(); 2].map(|()| run(&traced));
        assert!(!one.trace.is_empty());
        // The report of a failure depends on this.
        assert_eq!(one.trace_hash, run(&options).trace_hash);
        assert_eq!(
            (one.trace_hash, one.counts, one.trace),
            (two.trace_hash, two.counts, two.trace)
        );
        let seed = options.seed.wrapping_add(1);
        assert_ne!(one.trace_hash, run(&Options { seed, ..options }).trace_hash);
    }
}

#[test]
fn a_removed_newest_record_is_detected() {
    assert_detected(
        compacting(Scenario::Trio),
        Canary::RemovedNewest,
        "the newest record of its key",
    );
}

#[test]
fn an_acknowledgement_before_the_sync_is_detected() {
    assert_detected(
        plain(Scenario::Single),
        Canary::EarlyAck,
        "acknowledged records up to",
    );
    assert_detected(plain(Scenario::Trio), Canary::EarlyAck, "and is lost");
}

#[test]
fn faulty_syncs_are_detected() {
    assert_detected_only_with_canary(
        Scenario::Scripted(Script::CrashAfterCommit),
        Canary::LyingSync,
        "another one had",
    );
}

#[test]
fn a_lost_vote_is_detected() {
    assert_detected_only_with_canary(
        Scenario::Scripted(Script::CrashAfterVote),
        Canary::ForgottenVote,
        "both lead term",
    );
}

#[test]
fn votes_of_a_wiped_replica_are_detected() {
    assert_detected_only_with_canary(
        Scenario::Scripted(Script::WipeAfterCommit),
        Canary::WipedVoter,
        "another one had",
    );
}

#[test]
fn votes_of_an_older_copy_are_detected() {
    assert_detected_only_with_canary(
        Scenario::Scripted(Script::RestoreAfterCommit),
        Canary::TrustedCopy,
        "another one had",
    );
}

#[test]
fn an_unreported_host_crash_is_detected() {
    assert_detected_only_with_canary(
        Scenario::Scripted(Script::HostCrash),
        Canary::ForgottenDoubt,
        "where the log ends at",
    );
}

#[test]
fn a_flipped_byte_is_detected() {
    assert_detected(
        plain(Scenario::Trio),
        Canary::FlippedByte,
        "another one had",
    );
}

#[test]
fn lost_producer_state_is_detected() {
    assert_detected(
        plain(Scenario::Trio),
        Canary::ForgottenProducers,
        "was stored more than once",
    );
}

#[test]
fn a_late_acknowledgement_of_a_former_leader_is_detected() {
    assert_detected_only_with_canary(
        Scenario::Scripted(Script::OverwrittenRetry),
        Canary::LateAnswer,
        "acknowledged records up to",
    );
}

#[test]
fn reads_of_a_deposed_leader_are_detected() {
    assert_detected(
        plain(Scenario::Trio),
        Canary::DeposedReads,
        "after the first response from a newer term",
    );
}

#[test]
fn an_early_high_watermark_is_detected() {
    assert_detected(
        plain(Scenario::Trio),
        Canary::EarlyWatermark,
        "were acknowledged before",
    );
}

#[test]
fn data_that_expires_after_a_clock_jump_is_detected() {
    assert_detected_only_with_canary(
        Scenario::ClockJumps,
        Canary::TrustedClock,
        "no client requested that deletion",
    );
    assert_detected_only_with_canary(
        Scenario::ClockJumps,
        Canary::ExpiredOffsets,
        "the committed offset of consumer",
    );
}

#[test]
fn records_that_expire_by_a_wrong_clock_are_detected() {
    assert_detected_only_with_canary(
        Scenario::WrongClocks,
        Canary::TrustedClock,
        "no client requested that deletion",
    );
}
