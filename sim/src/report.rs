//! The results of a run, and the command that replays it.

use std::fmt;

use crate::scenario::{Canary, Scenario};
use crate::script::Script;

macro_rules! counts {
    ($($(#[$doc:meta])* $name:ident: $words:literal,)*) => {
        /// The number of events of each kind.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Counts {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl Counts {
            /// Adds the counts of another run.
            pub fn add(&mut self, other: &Self) {
                $(self.$name += other.$name;)*
            }
        }

        impl fmt::Display for Counts {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                $(writeln!(f, "  {:>12}  {}", self.$name, $words)?;)*
                Ok(())
            }
        }
    };
}

counts! {
    /// Scripts whose last step was performed.
    scripts: "scripts completed",
    /// Power losses.
    power_cuts: "power losses",
    /// Power losses exactly at a sync.
    cuts_at_sync: "power losses at a sync",
    /// Logs into which a journal was replayed.
    replayed_logs: "logs replayed from a journal",
    /// Processes that ended while appends waited in their memory.
    lost_pieces: "crashes with unwritten pieces",
    /// Jobs that revoked the copies of their log.
    revocations: "revocations in a journal",
    /// Checkpoints of journals.
    journal_releases: "parts of a journal released",
    /// Wall clocks that jumped.
    clock_jumps: "clock jumps",
    /// Nodes whose wall clock was wrong at their first start.
    wrong_clocks: "clocks that were wrong from the start",
    /// Data directories that were registered again.
    rejoins: "nodes that rejoined",
    /// Nodes that joined a running cluster.
    joins: "nodes that joined",
    /// Requests to drain a node.
    drains: "drains requested",
    /// Counted on each node that applies them.
    rejected_commands: "commands that a guard rejected",
    /// Requests to the leader of a partition, and their responses.
    forwards_lost: "forwarded requests lost",
    /// As above.
    forwards_repeated: "forwarded requests duplicated",
    /// As above.
    forwards_late: "forwarded requests very late",
    /// Acknowledged commits of transactions.
    commits: "transactions committed",
    /// Acknowledged aborts.
    aborts: "transactions aborted",
    /// Transactions whose id another producer took before their commit.
    fenced_transactions: "transactions fenced",
    /// Restores of one node from logs of different ages.
    node_restores: "restores of one node",
    /// The same for three nodes.
    cluster_restores: "restores of three nodes",
    /// Restores that the node takes for a crash.
    unnoticed_restores: "unnoticed restores",
    /// Restores of a backup that was restored before.
    repeated_restores: "repeated restores",
    /// Restores after which a group was ahead of its partition.
    groups_ahead: "groups ahead of a partition",
    /// Producers that got a new id because their epochs were used up.
    rotations: "producer ids rotated",
    /// Requests of transactional producers that were delayed by up to two seconds.
    late_requests: "late requests of transactions",
    /// Questions of partitions about transactions that were still open.
    resolutions: "open transactions checked by their partitions",
    /// Records that a consumer has skipped.
    aborted_reads: "aborted records fetched",
    /// Fetches that have searched the log for aborted transactions.
    abort_searches: "searches for aborted transactions",
    /// Offsets of transactions that were read.
    stable_offsets: "stable offsets read",
    /// Reads of offsets that an open transaction has held back.
    unstable_offsets: "unstable offsets read",
    /// Nodes that stopped because they were removed.
    removed_nodes: "nodes that stopped after their removal",
    /// Nodes that never returned.
    lost_nodes: "nodes lost permanently",
    /// Replicas that were deleted after a move.
    moved_replicas: "replicas that moved away",
    /// Requests that replaced or cancelled a move.
    replaced_moves: "moves replaced or cancelled",
    /// Moves to more replicas that the balancer has proposed for partitions with a default replication factor.
    grown_partitions: "partitions grown",
    /// The same for moves to fewer replicas.
    lowered_partitions: "partitions lowered",
    /// Directories and nodes that were lost during a move.
    losses_during_moves: "losses during moves",
    /// Metadata states that were loaded from a checkpoint.
    metadata_restores: "metadata checkpoints loaded",
    /// Partition directories that were removed.
    removed_partitions: "partition directories removed",
    /// Background jobs that deleted segments.
    removals: "background removals of segments",
    /// Generations of consumer groups.
    generations: "generations of groups",
    /// Partitions that a member of the scenario `groups` has started to read.
    granted_partitions: "partitions granted to members",
    /// Such members that have stopped for a while.
    frozen_members: "members frozen",
    /// Changes of a running group to the consumer protocol.
    upgrades: "groups upgraded",
    /// Changes of a running group to the classic protocol.
    downgrades: "groups downgraded",
    /// Acknowledged offset commits.
    offset_commits: "offset commits",
    /// Committed offsets that were compared with the acknowledged ones.
    offset_checks: "committed offsets checked",
    /// Acknowledged records of queues, without those of transactions.
    jobs: "jobs acknowledged",
    /// Jobs that reached a worker.
    deliveries: "deliveries of jobs",
    /// Of those, not for the first time.
    redeliveries: "repeated deliveries",
    /// Of those, with a due time.
    delayed_deliveries: "deliveries of delayed jobs",
    /// Of those, in a queue with an order per key.
    ordered_deliveries: "deliveries of ordered jobs",
    /// Of those, written in a transaction.
    transactional_deliveries: "deliveries of transactional jobs",
    /// Acknowledged accepts.
    accepts: "jobs accepted",
    /// Outcomes of jobs that their worker no longer held.
    stale_outcomes: "stale outcomes",
    /// Outcomes that a later leader took than the one that had delivered the job.
    inherited_leases: "leases that outlasted their leader",
    /// Acknowledged dead letters.
    dead_letters: "dead letters",
    /// Workers that ended while they held jobs.
    vanished_workers: "workers that vanished",
    /// Waits for jobs that a partition ended.
    woken_workers: "workers woken",
    /// Reports of a partition that takes up no further records.
    queue_stalls: "reports of stalled queues",
    /// Acknowledged purges.
    purges: "purges",
    /// Acknowledged cancellations.
    cancelled_jobs: "cancelled jobs",
    /// Batches that were sent to replace a job.
    replacements: "replacements of jobs",
    /// Jobs that a producer sent again.
    repeated_ids: "jobs that were sent again with their id",
    /// Duplicates whose original had been cancelled or purged.
    removed_originals: "duplicates of removed jobs",
    /// Cancellations and purges that have freed an id.
    freed_ids: "requests that have freed ids",
    /// Times that an operator paused a queue.
    queue_pauses: "pauses of queues",
    /// Dead letters that became jobs again.
    redriven_jobs: "redriven jobs",
    /// Compared ledgers that had parked jobs.
    parked_lists: "ledgers with parked jobs",
    /// Batches that a queue rejected for its size.
    full_queues: "batches rejected by a full queue",
    /// Times that the log start of a queue advanced.
    queue_trims: "trims of queues",
    /// Pairs of replicas with equal logs whose ledgers were compared.
    compared_ledgers: "ledgers compared",
    /// Of those, with delayed jobs in timetables.
    timetables: "ledgers with timetables",
    /// Jobs that a leader showed as accepted.
    shown_accepted: "jobs shown as accepted",
    /// The same for cancelled ones.
    shown_cancelled: "jobs shown as cancelled",
    /// The same for those with a dead letter.
    shown_dead: "jobs shown as dead",
    /// Dead letters with the detail of a failure.
    detailed_letters: "dead letters with a detail",
    /// Committed jobs of schedules.
    scheduled_jobs: "jobs of schedules",
    /// Positions of schedules that were compared with the number of their jobs.
    checked_positions: "positions of schedules checked",
    /// Rounds that found the last job of a schedule unfinished.
    busy_schedules: "schedules with an unfinished job",
    /// Steps of schedules that were delayed or repeated.
    late_steps: "late steps of schedules",
    /// Proposed steps that return from a time which a wrong clock has reached.
    rewinds: "schedules set back",
    /// Deliveries that were checked against a rate.
    paced_deliveries: "deliveries with a rate",
    /// Leaders that continued those of another leader.
    paced_takeovers: "changes of leader with a rate",
    /// Those in the undisturbed time of [`Scenario::Rate`].
    undisturbed_deliveries: "undisturbed deliveries with a rate",
    /// Points of a backup that have all logs up to their time.
    complete_points: "complete points restored",
    /// The other points.
    partial_points: "partial points restored",
    /// Points that build on earlier ones.
    chained_points: "points in chains",
    /// Points whose catalog needs further objects.
    paged_points: "points with pages",
    /// Points that lack a topic of the previous one.
    points_after_deletions: "points after deletions",
    /// Points that an operator has exempted from the expiry.
    kept_points: "points kept",
    /// Points that were deleted.
    expired_points: "points expired",
    /// Runs, packs and pages that were deleted.
    expired_objects: "objects expired",
    /// Objects with entries of one log.
    runs: "runs uploaded",
    /// Runs in which no entry ends.
    split_entries: "parts of split entries",
    /// Counted in each point.
    packed_logs: "logs in packs",
    /// Times that the entries of a log moved from packs to runs.
    rewritten_tails: "tails rewritten",
    /// Logs that were copied again as a whole.
    new_bases: "new bases",
    /// Logs of which a point has only a part of the new entries.
    divided_uploads: "uploads divided",
    /// Times that a node let retention and compaction pass the backup.
    released_holds: "holds released",
    /// Committed transactions, counted in each complete point.
    restored_transactions: "transactions restored",
    /// Counted in each complete point.
    restored_jobs: "unfinished jobs restored",
    /// Keys whose tombstones compaction has removed, counted in each point.
    deleted_keys: "deleted keys in points",
    /// Sequences of fillers, as sparse segments have them, counted in each point.
    restored_fillers: "fillers restored",
    /// Periods in which the store of a backup took no request.
    store_outages: "outages of the store",
    /// Other requests that did not reach it.
    store_requests_lost: "store requests lost",
    /// Requests that took effect, and seemed to fail.
    store_responses_lost: "store responses lost",
    /// Requests that took effect after their sender had given up.
    store_requests_late: "store requests late",
    /// Requests that arrived twice.
    store_requests_repeated: "store requests repeated",
    /// Points of another history on the same prefix.
    points_of_restored: "points of restored clusters",
    /// Points of a copy that has taken over the history.
    points_of_copies: "points of copied clusters",
    /// Copies that found the history continued by the original.
    refused_copies: "copied clusters refused",
    /// Requests of the original cluster for a new history.
    restarted_histories: "histories restarted",
    /// Times that the local start of a partition has moved while its records stayed readable.
    evictions: "evictions",
    /// Tiers with a page above their leaf pages, counted in each point.
    higher_pages: "tiers with higher pages",
    /// Tiers with a page that a repair has clipped at the local start, counted in each point.
    clipped_pages: "tiers with clipped pages",
    /// Reads of a log that have failed while a repair uploaded its records again.
    corrupt_repair_reads: "corrupt reads in repairs",
    /// Replicas that were added while the store was away, to a partition that could have evicted records for them.
    replicas_added_in_outages: "replicas added in outages",
    /// Nodes that have found that they alone cannot reach the store.
    cut_off_nodes: "nodes cut off from the store",
    /// Fetches below the local start that were compared with the model.
    tier_reads: "tier reads",
    /// Those that announced aborted transactions.
    tier_reads_with_aborts: "tier reads with aborts",
    /// Searches by time whose result is in a tier.
    tier_searches: "tier searches",
    /// Times that retention has deleted evicted records.
    tier_retentions: "retentions of evicted records",
    /// Times that evicted records were deleted because tiering was turned off.
    dropped_tiers: "tiers dropped",
    /// Runs and pages that the store has deleted.
    expired_tier_objects: "tier objects expired",
    /// Tier reads of the nodes that check each point.
    restored_tier_reads: "tier reads after restores",
    /// Tier reads of a restored cluster that runs beside the original one.
    borrowed_reads: "borrowed reads",
    /// Objects of an expired point that only another history still needed.
    borrowed_objects: "objects needed only by a borrower",
    /// Killed processes.
    kills: "killed processes",
    /// Times that the other nodes took a node for down, because its connections were reset.
    resets: "connection resets",
    /// Appends that a send queue has dropped, because it was full or had them already.
    overflows: "appends dropped by a send queue",
    /// Failed syncs.
    failed_syncs: "failed syncs",
    /// Unsynced sectors, lengths and names that a power loss removed.
    unsynced_lost: "unsynced sectors, lengths and names lost",
    /// Unsynced sectors, lengths and names that a power loss kept.
    unsynced_kept: "unsynced sectors, lengths and names kept",
    /// Syncs.
    syncs: "syncs",
    /// Messages sent.
    messages: "messages sent",
    /// Messages lost by the network.
    lost: "messages lost",
    /// Messages dropped by a partition.
    blocked: "messages dropped by a partition",
    /// Messages delivered twice.
    repeated: "messages duplicated",
    /// Messages with an unusual delay.
    late: "messages very late",
    /// Messages delivered after one that was sent later.
    reordered: "messages reordered",
    /// Messages rejected by the receiver as unexpected.
    refused: "messages rejected",
    /// Network partitions.
    partitions: "partitions",
    /// Network partitions in one direction.
    one_way: "partitions in one direction",
    /// Clocks that changed their speed.
    clock_skews: "clocks with a wrong speed",
    /// Files of logs in which a bit was flipped, or that were truncated or deleted.
    bit_rot: "files of logs damaged",
    /// Replicas that were reopened with corrupt segments.
    rot_found: "replicas that found corruption while running",
    /// Replicas that were reopened.
    reopened: "replicas reopened",
    /// Replicas that were reopened, and could not apply entries.
    stalls: "replicas that stalled",
    /// Messages with copies of lost entries.
    copies: "replies with copies of lost entries",
    /// Fetches from damaged replicas that succeeded, and were checked.
    damaged_reads: "reads of damaged replicas",
    /// Files `raft-state` in which a bit was flipped.
    states_lost: "corrupt files raft-state",
    /// Disks that hung.
    hung_disks: "hung disks",
    /// Disks that were temporarily full.
    full_disks: "full disks",
    /// Ticks at which a replica waited for free space on its disk.
    ticks_on_full_disk: "ticks of replicas that wait for free space",
    /// Ticks at which a node had only the space for deletions left.
    exhausted_ticks: "ticks of exhausted disks",
    /// Segments whose rest was copied to free their deleted records.
    reclaimed_segments: "segments copied after a trim",
    /// Disks that were replaced by empty ones.
    wipes: "wiped disks",
    /// Disks of replaced nodes that returned with their old content.
    returned_disks: "disks that returned",
    /// Nodes that started once without their data directory.
    absent_directories: "starts without the data directory",
    /// Data directories that were copied, and continued by the copy.
    moved_directories: "directories continued by a copy",
    /// Data directories that were put back from an older copy.
    older_copies: "directories put back from an older copy",
    /// Host crashes with `flush=os`.
    os_crashes: "host crashes with flush=os",
    /// Starts of replicas that may be missing acknowledged entries.
    doubts: "starts in doubt",
    /// Replicas that have recovered their missing entries.
    doubts_over: "replicas recovered from doubt",
    /// Replicas that became learners.
    learners: "learners",
    /// Learners that became voters and replaced a lost replica.
    promotions: "learners promoted to voters",
    /// Logs that were replaced by a snapshot.
    snapshots: "snapshots",
    /// Requested deletions of records.
    trims: "deletions of records",
    /// Those of which the leader has applied a part before the commit.
    early_trims: "early trims",
    /// Compacted segments that were put in place.
    compacted: "compacted segments",
    /// Passes that removed tombstones with the agreement of all members.
    tombstone_removals: "compactions that removed tombstones",
    /// Compacted segments that were outdated, or could not be put in place.
    compacted_for_nothing: "compacted segments that were outdated",
    /// Segments that were not compacted because the disk was full.
    compactions_on_full_disk: "segments not compacted on a full disk",
    /// How often a leader has withdrawn uncommitted batches.
    withdrawals: "withdrawals",
    /// Requested leadership transfers.
    transfers: "leadership transfers",
    /// Elected leaders.
    leaders: "leader changes",
    /// Times that a group was quiesced.
    quiesced: "quiesced groups",
    /// Times that a quiesced replica detected an unreachable node.
    unreachable_while_quiesced: "unreachable nodes detected while quiesced",
    /// Logs that were truncated by a newer leader.
    truncations: "truncations",
    /// Produce requests, without retries.
    invoked: "produce requests",
    /// Acknowledged produce requests.
    acknowledged: "produce requests acknowledged",
    /// Rejected produce requests.
    failed: "produce requests rejected",
    /// Produce requests without a response.
    unknown: "produce requests without a response",
    /// Retries of idempotent producers.
    sent_again: "idempotent requests retried",
    /// Acknowledged steps of mirrors.
    mirror_steps: "steps of mirrors",
    /// How often a runner has found only a part of a step committed.
    torn_steps: "steps of mirrors found cut short",
    /// Offsets of groups that were checked against the mirrored records.
    mirrored_offsets: "mirrored offsets",
    /// Acknowledged steps that replace or remove a ledger of a mirror.
    mirrored_ledgers: "mirrored ledgers",
    /// Acknowledged steps that change its ids.
    mirrored_ids: "mirrored lists of ids",
    /// How often the entry of a mirrored timetable was compared with the source.
    mirrored_lists: "mirrored timetables checked",
    /// Steps for share groups that were rejected, and had arrived before their records.
    early_states: "states rejected before their records",
    /// Other ones that were rejected: after another step, another leader or the promotion.
    late_states: "states rejected as stale",
    /// Leaders of a mirror that began with a ledger.
    inherited_ledgers: "mirrored ledgers of new leaders",
    /// Of those, the ones that had only its start.
    torn_ledgers: "mirrored ledgers found cut short",
    /// Ledgers of a mirror that were compared with those of the same node before its restart.
    reopened_mirrors: "mirrored ledgers compared after a restart",
    /// Mirrors that were finished without waiting for their source.
    forced_promotions: "forced promotions",
    /// Duplicates that were recognised.
    duplicates: "duplicates recognised",
    /// Of those, recognised by another leader than the first one, or after a restart.
    duplicates_elsewhere: "duplicates recognised after a failover or restart",
    /// Of those, recognised before the first batch was committed.
    duplicates_awaited: "duplicates recognised before they were committed",
    /// Duplicates within one step of the replica.
    unsettled: "duplicates within one step",
    /// Requests that an idempotent producer aborted.
    given_up: "idempotent requests aborted",
    /// Records read by consumers during the run.
    reads: "records read by consumers",
    /// Reads of the latest leader that a client knows, which are linearizable.
    views_newest: "reads of the latest leader",
    /// Reads of a replaced leader.
    views_stale: "reads of a replaced leader",
    /// Reads of followers.
    views_followers: "reads of followers",
    /// Committed entries compared.
    compared: "committed entries compared",
    /// Records in the partition at the end, over all runs.
    records: "records at the end",
    /// Of those, without an acknowledgement.
    unacknowledged: "records at the end without an acknowledgement",
}

