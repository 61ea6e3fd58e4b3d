//! The configs that clients have chosen for topics. DescribeConfigs cannot tell them from the defaults that a broker has stored.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of topics in a page.
pub const TOPICS_MAX: usize = 1000;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ChosenPage {
    /// Those whose configs the caller may describe.
    pub topics: BTreeMap<String, Chosen>,
    /// `None` on the last page.
    pub next: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Chosen {
    pub configs: BTreeMap<String, String>,
    /// Those of the group of a queue. `None`: it is no queue, or the caller may not describe them.
    pub of_group: Option<BTreeMap<String, String>>,
    /// The number that it has once its moves have ended.
    pub replicas: usize,
    /// Whether that number follows the default of the cluster, or a queue.
    pub has_default_replicas: bool,
    /// Whether its `cleanup.policy` is the default, which the broker may have stored.
    pub has_default_cleanup: bool,
}
