//! Says how many records and jobs a command would delete.

use std::time::Duration;

use laminarmq_admin::configs::{ConfigPlan, plan_configs};
use laminarmq_admin::losses::JobLoss;
use laminarmq_client::{Client, ClientError, SettingChange};
use laminarmq_control::losses::{ConfigLoss, ConfigLosses, ConfigTarget, LossCause};
use laminarmq_text::output::human;

use crate::values::quantity;

pub(crate) const CONFIG_QUESTION: &str = "Change the configs, and delete these records?";

/// The change itself reports invalid configs.
pub(crate) async fn plan_change(
    client: &Client,
    target: ConfigTarget,
    changes: &[SettingChange],
) -> ConfigPlan {
    plan_configs(client, target, changes.to_vec()).await
}

/// Sentences about what a change deletes, or may delete.
pub(crate) fn describe_plan(plan: &ConfigPlan) -> Vec<String> {
    let mut sentences = describe(&plan.losses);
    if plan.uncounted.as_ref().is_some_and(ClientError::retriable) {
        sentences.push(String::from(
            "no node has said whether this change deletes records; see `laminarmq cluster health`",
        ));
    }
    sentences
}

/// Fails if the change would delete more than when the user was asked.
pub(crate) async fn check_unchanged(
    client: &Client,
    shown: &ConfigPlan,
) -> Result<(), ClientError> {
    let plan = plan_change(client, shown.target.clone(), &shown.changes).await;
    plan.check_within(&shown.extent())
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

/// A sentence, if the topic is a queue that loses jobs.
pub(crate) fn describe_jobs(topic: &str, loss: Option<JobLoss>) -> Option<String> {
    let JobLoss { count, is_exact } = loss?;
    let bound = if is_exact { "" } else { "up to " };
    let jobs = match count {
        Some(0) => return None,
        Some(count) => format!("{bound}{}", human::plural(count, "unfinished job")),
        None => String::from("an unknown number of unfinished jobs"),
    };
    Some(format!(
        "`{topic}` is a queue, and the records to delete include {jobs}"
    ))
}
