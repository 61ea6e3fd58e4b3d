//! Administrative requests other than the creation and deletion of topics, one file per API.

pub(super) mod alter_configs;
pub(super) mod create_partitions;
pub(super) mod delete_records;
pub(super) mod describe_cluster;
pub(super) mod describe_configs;
pub(super) mod describe_log_dirs;
pub(super) mod list_config_resources;
pub(super) mod offset_for_leader_epoch;
mod resources;
pub(super) mod update_features;

use resources::{CLIENT_METRICS, GROUP, LOGGER, NODE, Refused, TOPIC, resource_of};