impl Counts {
    /// The kinds of events that a series of runs of the scenario must have, and that did not occur.
    #[must_use]
    pub fn missing_in(&self, scenario: Scenario) -> Vec<&'static str> {
        match scenario {
            Scenario::Single => absent(&[
                (self.cuts_at_sync, "power losses at a sync"),
                (self.power_cuts - self.cuts_at_sync, "other power losses"),
                (self.kills, "killed processes"),
                (self.unsynced_lost, "unsynced data lost"),
                (self.unsynced_kept, "unsynced data kept"),
                (self.acknowledged, "acknowledged requests"),
                (self.unacknowledged, "records without an acknowledgement"),
            ]),
            Scenario::Trio => self.missing(),
            Scenario::Withdrawals => absent(&[(self.withdrawals, "withdrawals")]),
            Scenario::FullDisks => absent(&[
                (self.ticks_on_full_disk, "writes that wait for space"),
                (self.exhausted_ticks, "exhausted disks"),
                (self.reclaimed_segments, "copied segments"),
                (self.early_trims, "early trims"),
                (self.withdrawals, "withdrawals"),
            ]),
            Scenario::Nodes => self.missing_with_nodes(),
            Scenario::Membership => self.missing_with_membership(),
            Scenario::Corruption | Scenario::Disks => self.missing_with_damage(scenario),
            Scenario::Transactions => self.missing_with_transactions(),
            Scenario::Groups => self.missing_with_groups(),
            Scenario::Queues => self.missing_with_queues(),
            Scenario::Schedules => self.missing_with_schedules(),
            Scenario::Rate => absent(&[(self.paced_takeovers, "changes of leader with a rate")]),
            Scenario::Mirrors => self.missing_with_mirrors(),
            Scenario::Backups => self.missing_with_backups(),
            Scenario::Tiers => self.missing_with_tiers(),
            Scenario::Restores => absent(&[
                (self.node_restores, "restores of one node"),
                (self.cluster_restores, "restores of three nodes"),
                (self.unnoticed_restores, "unnoticed restores"),
                (self.repeated_restores, "repeated restores"),
                (self.groups_ahead, "groups ahead of a partition"),
            ]),
            Scenario::Journal | Scenario::JournalSyncs => self.missing_with_journal(),
            Scenario::Pair => absent(&[(
                self.absent_directories + self.older_copies,
                "lost directories",
            )]),
            Scenario::ClockJumps => absent(&[
                (self.clock_jumps, "clock jumps"),
                (self.offset_checks, "offset checks"),
            ]),
            Scenario::WrongClocks => absent(&[(self.wrong_clocks, "wrong clocks")]),
            Scenario::FullLinks => absent(&[(self.overflows, "full send queues")]),
            Scenario::GroupJoins => absent(&[(self.granted_partitions, "granted partitions")]),
            Scenario::Scripted(Script::StaleLeader) => {
                absent(&[(self.views_stale, "reads of a replaced leader")])
            }
            Scenario::Scripted(Script::ReturnedDisk) => {
                absent(&[(self.returned_disks, "disks that returned")])
            }
            Scenario::Scripted(_) => absent(&[(self.scripts, "completed scripts")]),
        }
    }

    /// The kinds of events that runs of [`Scenario::Journal`] must have, and that did not occur.
    #[must_use]
    pub fn missing_with_journal(&self) -> Vec<&'static str> {
        let all = [
            (self.replayed_logs, "replays"),
            (self.lost_pieces, "crashes with unwritten pieces"),
            (self.revocations, "revocations"),
            (self.journal_releases, "checkpoints"),
            (self.truncations, "truncations"),
            (self.removed_partitions, "deleted topics"),
            (self.moved_replicas, "moves"),
            (self.cuts_at_sync, "power losses at a sync"),
        ];
        absent(&all)
    }

    /// As [`Self::missing`], for [`Scenario::Transactions`].
    #[must_use]
    pub fn missing_with_transactions(&self) -> Vec<&'static str> {
        let all = [
            (self.commits, "commits"),
            (self.fenced_transactions, "fenced transactions"),
            (self.rotations, "rotations of producer ids"),
            (self.late_requests, "late requests"),
            (self.resolutions, "checks of open transactions"),
            (self.aborted_reads, "aborted records"),
            (self.abort_searches, "searches for aborts"),
            (self.unstable_offsets, "unstable offsets"),
            (self.forwards_lost, "lost forwarded requests"),
            (self.forwards_repeated, "duplicated forwarded requests"),
        ];
        absent(&all)
    }

    /// The events that the scenario `groups` must have, and that did not happen.
    #[must_use]
    pub fn missing_with_groups(&self) -> Vec<&'static str> {
        let all = [
            (self.granted_partitions, "granted partitions"),
            (self.frozen_members, "frozen members"),
            (self.upgrades, "upgrades"),
            (self.downgrades, "downgrades"),
            (self.offset_checks, "offset checks"),
            (self.power_cuts, "power losses"),
            (self.removed_partitions, "deleted topics"),
        ];
        absent(&all)
    }

    fn missing_with_backups(&self) -> Vec<&'static str> {
        absent(&[
            (self.complete_points, "complete points restored"),
            (self.partial_points, "partial points restored"),
            (self.chained_points, "points in chains"),
            (self.paged_points, "points with pages"),
            (self.points_after_deletions, "points after deletions"),
            (self.kept_points, "points kept"),
            (self.expired_points, "points expired"),
            (self.expired_objects, "objects expired"),
            (self.runs, "runs uploaded"),
            (self.split_entries, "parts of split entries"),
            (self.packed_logs, "logs in packs"),
            (self.rewritten_tails, "tails rewritten"),
            (self.new_bases, "new bases"),
            (self.divided_uploads, "uploads divided"),
            (self.released_holds, "holds released"),
            (self.restored_transactions, "transactions restored"),
            (self.restored_jobs, "unfinished jobs restored"),
            (self.deleted_keys, "deleted keys in points"),
            (self.restored_fillers, "fillers restored"),
            (self.store_outages, "outages of the store"),
            (self.store_requests_lost, "store requests lost"),
            (self.store_responses_lost, "store responses lost"),
            (self.store_requests_late, "store requests late"),
            (self.store_requests_repeated, "store requests repeated"),
            (self.points_of_restored, "points of restored clusters"),
            (self.points_of_copies, "points of copied clusters"),
            (self.refused_copies, "copied clusters refused"),
            (self.restarted_histories, "histories restarted"),
            (self.dead_letters, "dead letters"),
            (self.queue_trims, "trims of queues"),
            (self.power_cuts, "power losses"),
            (self.partitions, "partitions"),
            (self.moved_replicas, "moves"),
        ])
    }

    fn missing_with_tiers(&self) -> Vec<&'static str> {
        absent(&[
            (self.evictions, "evictions"),
            (self.higher_pages, "tiers with higher pages"),
            (self.clipped_pages, "tiers with clipped pages"),
            (self.corrupt_repair_reads, "corrupt reads in repairs"),
            (self.cut_off_nodes, "nodes cut off from the store"),
            (self.tier_reads_with_aborts, "tier reads with aborts"),
            (self.tier_searches, "tier searches"),
            (self.tier_retentions, "retentions of evicted records"),
            (self.dropped_tiers, "tiers dropped"),
            (self.expired_tier_objects, "tier objects expired"),
            (self.restored_tier_reads, "tier reads after restores"),
            (self.borrowed_reads, "borrowed reads"),
            (self.borrowed_objects, "objects needed only by a borrower"),
            (self.partial_points, "partial points restored"),
            (self.store_outages, "outages of the store"),
            (self.store_responses_lost, "store responses lost"),
            (self.store_requests_late, "store requests late"),
            (self.refused_copies, "copied clusters refused"),
            (self.restarted_histories, "histories restarted"),
            (self.trims, "deletions of records"),
            (self.power_cuts, "power losses"),
            (self.partitions, "partitions"),
            (self.moved_replicas, "moves"),
        ])
    }

    fn missing_with_mirrors(&self) -> Vec<&'static str> {
        absent(&[
            (self.mirror_steps, "steps of mirrors"),
            (self.mirrored_offsets, "mirrored offsets"),
            (self.mirrored_ledgers, "mirrored ledgers"),
            (self.mirrored_ids, "mirrored ids"),
            (self.mirrored_lists, "mirrored timetables"),
            (self.early_states, "states before their records"),
            (self.late_states, "stale states"),
            (self.inherited_ledgers, "mirrored ledgers of new leaders"),
            (self.reopened_mirrors, "mirrored ledgers after a restart"),
            (self.forced_promotions, "forced promotions"),
        ])
    }

    fn missing_with_schedules(&self) -> Vec<&'static str> {
        absent(&[
            (self.checked_positions, "checked positions of schedules"),
            (self.busy_schedules, "schedules with an unfinished job"),
            (self.late_steps, "late steps of schedules"),
            (self.rewinds, "schedules that were set back"),
            (self.paced_takeovers, "changes of leader with a rate"),
            (self.queue_trims, "trims of queues"),
            (self.transfers, "leadership transfers"),
            (self.power_cuts, "power losses"),
            (self.partitions, "partitions"),
            (self.clock_jumps, "clock jumps"),
        ])
    }

    fn missing_with_queues(&self) -> Vec<&'static str> {
        absent(&[
            (self.shown_accepted, "jobs shown as accepted"),
            (self.shown_cancelled, "jobs shown as cancelled"),
            (self.shown_dead, "jobs shown as dead"),
            (self.detailed_letters, "dead letters with a detail"),
            (self.redeliveries, "repeated deliveries"),
            (self.delayed_deliveries, "deliveries of delayed jobs"),
            (self.ordered_deliveries, "deliveries of ordered jobs"),
            (
                self.transactional_deliveries,
                "deliveries of transactional jobs",
            ),
            (self.accepts, "jobs accepted"),
            (self.stale_outcomes, "stale outcomes"),
            (self.inherited_leases, "leases that outlasted their leader"),
            (self.dead_letters, "dead letters"),
            (self.vanished_workers, "workers that vanished"),
            (self.woken_workers, "workers woken"),
            (self.queue_stalls, "reports of stalled queues"),
            (self.purges, "purges"),
            (self.cancelled_jobs, "cancelled jobs"),
            (self.repeated_ids, "jobs that were sent again with their id"),
            (self.removed_originals, "duplicates of removed jobs"),
            (self.freed_ids, "requests that have freed ids"),
            (self.queue_pauses, "pauses of queues"),
            (self.redriven_jobs, "redriven jobs"),
            (self.parked_lists, "ledgers with parked jobs"),
            (self.full_queues, "batches rejected by a full queue"),
            (self.queue_trims, "trims of queues"),
            (self.timetables, "ledgers with timetables"),
            (self.power_cuts, "power losses"),
            (self.partitions, "partitions"),
            (self.moved_replicas, "moves"),
            (self.copies, "copies of lost entries"),
            (self.full_disks, "full disks"),
            (self.clock_jumps, "clock jumps"),
        ])
    }

    /// As [`Self::missing`], for [`Scenario::Nodes`].
    #[must_use]
    pub fn missing_with_nodes(&self) -> Vec<&'static str> {
        let all = [
            (self.cuts_at_sync, "cuts at sync"),
            (self.power_cuts, "power losses"),
            (self.kills, "kills"),
            (self.resets, "connection resets"),
            (self.full_disks, "full disks"),
            (self.clock_jumps, "clock jumps"),
            (self.absent_directories, "absent directories"),
            (self.older_copies, "older copies"),
            (self.moved_directories, "moved directories"),
            (self.rejoins, "rejoins"),
            (self.metadata_restores, "metadata restores"),
            (self.removed_partitions, "removed partitions"),
            (self.removals, "removals"),
            (self.generations, "generations"),
            (self.offset_checks, "offset checks"),
            (self.duplicates, "duplicates"),
            (self.views_newest, "views newest"),
        ];
        absent(&all)
    }

    /// The same for the scenarios with corrupt files, of which only that of whole nodes has hung disks.
    #[must_use]
    pub fn missing_with_damage(&self, scenario: Scenario) -> Vec<&'static str> {
        let all = [
            (self.bit_rot, "damaged files"),
            (self.copies, "copies of lost entries"),
            (self.states_lost, "corrupt files raft-state"),
            (self.failed_syncs, "failed syncs"),
            match scenario {
                Scenario::Disks => (self.hung_disks, "hung disks"),
                _ => (self.damaged_reads, "reads of damaged replicas"),
            },
        ];
        absent(&all)
    }

    /// As [`Self::missing`], for [`Scenario::Membership`].
    #[must_use]
    pub fn missing_with_membership(&self) -> Vec<&'static str> {
        let all = [
            (self.joins, "joins"),
            (self.drains, "drains"),
            (self.rejected_commands, "rejected commands"),
            (self.forwards_lost, "lost forwarded requests"),
            (self.forwards_repeated, "duplicated forwarded requests"),
            (self.forwards_late, "late forwarded requests"),
            (self.removed_nodes, "removed nodes"),
            (self.lost_nodes, "lost nodes"),
            (self.moved_replicas, "moved replicas"),
            (self.replaced_moves, "replaced moves"),
            (self.grown_partitions, "grown partitions"),
            (self.lowered_partitions, "lowered partitions"),
            (self.losses_during_moves, "losses during moves"),
        ];
        [absent(&all), self.missing_with_nodes()].concat()
    }

    /// The kinds of events that a series of [`Scenario::Trio`] must have, but that did not occur. Rarer ones have scripts.
    #[must_use]
    pub fn missing(&self) -> Vec<&'static str> {
        let all = [
            (self.power_cuts, "power losses"),
            (self.cuts_at_sync, "power losses at a sync"),
            (self.kills, "killed processes"),
            (self.failed_syncs, "failed syncs"),
            (self.lost, "messages lost"),
            (self.blocked, "messages dropped by a partition"),
            (self.repeated, "messages duplicated"),
            (self.late, "messages very late"),
            (self.reordered, "messages reordered"),
            (self.partitions, "partitions"),
            (self.one_way, "partitions in one direction"),
            (self.clock_skews, "clocks with a wrong speed"),
            (self.bit_rot, "damaged files"),
            (self.copies, "copies of lost entries"),
            (self.full_disks, "full disks"),
            (self.ticks_on_full_disk, "replicas that wait for free space"),
            (self.wipes, "wiped disks"),
            (self.absent_directories, "starts without the data directory"),
            (self.moved_directories, "directories continued by a copy"),
            (self.older_copies, "directories put back from an older copy"),
            (self.os_crashes, "host crashes with flush=os"),
            (self.doubts, "starts in doubt"),
            (self.doubts_over, "replicas recovered from doubt"),
            (self.learners, "learners"),
            (self.promotions, "learners promoted to voters"),
            (self.leaders, "leader changes"),
            (self.transfers, "leadership transfers"),
            (self.truncations, "truncations"),
            (self.snapshots, "snapshots"),
            (self.quiesced, "quiesced groups"),
            (
                self.unreachable_while_quiesced,
                "unreachable nodes detected while quiesced",
            ),
            (self.trims, "deletions of records"),
            (self.early_trims, "early trims"),
            (self.acknowledged, "acknowledged requests"),
            (self.unknown, "requests without a response"),
            (self.sent_again, "idempotent requests retried"),
            (self.duplicates, "duplicates recognised"),
            (
                self.duplicates_elsewhere,
                "duplicates recognised after a failover or restart",
            ),
            (
                self.duplicates_awaited,
                "duplicates recognised before they were committed",
            ),
            (self.unsettled, "duplicates within one step"),
            (self.given_up, "idempotent requests aborted"),
            (self.reads, "reads"),
            (self.views_newest, "reads of the latest leader"),
            (self.views_followers, "reads of followers"),
        ];
        absent(&all)
    }
}

