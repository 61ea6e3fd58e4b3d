//! `laminarmq cluster discard-lost`: lets partitions continue whose only replica has lost records.

use std::collections::BTreeSet;

use clap::Args;
use laminarmq_client::{Client, Node};
use laminarmq_control::messages::{Loss, LostPartitions, Request, is_internal};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::{Out, human};
use serde_json::{Value, json};

use super::confirm::ConfirmArgs;
use super::gaps::Gaps;
use super::{BrokerArgs, JsonArgs, disks, moves};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq cluster discard-lost                list the lost partitions, and ask
  laminarmq cluster discard-lost --topic orders --yes

This is for partitions with one replica whose directory, last segment or journal is missing; `laminarmq cluster health`
names them. They keep the records that are left, and continue at much higher offsets, so that consumers skip no new record.
To keep the records of a missing directory, put it back and restart the node instead.
Partitions of which most replicas have lost files continue by themselves; the command only ends that report.
The same holds for tiers that have dropped records, for which it names the restore point that has them.";

/// The number of partitions in one request. Each is opened and synced before the response.
const REQUEST_PARTITIONS_MAX: usize = 64;

#[derive(Debug, Args)]
pub(super) struct DiscardLostArgs {
    /// Only the partitions of these topics; may be repeated or separated by commas
    #[arg(short, long, value_name = "NAME", value_delimiter = ',')]
    topic: Vec<String>,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(super) json: JsonArgs,
}

/// Lost partitions, and the node that has reported them.
type Listed = (Node, LostPartitions);

pub(super) async fn run(args: &DiscardLostArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let (mut listed, gaps) = list(&client).await?;
    listed.retain(|(_, lost)| args.topic.is_empty() || args.topic.contains(&lost.topic));
    let mut out = Out::stdout();
    if listed.is_empty() {
        if args.json.json {
            out.json(&json!({ "discarded": false, "lost": [] }))?;
        } else {
            out.line("no lost partitions are known")?;
        }
        out.flush()?;
        return gaps.report("the list is incomplete");
    }
    let question = "Discard the lost records permanently?";
    let decision = (args.confirm).decide(&plan(&listed), question, args.json, &mut out)?;
    if decision.applies() {
        discard(&client, &listed).await?;
    }
    if args.json.json {
        let lost: Vec<_> = listed.iter().map(lost_json).collect();
        out.json(&json!({ "discarded": decision.applies(), "lost": lost }))?;
    } else if decision.applies() {
        // Each replica may report the same partition.
        let names = BTreeSet::from_iter(listed.iter().flat_map(|(_, lost)| lost.names()));
        let partitions = human::plural(names.len() as u64, "partition");
        out.line(format_args!("discarded the lost records of {partitions}"))?;
    }
    decision.finish("discard the lost records", &mut out)?;
    gaps.report("the list is incomplete")
}

async fn list(client: &Client) -> Result<(Vec<Listed>, Gaps), Failure> {
    let (reports, gaps) = disks::permitted_reports(client, "lost partitions").await?;
    let mut listed = Vec::new();
    for (node, report) in reports {
        let mut lost = Vec::from_iter(report.lost());
        lost.sort_by_key(|lost| (is_internal(&lost.topic), lost.topic.clone()));
        listed.extend(lost.into_iter().map(|lost| (node.clone(), lost.clone())));
    }
    Ok((listed, gaps))
}

fn plan(listed: &[Listed]) -> Page {
    let mut plan = Page::default();
    for (node, lost) in listed {
        let what = match lost.loss {
            Loss::Directory => {
                "the directory is missing, and all records are lost, except those of a tiered topic that the last restore point has"
            }
            Loss::Majority => {
                "most replicas have lost files, and the latest records may be missing"
            }
            Loss::Tier => &dropped_records(lost),
            Loss::End => "the latest records may be missing, and the others are kept",
        };
        let noun = match lost.partitions.len() {
            1 => "partition",
            _ => "partitions",
        };
        let numbers = moves::list(&lost.partitions);
        let topic = &lost.topic;
        plan.line(format_args!(
            "{noun} {numbers} of `{topic}` on node {}: {what}",
            node.id
        ));
    }
    plan
}

fn dropped_records(lost: &LostPartitions) -> String {
    let place = match lost.point {
        Some(point) => format!(
            "`laminarmq topic restore {} --as NEW --point {point} --allow-partial` copies them, until you run `laminarmq backup keep --undo --point {point}`",
            lost.topic
        ),
        None => "an earlier restore point has them, possibly in another history or under the name of another topic".to_owned(),
    };
    format!("new records have taken the offsets of tiered ones; {place}")
}

fn lost_json((node, lost): &Listed) -> Value {
    let mut json = json!({ "node": node.id, "topic": lost.topic, "partitions": lost.partitions, "loss": lost.loss });
    if let Some(point) = lost.point {
        json["point"] = point.into();
    }
    json
}

async fn discard(client: &Client, listed: &[Listed]) -> Result<(), Failure> {
    // A queue needs the coordinators, which lower the groups that read it.
    let mut ordered = Vec::from_iter(listed);
    ordered.sort_by_key(|(_, lost)| lost.topic != "__consumer_offsets");
    for (node, lost) in ordered {
        for partitions in lost.partitions.chunks(REQUEST_PARTITIONS_MAX) {
            let request = Request::DiscardLost {
                topic: lost.topic.clone(),
                loss: Some(lost.loss),
                partitions: partitions.iter().copied().collect(),
            };
            let result = client.control_at::<()>(node, &request).await;
            result.map_err(|error| {
                let topic = &lost.topic;
                let node = node.id;
                Failure::failed(format_args!(
                    "cannot discard the lost records of `{topic}` on node {node}: {error}"
                ))
                .hint("resolve that, and repeat the command for the partitions that are left")
            })?;
        }
    }
    Ok(())
}
