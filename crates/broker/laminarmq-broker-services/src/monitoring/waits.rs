//! How long requests wait for the resources of this node.

use crate::NodeContext;
use laminarmq_broker_node::base::budget::WAIT_HEALTHY_MAX;
use laminarmq_control::messages::{LongWait, Resource};
use std::time::Duration;

/// Maximum number of clients that health names for a budget.
const HOLDERS_NAMED_MAX: usize = 5;

/// The longest current wait for each resource.
pub fn longest(node: &NodeContext) -> [(Resource, Duration); 5] {
    let budgets = &node.budgets;
    let jobs = budgets.batch_jobs.waits.longest();
    [
        (Resource::RequestMemory, budgets.requests.waits.longest()),
        (Resource::ResponseMemory, budgets.responses.waits.longest()),
        (
            Resource::BatchJobs,
            jobs.max(budgets.decompressions.waits.longest()),
        ),
        (
            Resource::Administration,
            budgets.administration.waits.longest(),
        ),
        (Resource::Shards, node.router.waits.longest()),
    ]
}

/// The waits at which health fails.
pub(crate) fn report(node: &NodeContext) -> Vec<LongWait> {
    let describe = |(resource, wait): (Resource, Duration)| LongWait {
        resource,
        seconds: wait.as_secs(),
        holders: match resource {
            Resource::RequestMemory => node.budgets.requests.holders(HOLDERS_NAMED_MAX),
            Resource::ResponseMemory => node.budgets.responses.holders(HOLDERS_NAMED_MAX),
            _ => Vec::new(),
        },
    };
    let waits = longest(node).into_iter();
    let long = waits.filter(|(_, wait)| *wait >= WAIT_HEALTHY_MAX);
    long.map(describe).collect()
}
