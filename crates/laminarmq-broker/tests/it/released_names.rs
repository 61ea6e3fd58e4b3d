//! Each public name of this crate in the releases up to `b6999339`. This file compiles only while all of them exist.
//!
//! `cargo semver-checks` cannot replace it: it does not follow exports from other crates, and those are most of the names.
//! Add the names of each new release, and remove none. The fuzzers use those of `test_util`.

#![allow(deprecated, reason = "former names are part of the interface")]
#![allow(unused_imports, reason = "an import proves that the name exists")]

use std::sync::Arc;
use std::time::Duration;

use laminarmq_broker::{
    AclMode, BackupConfig, BootstrapError, Broker, BrokerConfig, BrokerFailure, BuildInfo,
    Certificates, Clock, ClusterConfig, ConfigError, ControllerError, DataDirError, DefaultConfigs,
    Entropy, Env, FlushMode, GroupConfig, HostPort, HttpApiConfig, InitialTopic, InspectedLog,
    JoinConfig, JwksLogin, Limits, ListenerConfig, LocalBrokers, LogLevels, Member, NodeId,
    NodeIdError, OAuthConfig, OffsetGap, OnProgress, OpenError, Passwords, PlacementConfig,
    PointError, PointRecovery, PointRequest, RecoverError, RecoveredPartition, RecoveryPlan,
    RecoveryProgress, RecoveryTarget, Running, SecurityConfig, SecurityProtocol, StartError,
    TempBroker, control, temporary_data_dir,
};

