//! Describes requests that have waited too long for a resource of their node.

use crate::messages::{Holder, LongWait, Resource};

/// Returns the summary and the next step.
pub(super) fn texts(node: i32, wait: &LongWait) -> (String, &'static str) {
    let memory = "raise --memory, or reduce the load or the number of slow clients; check the disk if it is slow";
    let processors = "reduce the load, or give the node more processors and --memory";
    let (what, step) = match wait.resource {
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
        Resource::Other => ("a resource", "check the log of the node"),
    };
    let seconds = wait.seconds;
    let mut summary = format!("a request has waited {seconds} s on node {node} for {what}");
    if !wait.holders.is_empty() {
        let holders = Vec::from_iter(wait.holders.iter().map(holder_text));
        summary += "; the largest parts are held by ";
        summary += &holders.join(", ");
    }
    (summary, step)
}

fn holder_text(holder: &Holder) -> String {
    format!("{} ({} KiB)", holder.client, holder.bytes.div_ceil(1 << 10))
}
