//! `kafka-topics --list` and `--describe`.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::Args;
use laminarmq_client::{Client, ClientError, Setting, SettingSource, Topic};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use laminarmq_text::output::shown::{self, Keep};
use regex::Regex;

use super::joined;
use crate::BrokerArgs;
use crate::values::typed;

#[derive(Debug, Args)]
pub(super) struct TopicsArgs {
    /// Print the names of the topics
    #[arg(long)]
    list: bool,
    /// Print the topics with their partitions
    #[arg(long, required_unless_present = "list")]
    describe: bool,
    /// Only topics whose whole name matches this regular expression
    #[arg(long, value_name = "REGEX", value_parser = pattern)]
    topic: Option<Pattern>,
    #[arg(hide = true, conflicts_with = "topic", value_parser = pattern)]
    name: Option<Pattern>,
    /// Leave out internal topics
    #[arg(long)]
    exclude_internal: bool,
    /// Succeed if no topic matches
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    problems: Problems,
    #[command(flatten)]
    brokers: BrokerArgs,
}

/// With any of these, only the partitions that have one of the problems are described.
#[derive(Debug, Default, PartialEq, Eq, Args)]
struct Problems {
    /// Only partitions with replicas that are not in sync
    #[arg(long = "under-replicated-partitions")]
    under_replicated: bool,
    /// Only partitions without a leader
    #[arg(long = "unavailable-partitions")]
    unavailable: bool,
    /// Only partitions with fewer in-sync replicas than min.insync.replicas
    #[arg(long = "under-min-isr-partitions")]
    under_min_isr: bool,
    /// Only partitions with exactly min.insync.replicas in-sync replicas
    #[arg(long = "at-min-isr-partitions")]
    at_min_isr: bool,
}

impl Problems {
    fn selects(&self, has_leader: bool, replicas: usize, in_sync: usize, min: usize) -> bool {
        *self == Self::default()
            || (self.under_replicated && in_sync < replicas)
            || (self.unavailable && !has_leader)
            || (self.under_min_isr && (!has_leader || in_sync < min))
            || (self.at_min_isr && in_sync == min)
    }
}

/// The value of `--topic` in Kafka's scripts.
#[derive(Debug, Clone)]
pub(super) struct Pattern {
    typed: String,
    names: Regex,
}

impl Pattern {
    pub(super) fn matches(&self, topic: &str) -> bool {
        self.names.is_match(topic)
    }
}

pub(super) fn pattern(text: &str) -> Result<Pattern, String> {
    let names = Regex::new(&whole_names(text));
    Ok(Pattern {
        typed: text.to_owned(),
        names: names.map_err(|_| String::from("this is not a regular expression"))?,
    })
}

/// The regular expression for the names that a `--topic` of Kafka's scripts selects. A comma separates alternatives.
pub(in crate::spellings) fn whole_names(text: &str) -> String {
    format!(
        "^(?:{})$",
        typed::clean(text).replace(',', "|").replace(' ', "")
    )
}

/// Whether `text` has characters that no name of a topic has.
pub(in crate::spellings) fn is_pattern(text: &str) -> bool {
    typed::clean(text).contains([',', '|', '*', '+', '?', '[', '(', '{', '\\', '^', '$'])
}

pub(super) async fn run(args: &TopicsArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let pattern = args.topic.as_ref().or(args.name.as_ref());
    let mut topics = client.topics().await?;
    topics.retain(|topic| {
        !(args.exclude_internal && topic.internal)
            && pattern.is_none_or(|pattern| pattern.matches(&topic.name))
    });
    if let Some(pattern) = pattern.filter(|_| topics.is_empty() && !args.list && !args.if_exists) {
        return Err(ClientError::NoSuchTopic(pattern.typed.clone()).into());
    }
    let mut out = Out::stdout();
    for topic in &topics {
        if args.list {
            out.line(&topic.name)?;
        } else {
            describe(&client, topic, &args.problems, &mut out).await?;
        }
    }
    out.flush()
}

async fn describe(
    client: &Client,
    topic: &Topic,
    problems: &Problems,
    out: &mut Out,
) -> Result<(), Failure> {
    let is_whole = *problems == Problems::default();
    let configs = if is_whole || problems.under_min_isr || problems.at_min_isr {
        client
            .topic_settings(&topic.name)
            .await?
            .unwrap_or_default()
    } else {
        Vec::new()
    };
    let name = shown::text(&topic.name, Keep::Nothing);
    if is_whole {
        let line = format!(
            "Topic: {name}\tTopicId: {}\tPartitionCount: {}\tReplicationFactor: {}\tConfigs: {}\n",
            URL_SAFE_NO_PAD.encode(topic.id.0),
            topic.partitions.len(),
            topic
                .partitions
                .first()
                .map_or(0, |first| first.replicas.len()),
            shown::text(&overridden(&configs), Keep::Nothing),
        );
        out.bytes(line.as_bytes())?;
    }
    let min = configs
        .iter()
        .find(|config| config.name == "min.insync.replicas");
    let min = min
        .and_then(|min| min.value.as_ref()?.parse().ok())
        .unwrap_or(1);
    for partition in &topic.partitions {
        let leader = partition.leader;
        let replicas = &partition.replicas;
        let in_sync = &partition.in_sync;
        if !problems.selects(leader.is_some(), replicas.len(), in_sync.len(), min) {
            continue;
        }
        let line = format!(
            "\tTopic: {name}\tPartition: {}\tLeader: {}\tReplicas: {}\tIsr: {}\tElr: \tLastKnownElr: \n",
            partition.index,
            leader.map_or_else(|| String::from("none"), |leader| leader.to_string()),
            joined(replicas.iter().copied()),
            joined(in_sync.iter().copied()),
        );
        out.bytes(line.as_bytes())?;
    }
    Ok(())
}

fn overridden(configs: &[Setting]) -> String {
    let set = configs
        .iter()
        .filter(|config| config.source != SettingSource::Default);
    let set = set.map(|config| {
        format!(
            "{}={}",
            config.name,
            config.value.as_deref().unwrap_or("null")
        )
    });
    set.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_problem_selects_its_partitions() {
        // The leader and the in-sync replicas of partitions with three replicas, of which two are required.
        let partitions = [(true, 3), (true, 2), (true, 1), (false, 0)];
        let selected = |set: fn(&mut Problems)| {
            let mut problems = Problems::default();
            set(&mut problems);
            partitions
                .map(|(has_leader, in_sync)| u8::from(problems.selects(has_leader, 3, in_sync, 2)))
        };
        assert_eq!(selected(|_| {}), [1, 1, 1, 1]);
        assert_eq!(selected(|it| it.under_replicated = true), [0, 1, 1, 1]);
        assert_eq!(selected(|it| it.at_min_isr = true), [0, 1, 0, 0]);
        assert_eq!(selected(|it| it.under_min_isr = true), [0, 0, 1, 1]);
        assert_eq!(selected(|it| it.unavailable = true), [0, 0, 0, 1]);
    }
}
