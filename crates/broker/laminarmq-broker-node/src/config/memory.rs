//! Divides the memory of the process.
//!
//! Every buffer and cache that grows with load has a share. If a buffer is full, its clients wait; if a cache is full,
//! it keeps less. All shares are derived from one number, and their sum is less than it. Below 232 MiB this holds only
//! without lookups by timestamp and conversions to another codec, which need memory for the largest batch.

use crate::config::BrokerConfig;
use crate::limits::backup::TIER_CACHE_BYTES_MAX;
use crate::limits::journal::PIECES_BYTES_MAX;
use crate::limits::security::logins::{
    PENDING_LOGIN_MEMORY_BYTES, PENDING_LOGINS_MAX, TLS_MEMORY_BYTES,
};
use crate::limits::{
    COMPACTION_BYTES_MAX, CONNECTION_MEMORY_BYTES, FETCH_BYTES_MAX, GROUP_STATE_BYTES_MIN,
    MEMORY_FIXED_BYTES, MEMORY_MIN, PARTITION_INDEX_BYTES, PARTITION_MEMORY_BYTES,
    PEER_QUEUE_BYTES, PEER_QUEUE_BYTES_MIN, SEARCH_MEMORY_BYTES, SEARCHES_MAX,
    TRANSACTION_STATE_BYTES_MIN,
};
use laminarmq_coordinator::groups::GROUPS_PARTITIONS;
use laminarmq_coordinator::transactions::TRANSACTIONS_PARTITIONS;
use laminarmq_shard::CacheLimits;

/// Shares in percent of the memory that remains after the fixed part. The rest covers fragmentation in the allocator
/// and the pages of `/metrics`, and the allowances that connections have beside the budgets of requests and responses.
const REQUESTS: u64 = 20;
const FETCHES: u64 = 10;
const PIECES: u64 = 3;
const QUEUES: u64 = 3;
const SESSIONS: u64 = 1;
const TAILS: u64 = 3;
const INDEXES: u64 = 1;
const SCHEMAS: u64 = 3;
const SEARCHES: u64 = 7;
const COMPACTION: u64 = 4;
const GROUPS: u64 = 8;
/// See [`CoordinatorConfig::reserve_bytes`](laminarmq_coordinator::groups::CoordinatorConfig::reserve_bytes).
const GROUPS_RESERVE: u64 = GROUPS / 4;
const PRODUCERS: u64 = 6;
/// A fifth of it is for the partitions of open transactions.
const TRANSACTIONS: u64 = 3;
const CONNECTIONS: u64 = 8;
const PARTITIONS: u64 = 8;
const _: () = assert!(
    REQUESTS
        + FETCHES
        + PIECES
        + QUEUES
        + SESSIONS
        + TAILS
        + INDEXES
        + SCHEMAS
        + SEARCHES
        + COMPACTION
        + GROUPS
        + GROUPS_RESERVE
        + PRODUCERS
        + TRANSACTIONS
        + CONNECTIONS
        + PARTITIONS
        <= 90,
    "a tenth is left"
);
const _: () = assert!(MEMORY_FIXED_BYTES < MEMORY_MIN);

/// Share of the connections that have not logged in, in percent, if a listener has TLS or SASL. It is taken first.
const PENDING_LOGINS: u64 = 8;

/// Share of the backup, in percent, if there is one. It is taken next.
const BACKUP: u64 = 12;

/// Share of the reads from the tiers, in percent, if there is a backup. It is taken together with that of the backup.
const TIERS: u64 = 10;

/// Share of the connections to other nodes, in percent, if there are any.
const PEERS: u64 = 25;

/// Buffers per remote node: the two lanes with entries, in each direction.
const PEER_BUFFERS: u64 = 4;

/// A fetch response can use at most one in this many of all fetch bytes, so that one client does not block the others.
const RESPONSES_AT_ONCE: u32 = 8;

/// Shares that are not settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Memory {
    /// Maximum record bytes of a fetch response. A first batch that is larger is still returned.
    pub fetch_bytes: u32,
    /// Memory for all fetch sessions, in bytes.
    pub session_bytes: u32,
    /// Maximum number of concurrent offset lookups by timestamp and conversions to another codec.
    pub searches: usize,
    /// Maximum number of concurrent jobs that parse schemas. They have a part of the same share.
    pub schema_jobs: usize,
    /// Whether the share holds only one job, so that a search and a job for schemas take turns.
    pub has_single_job: bool,
    /// Size of the key map of the compaction, in bytes.
    pub compaction_bytes: u64,
    /// Memory for the state of idempotent producers in all replicas, in bytes.
    pub producer_bytes: u64,
    /// Maximum bytes of entries in the send queue of one lane to another node.
    pub peer_queue_bytes: usize,
    /// Maximum number of connections that have not finished their TLS handshake or their login.
    pub pending_logins: usize,
    /// The stored and the parsed schemas.
    pub schema_bytes: usize,
    /// The buffers of uploads, and the catalog.
    pub backup_bytes: usize,
    /// The blocks and the pages that are downloaded from the tiers.
    pub tier_bytes: usize,
}

