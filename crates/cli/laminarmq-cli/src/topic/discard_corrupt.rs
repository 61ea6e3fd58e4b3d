//! `laminarmq topic discard-corrupt`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use clap::Args;
use laminarmq_admin::positions;
use laminarmq_client::{Client, Node, Topic, clock};
use laminarmq_control::messages::{CorruptReplica, Request, is_internal};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Out, human};
use serde_json::json;

use super::existing;
use crate::brokers::control;
use crate::moves::POLL_INTERVAL;
use crate::{BrokerArgs, JsonArgs, confirm, disks};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic discard-corrupt orders                list the lost records, and ask
  laminarmq topic discard-corrupt orders -p 2 --yes

This is for corrupt segments of which no replica has a copy; `laminarmq cluster health` names them. Consumers skip the
discarded offsets, and all other records keep theirs. To keep the records, use `laminarmq topic restore`, or restore
the files from a backup.";

/// Time for which the replicas get to elect a leader and to look for copies, before the records are listed.
const LIST_WAIT_MAX: Duration = Duration::from_secs(10);
/// Time without progress after which the command fails. Each segment is rewritten, and followed by an election.
const PROGRESS_WAIT_MAX: Duration = Duration::from_secs(120);

#[derive(Debug, Args)]
pub(crate) struct DiscardArgs {
    /// The topic
    #[arg(value_name = "NAME")]
    name: String,
    /// Only these partitions; may be repeated or separated by commas
    #[arg(short, long, alias = "partitions", value_name = "N", value_delimiter = ',', value_parser = clap::value_parser!(i32).range(0..))]
    partition: Vec<i32>,
    /// Discard the listed records without asking
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

/// The leader's replica, by partition.
type Listed = BTreeMap<i32, CorruptReplica>;

/// The chosen partitions of the topic, and the nodes that have their replicas.
struct Subject {
    client: Client,
    topic: String,
    partitions: Vec<i32>,
    nodes: Vec<Node>,
}

/// The corrupt replicas of a partition, each with its node.
type Corrupt<'a> = Vec<(&'a Node, CorruptReplica)>;

pub(super) async fn run(args: &DiscardArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    if is_internal(&args.name) {
        let what = format_args!(
            "`{}` is an internal topic, whose records cannot be discarded",
            args.name
        );
        return Err(Failure::failed(what).hint("restore its files from a backup"));
    }
    control::require(&client, "discard corrupt records").await?;
    let topic = existing::topic(&client, &args.name).await?;
    let subject = Subject::of(&client, &topic, &args.partition).await?;
    let listed = subject.list().await?;
    let mut out = Out::stdout();
    if !args.json.json {
        for line in lines(&args.name, &listed) {
            out.line(line)?;
        }
        out.flush()?;
    }
    let is_confirmed = !listed.is_empty() && (args.yes || confirm(args, &listed));
    if is_confirmed {
        subject.discard(&listed).await?;
    }
    if args.json.json {
        let partition = |(number, replica): (_, &CorruptReplica)| {
            json!({
                "partition": number,
                "lost": disks::lost_json(&replica.lost),
                "undecided_transactions": replica.undecided_transactions,
            })
        };
        let partitions: Vec<_> = listed.iter().map(partition).collect();
        out.json(
            &json!({ "topic": args.name, "discarded": is_confirmed, "partitions": partitions }),
        )?;
    } else if is_confirmed {
        let offsets = listed
            .values()
            .flat_map(|it| &it.lost)
            .map(|it| it.end.saturating_sub(it.start));
        let offsets = human::plural(offsets.sum(), "offset");
        out.line(format_args!("discarded {offsets} of topic `{}`", args.name))?;
    } else if listed.is_empty() {
        out.line(format_args!(
            "no corrupt segments of topic `{}` are known",
            args.name
        ))?;
    }
    out.flush()?;
    if is_confirmed || listed.is_empty() {
        Ok(())
    } else {
        Err(Failure::failed("nothing was discarded")
            .hint("to discard the listed records permanently, repeat the command with --yes"))
    }
}

fn lines(topic: &str, listed: &Listed) -> impl Iterator<Item = String> {
    listed.iter().map(move |(partition, replica)| {
        let lost = format!(
            "partition {partition} of `{topic}` has lost {}",
            disks::lost_text(&replica.lost)
        );
        match replica.undecided_transactions {
            0 => lost,
            count => format!(
                "{lost}, and the outcome of {}, whose records here will count as aborted",
                human::plural(count.into(), "transaction")
            ),
        }
    })
}

fn confirm(args: &DiscardArgs, listed: &Listed) -> bool {
    if args.json.json && confirm::can_ask() {
        lines(&args.name, listed).for_each(output::note);
    }
    confirm::ask("Discard these permanently?")
}

/// The leader among corrupt replicas, once it knows that no other replica has a copy.
fn without_copy<'a>(replicas: &'a Corrupt<'_>) -> Result<(&'a Node, &'a CorruptReplica), String> {
    let found = replicas
        .iter()
        .find(|(_, it)| it.is_leader && it.has_no_copy);
    let reason = if replicas
        .iter()
        .all(|(_, it)| it.is_stalled && it.has_no_copy)
    {
        "the lost entries include internal state, without which there is no leader; restore the files from a backup"
    } else {
        "another replica may have a copy; start all nodes of the partition, and wait for the repair"
    };
    found
        .map(|(node, it)| (*node, it))
        .ok_or_else(|| reason.to_owned())
}

