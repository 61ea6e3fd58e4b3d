//! End-to-end tests with real broker processes and real clients.

mod cluster_chaos;
mod data_v1;
#[cfg(target_os = "linux")]
mod failed_sync;
mod full_disk;
mod graceful;
mod group_stress;
mod hostile_bytes;
#[cfg(target_os = "linux")]
mod hung_disk;
mod idempotent;
mod journal;
mod kcat_group;
mod kill_under_load;
mod lost_files;
mod migration;
mod node_identity;
mod power_cut;
mod rdkafka_roundtrip;
mod real_text_roundtrip;
mod reclaim;
mod small_limits;
mod start_without_room;
mod sync_before_ack;
mod write_behind;