impl Memory {
    /// The caches of each of `shards`, after [`Self::share_out`].
    pub fn caches_of_shard(config: &BrokerConfig, shards: usize) -> CacheLimits {
        let all = config.limits.memory.saturating_sub(MEMORY_FIXED_BYTES);
        CacheLimits {
            tail_bytes: config.limits.tail_cache_bytes / shards as u64,
            index_bytes: all / 100 * INDEXES / shards as u64,
            exempt_index_bytes: PARTITION_INDEX_BYTES,
        }
    }

    /// Memory for the jobs of all share groups, in bytes.
    pub fn of_queues(config: &BrokerConfig) -> u64 {
        config.limits.memory.saturating_sub(MEMORY_FIXED_BYTES) / 100 * QUEUES
    }

    /// Memory for the appends that are in the journal, and not in their segments yet, in bytes.
    pub fn of_pieces(config: &BrokerConfig) -> usize {
        let share = config.limits.memory.saturating_sub(MEMORY_FIXED_BYTES) / 100 * PIECES;
        usize::try_from(share.min(PIECES_BYTES_MAX)).expect("it was limited")
    }

    /// Divides `limits.memory`: lowers every limit that exceeds its share.
    pub fn share_out(config: &mut BrokerConfig, nodes: usize) -> Self {
        let count = |share: u64, each: u64| usize::try_from(share / each).unwrap_or(usize::MAX);
        let all = config.limits.memory.saturating_sub(MEMORY_FIXED_BYTES);
        let of_logins = u64::from(config.is_secured()) * all / 100 * PENDING_LOGINS;
        let pending_logins = count(of_logins, PENDING_LOGIN_MEMORY_BYTES).min(PENDING_LOGINS_MAX);
        let all = all - pending_logins as u64 * PENDING_LOGIN_MEMORY_BYTES;
        let with_backup =
            |percent| u64::from(config.backup.location.is_some()) * all / 100 * percent;
        let of_backup = with_backup(BACKUP);
        let of_tiers = with_backup(TIERS).min(TIER_CACHE_BYTES_MAX);
        let all = all - of_backup - of_tiers;
        let of_connection =
            CONNECTION_MEMORY_BYTES + u64::from(config.has_tls()) * TLS_MEMORY_BYTES;

        let limits = &mut config.limits;
        let others = nodes.saturating_sub(1) as u64;
        let of_peers = if others == 0 { 0 } else { all / 100 * PEERS };
        let share = |percent: u64| (all - of_peers) / 100 * percent;
        // Limits whose excess is rejected do not shrink for tiers, which a cluster may not use. The spare tenth covers that.
        let with_tiers = all + of_tiers;
        let with_tiers = with_tiers - u64::from(others > 0) * with_tiers / 100 * PEERS;
        let of_state = |percent: u64| with_tiers / 100 * percent;
        let lower = |limit: &mut u32, share: u64| {
            *limit = (*limit).min(u32::try_from(share).unwrap_or(u32::MAX));
        };

        lower(&mut limits.bytes_in_flight, share(REQUESTS));
        limits.frame_bytes = limits.frame_bytes.min(limits.bytes_in_flight);
        lower(&mut limits.fetch_bytes_in_flight, share(FETCHES));
        limits.tail_cache_bytes = limits.tail_cache_bytes.min(share(TAILS));
        let connections = count(of_state(CONNECTIONS), of_connection);
        limits.connections = limits.connections.min(connections);
        let partitions = count(of_state(PARTITIONS), PARTITION_MEMORY_BYTES);
        limits.partitions = limits.partitions.min(partitions);
        let of_groups = of_state(GROUPS) / u64::from(GROUPS_PARTITIONS);
        let of_groups = of_groups.max(GROUP_STATE_BYTES_MIN);
        config.groups.state_bytes = config.groups.state_bytes.min(of_groups);
        let of_transactions = of_state(TRANSACTIONS) / 5 * 4 / u64::from(TRANSACTIONS_PARTITIONS);
        let most = config.groups.transaction_bytes;
        config.groups.transaction_bytes =
            most.min(of_transactions.max(TRANSACTION_STATE_BYTES_MIN));

        let jobs = count(share(SEARCHES), SEARCH_MEMORY_BYTES).min(SEARCHES_MAX);
        let schema_jobs = (jobs / 2).max(1);
        let peer_queue = count(of_peers, PEER_BUFFERS * others.max(1));
        Self {
            fetch_bytes: FETCH_BYTES_MAX.min(limits.fetch_bytes_in_flight / RESPONSES_AT_ONCE),
            session_bytes: u32::try_from(share(SESSIONS)).unwrap_or(u32::MAX),
            searches: jobs.saturating_sub(schema_jobs).max(1),
            schema_jobs,
            has_single_job: jobs < 2,
            compaction_bytes: share(COMPACTION).min(COMPACTION_BYTES_MAX),
            producer_bytes: of_state(PRODUCERS),
            schema_bytes: count(of_state(SCHEMAS), 1),
            backup_bytes: count(of_backup, 1),
            tier_bytes: count(of_tiers, 1),
            peer_queue_bytes: peer_queue.clamp(PEER_QUEUE_BYTES_MIN, PEER_QUEUE_BYTES),
            pending_logins,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::{MEMORY_DEFAULT, MEMORY_MAX};

    fn within(memory: u64) -> (BrokerConfig, Memory) {
        let mut config = BrokerConfig::default();
        config.limits.memory = memory;
        let nodes = config.expected_nodes();
        let shares = Memory::share_out(&mut config, nodes);
        (config, shares)
    }

    #[test]
    fn shares_add_up_to_at_most_the_budget() {
        for mebibytes in [232, 256, 512, 1024, 4096, 1 << 20] {
            let memory = mebibytes << 20;
            let (config, shares) = within(memory);
            let (limits, groups) = (&config.limits, config.groups.to_coordinator());
            let jobs = shares.searches + shares.schema_jobs - usize::from(shares.has_single_job);
            let sum = MEMORY_FIXED_BYTES
                + u64::from(limits.bytes_in_flight)
                + u64::from(limits.fetch_bytes_in_flight)
                + limits.tail_cache_bytes
                + Memory::caches_of_shard(&config, 1).index_bytes
                + Memory::of_queues(&config)
                + Memory::of_pieces(&config) as u64
                + shares.schema_bytes as u64
                + jobs as u64 * SEARCH_MEMORY_BYTES
                + shares.compaction_bytes
                + shares.producer_bytes
                + config.groups.transaction_bytes / 4 * 5 * u64::from(TRANSACTIONS_PARTITIONS)
                + (groups.state_bytes + groups.reserve_bytes()) * u64::from(GROUPS_PARTITIONS)
                + limits.connections as u64 * CONNECTION_MEMORY_BYTES
                + limits.partitions as u64 * PARTITION_MEMORY_BYTES;
            assert!(sum <= memory, "{sum} of {memory}");
        }
    }

    #[test]
    fn logins_and_tls_take_their_memory_from_the_other_shares() {
        for memory in [MEMORY_MIN, 256 << 20] {
            let mut config = BrokerConfig::default();
            config.limits.memory = memory;
            config.security.protocol = Some(crate::config::SecurityProtocol::SaslSsl);
            let shares = Memory::share_out(&mut config, 1);
            let of_logins = shares.pending_logins as u64 * PENDING_LOGIN_MEMORY_BYTES;
            let (plain, of_plain) = within(memory - of_logins);
            assert_eq!(config.limits.bytes_in_flight, plain.limits.bytes_in_flight);
            assert_eq!(config.limits.connections, plain.limits.connections / 2);
            assert!(config.limits.connections >= 100 && shares.pending_logins >= 64);
            assert_eq!(of_plain.pending_logins, 0);
        }
    }

    #[test]
    fn backup_and_tiers_take_their_memory_from_the_other_shares() {
        for memory in [MEMORY_MIN, 256 << 20, MEMORY_DEFAULT] {
            let mut config = BrokerConfig::default();
            config.limits.memory = memory;
            config.backup.location = Some("/backup".into());
            let shares = Memory::share_out(&mut config, 1);
            let of_tiers = shares.tier_bytes as u64;
            let (plain, of_plain) = within(memory - shares.backup_bytes as u64 - of_tiers);
            assert_eq!(config.limits.bytes_in_flight, plain.limits.bytes_in_flight);
            assert!((8 << 20..=TIER_CACHE_BYTES_MAX).contains(&of_tiers));
            assert!(config.limits.connections >= 100 && config.limits.partitions >= 100);
            assert_eq!(of_plain.tier_bytes, 0);
            let (with_tiers, _) = within(memory - shares.backup_bytes as u64);
            assert_eq!(config.limits.partitions, with_tiers.limits.partitions);
        }
    }

    #[test]
    fn minimum_memory_holds_largest_default_batch() {
        let (config, shares) = within(MEMORY_MIN);
        let batch = crate::limits::BATCH_BYTES_DEFAULT;
        assert!(config.limits.frame_bytes > 4 * batch);
        assert!(shares.fetch_bytes > batch);
        assert!(config.limits.connections >= 100 && config.limits.partitions >= 100);
    }

    #[test]
    fn default_memory_lowers_no_limit() {
        for memory in [MEMORY_DEFAULT, MEMORY_MAX] {
            let (config, shares) = within(memory);
            let mut defaults = BrokerConfig::default();
            // Only the share of transactional ids still grows with the memory.
            assert!(config.groups.transaction_bytes > 32 << 20);
            defaults.groups.transaction_bytes = config.groups.transaction_bytes;
            assert_eq!(config.groups, defaults.groups);
            assert_eq!(
                config.limits.bytes_in_flight,
                defaults.limits.bytes_in_flight
            );
            assert_eq!(config.limits.connections, defaults.limits.connections);
            assert_eq!(config.limits.partitions, defaults.limits.partitions);
            assert_eq!(shares.fetch_bytes, FETCH_BYTES_MAX);
            assert_eq!(shares.compaction_bytes, COMPACTION_BYTES_MAX);
        }
    }
}
