//! How long requests wait for the resources of this node.

use crate::NodeContext;
use laminarmq_broker_node::base::budget::WAIT_HEALTHY_MAX;
use laminarmq_control::health::{Finding, Kind};
use laminarmq_control::messages::{Holder, Resource};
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
pub(crate) fn findings(node: &NodeContext) -> Vec<Finding> {
    let waits = longest(node).into_iter();
    let long = waits.filter(|(_, wait)| *wait >= WAIT_HEALTHY_MAX);
    long.map(|(resource, wait)| describe(node, resource, wait))
        .collect()
}

fn describe(node: &NodeContext, resource: Resource, wait: Duration) -> Finding {
    let memory = "raise --memory, or reduce the load or the number of slow clients; check the disk if it is slow";
    let processors = "reduce the load, or give the node more processors and --memory";
    let (what, step) = match resource {
        Resource::RequestMemory => ("the memory for requests", memory),
        Resource::ResponseMemory => ("the memory for responses", memory),
        Resource::BatchJobs => ("a thread that searches or decompresses records", processors),
        Resource::Administration => (
            "a turn among the administrative HTTP requests",
            "resolve the other problems, or send fewer such requests at a time",
        ),
        Resource::Shards => (
            "the thread of its partition",
            "check the disk, reduce the load, or give the node more processors",
        ),
    };
    let holders = match resource {
        Resource::RequestMemory => node.budgets.requests.holders(HOLDERS_NAMED_MAX),
        Resource::ResponseMemory => node.budgets.responses.holders(HOLDERS_NAMED_MAX),
        _ => Vec::new(),
    };
    let seconds = wait.as_secs();
    let id = node.node_id;
    let mut summary = format!("a request has waited {seconds} s on node {id} for {what}");
    if !holders.is_empty() {
        summary += "; the largest parts are held by ";
        summary += &Vec::from_iter(holders.iter().map(holder_text)).join(", ");
    }
    Finding::new(Kind::WaitingRequests, summary, step)
}

fn holder_text(holder: &Holder) -> String {
    format!("{} ({} KiB)", holder.client, holder.bytes.div_ceil(1 << 10))
}
