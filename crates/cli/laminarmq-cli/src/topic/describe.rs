//! `laminarmq topic describe`.

use std::collections::BTreeMap;

use clap::Args;
use laminarmq_admin::topics::{Description, describe, usage_of_partitions};
use laminarmq_client::{Client, ClientError, Setting, Topic};
use laminarmq_control::usage::LogUsage;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{Out, human};
use serde_json::{Value, json};

use super::list::size_text;
use super::{existing, replicas};
use crate::brokers::denied;
use crate::gaps::Gaps;
use crate::tiering::end;
use crate::{BrokerArgs, JsonArgs, names};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic describe orders
  laminarmq topic describe orders --json
  laminarmq topic describe                 all topics";

#[derive(Debug, Args)]
pub(crate) struct DescribeArgs {
    /// Names of the topics [default: all]
    #[arg(value_name = "NAME", value_parser = names::topic)]
    names: Vec<String>,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

pub(super) async fn run(args: &DescribeArgs) -> Result<(), Failure> {
    existing::reject_patterns("list", &args.names)?;
    let client = args.brokers.connect().await?;
    let mut names = args.names.clone();
    if names.is_empty() {
        let topics = client.topics().await?.into_iter();
        names.extend(
            topics
                .filter(|topic| !topic.internal)
                .map(|topic| topic.name),
        );
    }
    let mut out = Out::stdout();
    let mut gaps = Gaps::default();
    for (at, name) in names.iter().enumerate() {
        let view = match View::of(&client, name, &mut gaps).await {
            Ok(view) => view,
            Err(error) => {
                out.flush()?;
                return Err(error.into());
            }
        };
        if args.json.json {
            out.json(&view.json())?;
        } else {
            if at > 0 {
                out.line("")?;
            }
            view.print(&mut out)?;
        }
    }
    out.flush()?;
    gaps.report("the offsets are incomplete")
}

/// A topic, as shown.
struct View {
    topic: Topic,
    /// Start and end offset of the partitions whose leaders respond.
    bounds: BTreeMap<i32, (i64, i64)>,
    settings: Option<Vec<Setting>>,
    /// The sizes of the partitions whose leaders respond. `None`: the topic is not tiered.
    tiers: Option<BTreeMap<i32, LogUsage>>,
}

impl View {
    async fn of(client: &Client, name: &str, gaps: &mut Gaps) -> Result<Self, ClientError> {
        let Description { topic, bounds } = describe(client, name).await?;
        gaps.partitions(name, bounds.missing);
        let settings = client.topic_settings(name).await;
        let settings: Option<Vec<Setting>> =
            denied::or_nothing(settings, "the settings are not shown")?;
        let tiers = if settings.as_deref().is_some_and(end::is_enabled) {
            Some(usage_of_partitions(client, name).await.found)
        } else {
            None
        };
        Ok(Self {
            settings,
            tiers,
            bounds: bounds.found,
            topic,
        })
    }

    fn print(&self, out: &mut Out) -> Result<(), Failure> {
        let topic = &self.topic;
        out.line(format_args!("topic       {}", topic.name))?;
        out.line(format_args!("id          {}", topic.id))?;
        out.line(format_args!("partitions  {}", topic.partitions.len()))?;
        out.line(format_args!("replicas    {}", replicas(topic)))?;
        out.line("")?;
        let mut table = Table::new(&[
            ("PARTITION", Align::Right),
            ("LEADER", Align::Right),
            ("EPOCH", Align::Right),
            ("REPLICAS", Align::Left),
            ("IN-SYNC", Align::Left),
            ("START", Align::Right),
            ("END", Align::Right),
            ("RECORDS", Align::Right),
        ]);
        let or_dash = |number: Option<i64>| number.map_or(String::from("-"), |n| n.to_string());
        for partition in &topic.partitions {
            let bounds = self.bounds.get(&partition.index);
            table.row([
                partition.index.to_string(),
                or_dash(partition.leader.map(i64::from)),
                partition.leader_epoch.to_string(),
                nodes(&partition.replicas),
                nodes(&partition.in_sync),
                or_dash(bounds.map(|(start, _)| *start)),
                or_dash(bounds.map(|(_, end)| *end)),
                or_dash(bounds.map(|(start, end)| end - start)),
            ]);
        }
        out.table(&table)?;
        if let Some(tiers) = &self.tiers {
            out.line("")?;
            out.table(&tiers_table(topic, tiers))?;
        }
        if let Some(settings) = &self.settings {
            out.line("")?;
            out.table(&settings_table(settings))?;
        }
        Ok(())
    }

    fn json(&self) -> Value {
        let topic = &self.topic;
        let partitions = topic.partitions.iter().map(|partition| {
            let bounds = self.bounds.get(&partition.index);
            let mut object = json!({
                "partition": partition.index,
                "leader": partition.leader,
                "leader_epoch": partition.leader_epoch,
                "replicas": partition.replicas,
                "in_sync": partition.in_sync,
                "start_offset": bounds.map(|(start, _)| start),
                "end_offset": bounds.map(|(_, end)| end),
            });
            if let Some(tiers) = &self.tiers {
                let usage = tiers.get(&partition.index);
                object["local_start_offset"] =
                    json!(usage.and_then(|usage| usage.local_start_offset));
                object["local_bytes"] = json!(usage.map(|usage| usage.bytes));
                object["remote_bytes"] = json!(usage.map(|usage| usage.remote_bytes));
            }
            object
        });
        let settings = self.settings.as_ref();
        json!({
            "topic": topic.name,
            "id": topic.id.to_string(),
            "internal": topic.internal,
            "partitions": partitions.collect::<Vec<_>>(),
            "settings": settings.map(|settings| settings.iter().map(setting_json).collect::<Vec<_>>()),
        })
    }
}

fn tiers_table(topic: &Topic, tiers: &BTreeMap<i32, LogUsage>) -> Table {
    let mut table = Table::new(&[
        ("PARTITION", Align::Right),
        ("LOCAL-START", Align::Right),
        ("LOCAL-SIZE", Align::Right),
        ("REMOTE-SIZE", Align::Right),
    ]);
    for partition in &topic.partitions {
        let usage = tiers.get(&partition.index);
        table.row([
            partition.index.to_string(),
            human::or_dash(usage.and_then(|usage| usage.local_start_offset)),
            size_text(usage.map(|usage| usage.bytes)),
            size_text(usage.map(|usage| usage.remote_bytes)),
        ]);
    }
    table
}

fn settings_table(settings: &[Setting]) -> Table {
    let mut table = Table::new(&[
        ("SETTING", Align::Left),
        ("VALUE", Align::Left),
        ("SOURCE", Align::Left),
    ]);
    for setting in settings {
        table.row([
            setting.name.clone(),
            value_text(setting),
            String::from(setting.source.name()),
        ]);
    }
    table
}

/// The human-readable value of a setting.
pub(super) fn value_text(setting: &Setting) -> String {
    match &setting.value {
        _ if setting.secret => String::from("(secret)"),
        None => String::from("-"),
        Some(value) if value.is_empty() => String::from("\"\""),
        Some(value) => value.clone(),
    }
}

fn setting_json(setting: &Setting) -> Value {
    json!({
        "name": setting.name,
        "value": setting.value,
        "source": setting.source.name(),
        "read_only": setting.read_only,
        "secret": setting.secret,
    })
}

fn nodes(nodes: &[i32]) -> String {
    let nodes: Vec<String> = nodes.iter().map(i32::to_string).collect();
    nodes.join(",")
}