/// The names of the events whose count is 0.
fn absent(events: &[(u64, &'static str)]) -> Vec<&'static str> {
    let absent = events.iter().filter(|(count, _)| *count == 0);
    absent.map(|(_, name)| *name).collect()
}

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// Its seed.
    pub seed: u64,
    /// Its scenario.
    pub scenario: Scenario,
    /// The fault outside of the model, if there was one.
    pub canary: Option<Canary>,
    /// Whether nodes compacted their logs.
    pub compaction: bool,
    /// The events.
    pub counts: Counts,
    /// A hash of the time of every event, and of every byte on every disk at the end.
    pub trace_hash: u64,
    /// The first violation, which ends the run.
    pub failure: Option<String>,
    /// The events, if they were requested.
    pub trace: Vec<String>,
}

impl Outcome {
    /// The command that replays the run.
    #[must_use]
    pub fn replay(&self) -> String {
        let canary = self
            .canary
            .map_or(String::new(), |canary| format!(" --canary {canary}"));
        let compaction = if self.compaction { " --compaction" } else { "" };
        format!(
            "cargo run --profile sim -p laminarmq-sim -- --scenario {} --seed {}{canary}{compaction} --trace",
            self.scenario, self.seed
        )
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(failure) = &self.failure else {
            return write!(
                f,
                "seed {}: passed, trace {:016x}",
                self.seed, self.trace_hash
            );
        };
        writeln!(f, "seed {} FAILED: {failure}", self.seed)?;
        write!(f, "replay: {}", self.replay())
    }
}