mod limits {
    use laminarmq_broker::limits::{
        ADMISSION_ROUND, APPLIED_QUEUE_LEN, ASK_WAIT_MAX, BACKGROUND_PAUSE_MAX,
        BACKGROUND_PAUSES_PER_WORK, BALANCE_INTERVAL, BATCH_BYTES_DEFAULT, BATCH_BYTES_MAX,
        BATCH_INFLATION_MAX, BATCH_INFLATION_MIN_BYTES, BATCH_OVERHEAD_BYTES,
        BOOTSTRAP_LAST_NODES_WAIT, BOOTSTRAP_LOG_ATTEMPTS, BOOTSTRAP_LOOKS, BOOTSTRAP_REPLY_WAIT,
        BOOTSTRAP_RETRY_WAIT, BOOTSTRAP_TELL_EVERY, BYTES_IN_FLIGHT_DEFAULT, CHANGE_WAIT_MAX,
        CHANGE_WAIT_MIN, CLOCK_ASK_WAIT_MAX, CLOCK_CHECK_INTERVAL, CLOCK_LOOK_EVERY,
        CLOCK_SAVE_EVERY, CLOCK_SET_FROM_MS, CLUSTER_PORT_DEFAULT, COMMAND_BYTES_MAX,
        COMPACTION_BYTES_MAX, COMPACTION_PAUSE_MAX, COMPACTION_PAUSES_PER_WORK,
        COMPACTION_RESUMES_MAX, COMPACTION_STEP_BYTES, CONFIG_VALUE_BYTES_MAX,
        CONNECTION_DESCRIPTORS_PERCENT, CONNECTION_MEMORY_BYTES, CONNECTIONS_DEFAULT,
        CONTROL_REQUEST_BYTES_MAX, CONTROL_RESPONSE_BYTES_MAX, CONTROL_WAIT_MAX,
        CONTROLLER_QUEUE_LEN, DELAYED_APPENDS_MAX, DELETED_PARTITIONS_MAX,
        DESCRIBED_PARTITIONS_MAX, DESCRIBED_PRODUCERS_MAX, DESCRIPTORS_DEFAULT,
        DESCRIPTORS_FOR_USERS_MIN, DESCRIPTORS_RESERVED, DRAIN_WAIT_MAX, ELECTION_TICKS,
        EPOCH_LENGTH, EPOCH_REPORT_RETRY, FEATURE_CHECK_EVERY, FETCH_BYTES_IN_FLIGHT_DEFAULT,
        FETCH_BYTES_MAX, FETCH_WAIT_MAX, FILES_TEND_EVERY, FINALIZE_AFTER, FIND_LEADERS_GROUPS_MAX,
        FLUSH_THREADS_DEFAULT, FLUSH_THREADS_MAX, FRAME_AT_ONCE_BYTES, FRAME_BYTES_MAX,
        FRAME_BYTES_MIN, FRAME_RESERVE_BYTES, FRAME_WAIT_MAX, FULL_DISK_REPORT_INTERVAL,
        FULL_DISK_REPORT_TICKS, GROUP_BYTES_MAX, GROUP_CHECKPOINT_BYTES_MIN, GROUP_CHUNK_BYTES,
        GROUP_CLIENT_ID_BYTES_MAX, GROUP_COMMAND_BYTES_MAX, GROUP_EVENTS_LEN,
        GROUP_EXPIRY_INTERVAL, GROUP_ID_BYTES_MAX, GROUP_INITIAL_DELAY_DEFAULT,
        GROUP_INITIAL_DELAY_MAX, GROUP_MEMBERS_MAX, GROUP_METRICS_WAIT_MAX, GROUP_NAME_BYTES_MAX,
        GROUP_NEW_MEMBER_WAIT_MAX, GROUP_OFFSETS_BYTES, GROUP_OUTBOX_LEN, GROUP_PROPOSED_BYTES_MAX,
        GROUP_PROPOSED_MAX, GROUP_PROTOCOLS_MAX, GROUP_QUEUED_BYTES_MAX, GROUP_QUEUED_MAX,
        GROUP_REQUESTS_LEN, GROUP_SEGMENT_BYTES, GROUP_SESSION_CEILING, GROUP_SESSION_MAX_DEFAULT,
        GROUP_SESSION_MIN_DEFAULT, GROUP_STATE_BYTES_MAX, GROUP_STATE_BYTES_MIN,
        GROUP_UNCOMMITTED_BYTES_MAX, GROUPS_LOOK_MAX, GROUPS_PER_PARTITION_MAX,
        GROUPS_WITH_CONFIGS_MAX, HEARTBEAT_TICKS, HELD_APPENDS_MAX, HOST_BYTES_MAX,
        HTTP_BUFFER_BYTES, HTTP_CONNECTION_LIFE_MAX, HTTP_CONNECTIONS_MAX, HTTP_FINISH_MAX,
        HTTP_HEADERS_MAX, HTTP_IDLE_MAX, IDLE_DEFAULT, IDLE_ROUNDS_MIN, IN_SYNC_NEWS_EVERY,
        IN_SYNC_NEWS_LEN, INITIAL_TOPIC_RETRY_WAIT, INITIAL_TOPIC_WAIT_MAX, ISR_UPDATE_GROUPS_MAX,
        ISR_UPDATE_INTERVAL, JOIN_RETRY_WAIT, JOINED_BYTES_KEPT, JOINED_BYTES_MAX,
        JOINED_RESPONSE_BYTES_MAX, JOINED_RESPONSES_MAX, JOINED_SHARE_MAX,
        LEADER_REBALANCE_DELAY_DEFAULT, LEADER_REBALANCE_EVERY, LEADER_TRANSFER_WAIT_MAX,
        LEADER_TRANSFERS_MAX, LEADER_UPDATE_FULL_INTERVAL, LEADER_UPDATE_RETRY, LEADERS_WAIT_MAX,
        LED_GROUPS_MAX, LISTENER_NAME_BYTES_MAX, LISTENERS_MAX, LOOKUP_INFLATION_BYTES_MAX, Limits,
        MAILBOX_LEN, MEMORY_DEFAULT, MEMORY_FIXED_BYTES, MEMORY_MAX, MEMORY_MIN,
        METADATA_CHECKPOINT_BYTES_MIN, MOVE_REPORTS_LEN, MOVES_PER_COMMAND_MAX, MOVES_PER_NODE_MAX,
        NEWS_ALL_EVERY, NEWS_RETRY_WAIT, NODE_TEXT_BYTES_MAX, NODE_TIMEOUT_DEFAULT,
        NODE_TIMEOUT_TICKS, NODES_EXCHANGE_INTERVAL, NODES_EXPECTED, NODES_MAX,
        OFFSET_METADATA_BYTES_MAX, OFFSETS_RETENTION_DEFAULT, OFFSETS_RETENTION_MAX, PAGE_WAIT_MAX,
        PAGES_MAX, PARTITION_BYTES, PARTITION_MEMORY_BYTES, PARTITION_TAIL_BYTES_MAX,
        PARTITIONS_MAX, PEER_ADDRESSES_MAX, PEER_BACKOFF_MAX, PEER_BACKOFF_MIN,
        PEER_BEATS_PER_FRAME_MAX, PEER_BULK_BYTES_PER_SECOND, PEER_BUSY_FOR, PEER_CALL_BYTES_MAX,
        PEER_CALL_WAIT_MAX, PEER_CALLS_BYTES_MAX, PEER_CALLS_MAX, PEER_CONNECT_WAIT_MAX,
        PEER_DELIVER_LEN, PEER_DELIVER_WAIT_MAX, PEER_DRAIN_BYTES, PEER_DRAIN_LEN, PEER_FINISH_MAX,
        PEER_FORWARDS_MAX, PEER_FRAME_BYTES_MAX, PEER_GATHER_BYTES, PEER_HANDSHAKES_MAX,
        PEER_HELLO_BYTES_MAX, PEER_HELLO_WAIT_MAX, PEER_IDLE_MAX, PEER_LINKS_MAX, PEER_NODES_MAX,
        PEER_PACE_EVERY, PEER_PING_INTERVAL, PEER_PINGS_UNANSWERED_MAX, PEER_QUEUE_BYTES,
        PEER_QUEUE_BYTES_MIN, PEER_QUEUE_LEN, PEER_SESSION_TIMEOUT, PEER_STALL_MAX,
        PEER_UNCOUNTED_BYTES, PERMIT_STEP_BYTES, PRODUCE_WAIT_MAX, PRODUCER_ID_BLOCK,
        PROPOSE_RETRY_WAIT, PROPOSE_WAIT_MAX, QUIESCE_TICKS, READ_AHEAD_BYTES, READS_PER_INPUT,
        REBALANCE_DELAY_DEFAULT, RECORD_ERRORS_MAX, RECOVERED_PRODUCER_IDS, RECOVERED_TERMS,
        REGISTER_RETRY_WAIT, REJECTED_CHECK_EVERY, REJECTED_WAIT_MAX, REPLACE_AFTER_ATTEMPTS,
        REPLACE_AFTER_LOOKS, REPLICAS_MAX, REQUESTS_IN_FLIGHT_DEFAULT, RESERVE_BYTES_MAX,
        RESERVE_BYTES_MIN, RESERVE_PART, RESOLVE_RETRY_WAIT, RESOLVE_WAIT_ALONE,
        RESOLVE_WARN_EVERY, REST_TICKS, RETENTION_CHECK_DEFAULT, RETENTION_DEFAULT, RETENTION_MAX,
        ROOM_NEWS_EVERY, ROOM_NEWS_TICKS, RPC_WAIT_MAX, SCRUB_FIRST_DELAY, SCRUB_INTERVAL_DEFAULT,
        SCRUB_RATE_DEFAULT, SCRUB_RATE_MAX, SCRUB_RATE_MIN, SCRUB_SEGMENT_BYTES_MIN,
        SCRUB_STEP_BYTES, SEALED_FILES_OPEN_MAX, SEARCH_MEMORY_BYTES, SEARCHES_MAX,
        SEGMENT_AGE_DEFAULT_MS, SEGMENT_BYTES_DEFAULT, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN,
        SETTINGS_RESOURCES_MAX, SHARD_BATCH_LEN, SHARDS_MAX, SILENT_TICKS, SPACE_CHECK_INTERVAL,
        SPACE_LOOK_EVERY, SPACE_RETRY_EVERY, SPACE_WARNING_PART, TAIL_CACHE_BYTES_DEFAULT, TICK,
        TIMESTAMP_AFTER_MAX_MS, TOPIC_CONFIGS_MAX, TOPIC_NAME_BYTES_MAX, TOPIC_PARTITIONS_MAX,
        TOPICS_PER_CHANGE_MAX, TRANSACTION_ERRANDS_MAX, TRANSACTION_PATTERN_BYTES_MAX,
        TRANSACTION_STATE_BYTES_MIN, UNHEARD_LEN, WRITE_STALL_MAX,
    };
}

