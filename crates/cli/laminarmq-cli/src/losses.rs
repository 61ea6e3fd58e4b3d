//! Asks the nodes how many records a command would delete.
//!
//! It never makes the command fail: the broker may be a Kafka, and deletions are how an operator frees a full disk.

use std::time::Duration;

use laminarmq_admin::losses::JobLoss;
use laminarmq_client::{Client, Node, SettingChange};
use laminarmq_control::losses::{ConfigChange, ConfigLoss, ConfigLosses, ConfigTarget, LossCause};
use laminarmq_control::messages::{ControlError, Request};
use laminarmq_control::usage::UsageRequest;
use laminarmq_text::output::{self, human};
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::brokers::control;
use crate::values::quantity;

/// A node that hangs delays each count by at most this time.
const WAIT_MAX: Duration = Duration::from_secs(3);

pub(crate) const CONFIG_QUESTION: &str = "Change the configs, and delete these records?";

/// What these changes would delete. Empty also if the brokers cannot count, or reject the changes.
pub(crate) async fn of_change(
    client: &Client,
    target: ConfigTarget,
    changes: &[SettingChange],
) -> ConfigLosses {
    let values = changes.iter().map(|change| match change {
        SettingChange::Set { name, value } => (name.clone(), Some(value.clone())),
        SettingChange::Unset { name } => (name.clone(), None),
    });
    let values = values.collect();
    let request = UsageRequest::LostBy(ConfigChange { target, values });
    let responses = ask(client, &counting_nodes(client).await, request).await;
    let is_silent = |response: &Result<_, _>| matches!(response, Err(ControlError::Unavailable(_)));
    if !responses.is_empty() && responses.iter().all(is_silent) {
        output::warn(
            "no node has said whether this change deletes records; see `laminarmq cluster health`",
        );
    }
    ConfigLoss::sum(responses.into_iter().flatten())
}

/// One sentence for each topic.
pub(crate) fn describe(losses: &ConfigLosses) -> Vec<String> {
    let sentences = losses.iter().map(|(topic, loss)| {
        let uncounted = human::plural(loss.uncounted_partitions() as u64, "partition");
        let unknown = format!("an unknown number of records in {uncounted}");
        let amount = match (loss.records, loss.uncounted_partitions()) {
            (0, _) => unknown,
            (_, 0) => counted(loss),
            _ => format!("{}, and {unknown}", counted(loss)),
        };
        format!("topic `{topic}` loses {amount}")
    });
    sentences.collect()
}

fn counted(loss: &ConfigLoss) -> String {
    let causes = loss.causes.iter().map(|cause| match *cause {
        LossCause::Age(ms) => {
            let age = quantity::exact_duration(Duration::from_millis(ms));
            format!("those older than {age}")
        }
        LossCause::Size(bytes) => {
            let size = quantity::exact_bytes(bytes);
            format!("the oldest ones beyond {size} in a partition")
        }
        LossCause::Compaction => String::from("all but the newest of each key"),
        LossCause::EndOfTier => String::from("those that only tiered storage has"),
    });
    let is_estimate = (loss.causes.iter()).any(|cause| matches!(cause, LossCause::Size(_)));
    format!(
        "{} {} ({})",
        if is_estimate { "about" } else { "up to" },
        human::plural(loss.records, "record"),
        Vec::from_iter(causes).join("; ")
    )
}

/// For a count of offsets. Duplicate jobs, markers of transactions and compaction leave offsets without records.
pub(crate) fn up_to(offsets: u64) -> String {
    let bound = if offsets > 0 { "up to " } else { "" };
    format!("{bound}{}", human::plural(offsets, "record"))
}

/// Warns if the topic is a queue that loses jobs.
pub(crate) fn warn_of_jobs(topic: &str, loss: Option<JobLoss>) {
    let Some(JobLoss { count, is_exact }) = loss else {
        return;
    };
    let bound = if is_exact { "" } else { "up to " };
    let jobs = match count {
        Some(0) => return,
        Some(count) => format!("{bound}{}", human::plural(count, "unfinished job")),
        None => String::from("an unknown number of unfinished jobs"),
    };
    output::warn(format_args!(
        "`{topic}` is a queue, and the records to delete include {jobs}"
    ));
}

/// Empty unless the brokers know the requests.
async fn counting_nodes(client: &Client) -> Vec<Node> {
    let asking = async {
        if !control::is_available(client).await.ok()? {
            return None;
        }
        Some(client.cluster().await.ok()?.nodes)
    };
    let nodes = timeout(WAIT_MAX, asking).await;
    nodes.ok().flatten().unwrap_or_default()
}

/// Each node has its own time limit, so that one that hangs does not hide the counts of the others.
async fn ask<T: DeserializeOwned + Send + 'static>(
    client: &Client,
    nodes: &[Node],
    request: UsageRequest,
) -> Vec<Result<T, ControlError>> {
    let request = Request::Usage(request);
    let mut asking = JoinSet::new();
    for node in nodes {
        let client = client.clone();
        let address = node.address.clone();
        let request = request.clone();
        asking.spawn(async move {
            let response = timeout(WAIT_MAX, control::call(&client, &address, &request)).await;
            response.map_err(ControlError::unavailable)?
        });
    }
    asking.join_all().await
}
