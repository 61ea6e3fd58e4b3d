//! `laminarmq queue create`.

use clap::Args;
use laminarmq_control::queues::{
    NewQueue, Order, QUEUE_PARTITIONER, QueueAction, QueueError, configs,
};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use serde_json::json;

use super::options::OptionArgs;
use super::target::Target;
use crate::topic::typed_setting;
use crate::topic_config::Configs;

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq queue create mails
  laminarmq queue create mails --max-deliveries 10 --backoff 10s --max-backoff 1h
  laminarmq queue create payments --order key      one job of each key at a time, in their order
  laminarmq queue create calls --rate 10/s         at most ten deliveries a second
  laminarmq queue create uploads --max-bytes 10GiB -c max.message.bytes=2MiB

A job stays until a worker accepts it, it is among the dead letters in `dlq.NAME`, or you remove it.
A queue is a topic and a share group of the same name. One partition serves many workers.";

// They are also the keys of a queue in the files of `laminarmq apply`. The id of each flag is the config that stores it.
#[derive(Debug, Args)]
pub(crate) struct SettingArgs {
    #[command(flatten)]
    options: OptionArgs,
    /// With `key`, a job waits until all earlier ones with its key are finished
    #[arg(id = configs::ORDER, long = "order", value_name = "none|key", default_value = "none", value_parser = parse_order)]
    order: Order,
    /// Hash of keys that all senders must use: `murmur2` (Java), `crc32` (librdkafka), `fnv1a` (Sarama), or `any` [default: learned]
    #[arg(id = QUEUE_PARTITIONER, long = "partitioner", value_name = "NAME")]
    partitioner: Option<String>,
}

impl SettingArgs {
    pub(crate) fn queue(
        &self,
        partitions: Option<i32>,
        replicas: Option<i16>,
        mut configs: Configs,
    ) -> NewQueue {
        let partitioner = self.partitioner.clone();
        configs.extend(partitioner.map(|name| (QUEUE_PARTITIONER.to_owned(), name)));
        NewQueue {
            partitions,
            replicas,
            order: self.order,
            options: self.options.values(),
            configs,
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    settings: SettingArgs,
    /// Number of partitions [default: the broker's]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// Replicas of each partition [default: the broker's]
    #[arg(short, long, alias = "replication-factor", value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    replicas: Option<i16>,
    /// Topic config, such as `max.message.bytes=2MiB`; may be repeated
    #[arg(short, long = "config", value_name = "KEY=VALUE", value_parser = typed_setting::parse)]
    configs: Vec<(String, String)>,
    /// Succeed if the queue already exists; it keeps its configs
    #[arg(long)]
    if_not_exists: bool,
    #[command(flatten)]
    pub(super) target: Target,
}

fn parse_order(text: &str) -> Result<Order, String> {
    match text {
        "none" => Ok(Order::None),
        "key" => Ok(Order::Key),
        _ => Err(format!("`{text}` is neither `none` nor `key`")),
    }
}

pub(super) async fn run(args: &CreateArgs) -> Result<(), Failure> {
    let queue = args.target.connect().await?;
    let configs = args.configs.iter().cloned().collect();
    let new = args.settings.queue(args.partitions, args.replicas, configs);
    let is_created = match queue.change(QueueAction::Create(new)).await {
        Err(QueueError::Exists) if args.if_not_exists => false,
        result => queue.explain(result).await.map(|()| true)?,
    };
    crate::topic::two_replicas::warn(&queue.client.cluster, args.replicas.unwrap_or(0)).await;
    let mut out = Out::stdout();
    let name = &queue.name;
    if args.target.json.json {
        out.json(&json!({ "queue": name, "created": is_created }))?;
    } else if is_created {
        out.line(format_args!("created queue `{name}`"))?;
    } else {
        out.line(format_args!("queue `{name}` already exists"))?;
    }
    out.flush()
}