impl Subject {
    async fn of(client: &Client, topic: &Topic, named: &[i32]) -> Result<Self, Failure> {
        let partitions = positions::choose(topic, named)?;
        let chosen = partitions.iter().filter_map(|it| topic.partition(*it));
        let hosts: Vec<_> = chosen.flat_map(|it| &it.replicas).collect();
        let mut nodes = client.cluster().await?.nodes;
        nodes.retain(|node| hosts.contains(&&node.id));
        Ok(Self {
            client: client.clone(),
            topic: topic.name.clone(),
            partitions,
            nodes,
        })
    }

    /// Returns the partitions that have corrupt replicas, and the error of a node that has not responded.
    async fn look(&self) -> (BTreeMap<i32, Corrupt<'_>>, Option<String>) {
        let reports = disks::reports(&self.client, &self.nodes).await;
        let mut corrupt = BTreeMap::<_, Corrupt<'_>>::new();
        let mut silent = None;
        for (node, report) in self.nodes.iter().zip(reports) {
            let replicas = match report {
                Ok(report) => Vec::from_iter(report.corrupt().cloned()),
                Err(error) => {
                    silent = Some(format!(
                        "node {} does not respond, and may have a copy; start it ({error})",
                        node.id
                    ));
                    continue;
                }
            };
            let is_chosen = |replica: &CorruptReplica| {
                replica.topic == self.topic && self.partitions.contains(&replica.partition)
            };
            for replica in replicas.into_iter().filter(is_chosen) {
                corrupt
                    .entry(replica.partition)
                    .or_default()
                    .push((node, replica));
            }
        }
        (corrupt, silent)
    }

    async fn list(&self) -> Result<Listed, Failure> {
        let began = clock::now();
        loop {
            let (corrupt, silent) = self.look().await;
            let lost = |(partition, replicas): (&i32, _)| match without_copy(replicas) {
                Ok((_, leader)) => Ok((*partition, leader.clone())),
                Err(reason) => Err(format!("partition {partition}: {reason}")),
            };
            match silent.map_or_else(|| corrupt.iter().map(lost).collect(), Err) {
                Ok(listed) => return Ok(listed),
                Err(reason) if clock::now() - began >= LIST_WAIT_MAX => {
                    return Err(
                        Failure::failed(format_args!("nothing was discarded: {reason}")).hint(
                            "see `laminarmq cluster health`; --partition selects other partitions",
                        ),
                    );
                }
                Err(_) => clock::pause(POLL_INTERVAL).await,
            }
        }
    }

    /// Returns once all replicas of the listed partitions are whole.
    async fn discard(&self, listed: &Listed) -> Result<(), Failure> {
        let mut fewest = u64::MAX;
        let mut since = clock::now();
        loop {
            let (mut corrupt, mut obstacle) = self.look().await;
            corrupt.retain(|partition, _| listed.contains_key(partition));
            if corrupt.is_empty() && obstacle.is_none() {
                return Ok(());
            }
            for (partition, replicas) in &corrupt {
                let waits =
                    discard_segment(&self.client, replicas, &listed[partition].lost).await?;
                obstacle = obstacle.or(waits.map(|it| format!("partition {partition}: {it}")));
            }
            let segments = corrupt
                .values()
                .flatten()
                .map(|(_, it)| u64::from(it.segments))
                .sum();
            if segments < fewest {
                (fewest, since) = (segments, clock::now());
            } else if clock::now() - since >= PROGRESS_WAIT_MAX {
                let reason = obstacle.unwrap_or_else(|| "the segments are not replaced".to_owned());
                return Err(Failure::failed(format_args!(
                    "not all records were discarded: {reason}"
                ))
                .hint("check the logs of the nodes, and repeat the command"));
            }
            clock::pause(POLL_INTERVAL).await;
        }
    }
}

/// Asks the leader to discard the lost records of one segment. Returns the reason if that has to wait.
async fn discard_segment(
    client: &Client,
    replicas: &Corrupt<'_>,
    listed: &[Range<u64>],
) -> Result<Option<String>, Failure> {
    let (node, leader) = match without_copy(replicas) {
        Ok(found) => found,
        Err(reason) => return Ok(Some(reason)),
    };
    if !is_within(&leader.lost, listed) {
        let what = format_args!(
            "partition {} has lost other records than those that were listed",
            leader.partition
        );
        return Err(Failure::failed(what).hint("repeat the command to list them"));
    }
    let request = Request::Discard {
        topic: leader.topic.clone(),
        partition: leader.partition,
        fingerprint: leader.fingerprint,
    };
    match client.control_at(node, &request).await {
        Ok(()) => Ok(None),
        Err(error) if error.retriable() => Ok(Some(error.to_string())),
        Err(error) => Err(Failure::failed(format_args!(
            "partition {}: {error}",
            leader.partition
        ))),
    }
}

fn is_within(lost: &[Range<u64>], listed: &[Range<u64>]) -> bool {
    let is_listed = |range: &Range<u64>| {
        listed
            .iter()
            .any(|all| all.start <= range.start && range.end <= all.end)
    };
    lost.iter().all(|it| it.is_empty() || is_listed(it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_offsets_are_discarded() {
        let listed = [3..6, 9..12];
        assert!(is_within(&[4..6, 7..7, 9..12], &listed));
        assert!(!is_within(&[3..6, 9..13], &listed));
        assert!(!is_within(&[2..4, 9..12], &listed));
    }
}