mod control_requests {
    use laminarmq_broker::control::{
        BACKUP_LEVEL, BlockedNode, ClientConnection, ConnectionLimit, ConnectionPage, ControlError,
        CorruptReplica, DISK_LEVEL, Description, DiskReport, Growth, Hidden, InvalidNodeId, LEVEL,
        LimitSource, Location, Loss, LostPartitions, MAGIC, NodeId, NodeState, PartitionMove,
        Registry, Remaining, Request, SECURITY_LEVEL, Share, SlowDisk, Subject, authorities,
        backups, call, explain, frame, health, is_internal, mirrors, queues, restores, shares,
        tokens, usage,
    };
}

macro_rules! fields {
    ($($owner:ident: $($field:ident),+;)+) => {
        $(let _ = |value: &$owner| { $(let _ = &value.$field;)+ };)+
    };
}

macro_rules! variants {
    ($($owner:ident: $($variant:ident),+;)+) => {
        $($(let _ = |value: &$owner| matches!(value, $owner::$variant { .. });)+)+
    };
}

macro_rules! functions_and_constants {
    ($($owner:ident: $($item:ident),+;)+) => {
        $($(let _ = $owner::$item;)+)+
    };
}

const _: () = {
    fields! {
        BackupConfig: location, key_file, interval, retention;
        BrokerConfig: listen, advertise, listener_name, more_listeners, http, http_api, data_dir, auto_create_topics,
            default_partitions, default_flush, default_min_insync_replicas, default_retention, default_configs, topics, shards,
            flush_threads, groups, cluster, join, placement, retention_check, leader_rebalance_delay, finalize_upgrade_delay,
            scrub_interval, scrub_rate, backup, security, limits, build, log_levels;
        BrokerFailure: reason;
        BuildInfo: version, commit;
        ClusterConfig: node, members, listen, default_replication, cluster_id;
        GroupConfig: initial_rebalance_delay, session_timeout_min, session_timeout_max, offsets_retention, state_bytes,
            transaction_bytes, transactional_id_expiry;
        HostPort: host, port;
        HttpApiConfig: enabled, hosts, origins;
        InitialTopic: name, partitions, replicas, configs;
        InspectedLog: log, journal_corruption;
        JoinConfig: contacts, listen, advertise, node, cluster_id, default_replication, shares_host_with_clients;
        JwksLogin: token_file, cert, key;
        Limits: connections, requests_in_flight, bytes_in_flight, fetch_bytes_in_flight, frame_bytes, idle, tail_cache_bytes,
            partitions, descriptors, memory;
        ListenerConfig: name, listen, advertise;
        LocalBrokers: addresses, has_unbound;
        Member: node, peer;
        OAuthConfig: jwks, issuer, audience, user_claim, ca;
        PlacementConfig: rack, rebalance_delay, node_timeout;
        PointRequest: location, bucket, history, point, target, gap, skipped_topics, open_files, env;
        RecoveredPartition: topic, partition, nodes, source, start_offset, end_offset, notes;
        RecoveryProgress: done, total;
        RecoveryTarget: directory, nodes;
        SecurityConfig: protocol, listener_protocols, certificates, certificate_names, client_ca, principal_rules,
            admin_password_file, users, oauth, jwks_login, session_max, acl_mode, super_users, open_metrics, open_http,
            end_logins, audit_log, join_token_file, cluster_secret_file, connections_per_address, failed_logins_per_minute;
    }
    variants! {
        AclMode: Enforce, Log, AllowIfNone;
        BootstrapError: Replaced, Rejected, NotRecovered, DataDir, Join, Expected, MissedCluster, Removed;
        Certificates: Managed, Files;
        ConfigError: Range, Cluster, Listeners, Security, Backup, Topic;
        ControllerError: Open, Command, Level, Replaced, Shard;
        DataDirError: InUse, OtherFormat, OtherCluster, Alone, OfCluster, OtherNode, MetaMissing, MetadataMissing, Damaged, Io,
            Unfinished, HasData, NoData, Foreign, OfKafka, SameName;
        FlushMode: Sync, Os;
        OffsetGap: Leave, Omit;
        OpenError: DataDir, Files, Log, Emptied, Replica, MetadataShort;
        PointError: Recover, Backup, Damaged, UnknownTopic, OtherPoint, InUse, InsideBackup, Space, Download, Mark,
            Expired;
        RecoverError: DataDir, Running, Twice, OtherCluster, OtherHistory, Inside, NoMetadata, Metadata, Read, Write, Space, Io;
        SecurityProtocol: Plaintext, Ssl, SaslPlaintext, SaslSsl;
        StartError: Config, DataDir, RaftState, Controller, Listen, Http, Peers, Bootstrap, Security, Backup, Topic, Thread,
            Failed;
    }
    functions_and_constants! {
        AclMode: name;
        Broker: start, start_with;
        BrokerConfig: listeners, for_tests, validate, is_secured, has_tls, has_sasl, has_logins, security_dir,
            generated_password_file, operator_file;
        BrokerFailure: is_failed_sync, is_lost_file, is_lost_directory;
        ClusterConfig: own_address;
        DefaultConfigs: set, by_broker_names;
        Env: new, system, now_ms, monotonic, since_boot, boot_id, next_u64, next_bytes16;
        FlushMode: as_str;
        HostPort: is_loopback;
        InitialTopic: check;
        InspectedLog: open;
        LocalBrokers: find;
        LogLevels: changed;
        NodeId: ALONE, new, get, of, first_replica;
        Passwords: add;
        PointRecovery: check_space, interrupted_in, prepare, partitions, next_offsets, notes, security_flags, write,
            set_read_only, tier_bytes;
        RecoveryPlan: prepare, partitions, notes, security_flags, cluster_id, write;
        RecoveryTarget: directories;
        Running: kafka_addr, kafka_addrs, http_addr, http_addrs, has_http_api, cluster_id, node_id, data_dir, log_levels,
            warn_of_earlier_expiry, failed, shutdown;
        SecurityConfig: protocol_of, trusts_anonymous;
        SecurityProtocol: as_str, has_tls, has_sasl;
        StartError: is_failed_sync;
        TempBroker: start, start_with, kafka_addr, http_addr, data_dir;
    }
};

/// Implements each method of both traits.
struct Fixed;

impl Clock for Fixed {
    fn now_ms(&self) -> i64 {
        7
    }

    fn monotonic(&self) -> Duration {
        Duration::ZERO
    }

    fn since_boot(&self) -> Duration {
        Duration::ZERO
    }

    fn boot_id(&self) -> Option<String> {
        None
    }
}

impl Entropy for Fixed {
    fn next_u64(&self) -> u64 {
        9
    }
}

#[test]
fn a_program_supplies_the_environment_and_starts_the_broker_on_any_thread() {
    fn is_send<T: Send>(_: T) {}

    let env = Env::new(Arc::new(Fixed), Arc::new(Fixed));
    assert_eq!((env.now_ms(), env.next_u64()), (7, 9));
    is_send(Broker::start_with(BrokerConfig::default(), env));
    let _ = |running: Running| is_send(running.shutdown());
}
