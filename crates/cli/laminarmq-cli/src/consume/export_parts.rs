//! Checks that the file of an export describes its topic. The description is in the first line, which a later run cannot change.

use std::collections::BTreeMap;

use laminarmq_admin::{Consent, Doubt};
use laminarmq_client::{Client, Topic};
use laminarmq_control::topic_parts::TopicPart;
use laminarmq_query::quoting::shell_operand;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless};

use super::export_file::Content;
use crate::BrokerArgs;
use crate::registry::RegistryArgs;
use crate::topic_config::{Configs, RETENTION_MS, TopicConfig};
use crate::transfer::finished_jobs::UnfinishedJobs;
use crate::transfer::queue_parts::QueueParts;
use crate::transfer::{Description, PartArgs};

/// The default of laminarmq and of Kafka: seven days.
const USUAL_RETENTION_MS: i64 = 7 * 24 * 3600 * 1000;

/// Describes a topic whose records have these `bounds`. Fails if it has a part that no file can have.
pub(super) async fn describe(
    client: &Client,
    topic: &Topic,
    bounds: &BTreeMap<i32, (i64, i64)>,
    registry: (&RegistryArgs, &BrokerArgs),
    parts: &PartArgs,
) -> Result<Description, Failure> {
    let name = &topic.name;
    let mut description = Description::read(client, topic, registry, parts).await?;
    description.schemas.check_reached()?;
    if let Some(letters) = &description.dead_letters {
        let what = format_args!("`{name}` has dead letters, which its export lacks");
        let remedy = format!(
            "redrive or purge them, or save them with `laminarmq topic export {}`",
            shell_operand(letters)
        );
        return Err(TopicPart::DeadLetters.doubt(what).remedy(remedy).into());
    }
    let config = &mut description.config;
    config.start_offsets = bounds.values().map(|(start, _)| *start).collect();
    if config.is_queue() {
        // An export does not need the right to describe the group of the queue.
        let found = UnfinishedJobs::find(client, name, bounds).await;
        config.has_finished_jobs =
            !found.is_ok_and(|jobs| jobs.bounds == *bounds && jobs.mixed_partition.is_none());
    }
    Ok(description)
}

/// Without a record, there is no line for the description. Fails if a topic that is created without it would lose or misread records.
pub(super) fn check_empty(
    topic: &str,
    config: &TopicConfig,
    parts: &PartArgs,
) -> Result<(), Doubt> {
    let usual = Configs::from([(RETENTION_MS.to_owned(), USUAL_RETENTION_MS.to_string())]);
    let has_schemas = config.schemas.as_ref().is_some_and(|own| !own.is_empty());
    let part = match config.queue.as_ref().and_then(QueueParts::first_part) {
        Some(part) => part,
        None if has_schemas => TopicPart::Schemas,
        None if config.is_queue() && parts.has(TopicPart::QueueSettings) => {
            TopicPart::QueueSettings
        }
        None if parts.has(TopicPart::Configs)
            && !config.is_queue()
            && !config.losses(&usual).is_empty() =>
        {
            TopicPart::Configs
        }
        None => {
            let text = format_args!(
                "`{topic}` has no records, so the export lacks its partitions and configs: `laminarmq topic copy` keeps them"
            );
            output::warn(Harmless::Found, text);
            return Ok(());
        }
    };
    let what = format_args!("`{topic}` has no records, so its export has no line for its {part}");
    let remedy = "use `laminarmq topic copy` or `laminarmq cluster export`";
    Err(part.doubt(what).remedy(remedy))
}

/// Fails if an import of the file, which has the `earlier` content, would differ from the topic as it is `now`.
pub(super) fn check(
    topic: &str,
    now: &TopicConfig,
    earlier: &Content,
    parts: &PartArgs,
) -> Result<(), Failure> {
    let Some(first) = &earlier.first else {
        return Ok(());
    };
    let losses = now.losses(&first.configs);
    if parts.has(TopicPart::Configs) && !losses.is_empty() {
        let what = format_args!(
            "the file has the configs of its first export, not {}",
            losses.join(", ")
        );
        return Err(TopicPart::Configs
            .doubt(what)
            .remedy("export to a new file")
            .into());
    }
    if let Some(queue) = &now.queue {
        queue.check_unchanged(&first.queue.clone().unwrap_or_default(), topic)?;
    }
    Ok(())
}

/// Fails if jobs were finished since a file was begun that says that it has none. An import would not know of them.
pub(super) fn check_jobs(topic: &str, now: &TopicConfig, earlier: &Content) -> Result<(), Doubt> {
    let Some(first) = earlier
        .first
        .as_ref()
        .filter(|first| !first.has_finished_jobs)
    else {
        return Ok(());
    };
    // A queue deletes only finished jobs.
    if now.is_queue() && (now.has_finished_jobs || now.start_offsets != first.start_offsets) {
        let what = format_args!(
            "`{topic}` has finished jobs since its first export, and workers would run them again after an import"
        );
        return Err(Doubt::new(what, Consent::AllJobs).remedy("export to a new file"));
    }
    Ok(())
}
