//! `laminarmq quota`: limits of bytes and requests, for users and client ids.

pub(super) mod entity;

use clap::{Args, Subcommand};
use laminarmq_admin::quotas::{self, CONSUME, PRODUCE, Quota, REQUESTS};
use laminarmq_client::Client;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Out};
use serde_json::Value;

use self::entity::EntityArgs;
use super::{BrokerArgs, JsonArgs, rate};
use crate::values::quantity;

/// The protocol has floats, which are exact up to here.
const BYTES_MAX: u64 = 1 << 53;

/// What a quota can limit.
#[derive(Clone, Copy)]
pub(super) struct Limit {
    pub(super) flag: &'static str,
    /// In Kafka's protocol.
    pub(super) name: &'static str,
    pub(super) parse: fn(&str) -> Result<f64, String>,
    /// The reverse of `parse`.
    pub(super) print: fn(f64) -> String,
}

pub(super) const LIMITS: [Limit; 3] = [
    Limit {
        flag: "produce",
        name: PRODUCE,
        parse: parse_byte_rate,
        print: exact_byte_rate,
    },
    Limit {
        flag: "consume",
        name: CONSUME,
        parse: parse_byte_rate,
        print: exact_byte_rate,
    },
    Limit {
        flag: "request-percent",
        name: REQUESTS,
        parse: parse_percent,
        print: |percent| percent.to_string(),
    },
];

const SET_EXAMPLES: &str = "\
Examples:
  laminarmq quota set --principal shop --produce 10MB --consume 20MB
  laminarmq quota set --default-principal --produce 1MB         each other user
  laminarmq quota set --client-id backfill --consume 5MB        works without logins too
  laminarmq quota set --principal shop --client-id report --request-percent 50

Limits apply on each node separately, and all connections of the user or client id share them. Limits
that are not given stay as they are. A quota of a user comes before one of a client id. Clients choose
their ids themselves, so only the quota of a user holds against their will.";

const LIST_EXAMPLES: &str = "\
Examples:
  laminarmq quota list
  laminarmq quota list --principal shop --json";

const DELETE_EXAMPLES: &str = "\
Examples:
  laminarmq quota delete --principal shop                all its limits
  laminarmq quota delete --principal shop --produce      only this one
  laminarmq quota delete --default-client-id";

#[derive(Debug, Args)]
pub(super) struct QuotaArgs {
    #[command(subcommand)]
    command: QuotaCommand,
}

#[derive(Debug, Subcommand)]
enum QuotaCommand {
    /// Set limits for a user, a client id or both
    #[command(after_help = SET_EXAMPLES, aliases = ["create", "add", "alter"])]
    Set(SetArgs),
    /// List the quotas
    #[command(after_help = LIST_EXAMPLES, aliases = ["ls", "describe"])]
    List(Common),
    /// Delete the limits of a user, a client id or both
    #[command(after_help = DELETE_EXAMPLES, aliases = ["rm", "remove"])]
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
struct Common {
    #[command(flatten)]
    entity: EntityArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    json: JsonArgs,
}

#[derive(Debug, Args)]
struct SetArgs {
    /// Bytes per second that it may write, such as 10MB
    #[arg(long, value_name = "SIZE", value_parser = parse_byte_rate)]
    produce: Option<f64>,
    /// Bytes per second that it may read
    #[arg(long, value_name = "SIZE", value_parser = parse_byte_rate)]
    consume: Option<f64>,
    /// Time that its requests may take, in percent of one thread
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent)]
    request_percent: Option<f64>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
struct DeleteArgs {
    /// Delete the limit of written bytes [default: all limits]
    #[arg(long)]
    produce: bool,
    /// Delete the limit of read bytes
    #[arg(long)]
    consume: bool,
    /// Delete the limit of the time of requests
    #[arg(long)]
    request_percent: bool,
    #[command(flatten)]
    common: Common,
}

impl Common {
    /// `--user NAME` in place of `--principal NAME` is a login without a password, which is a usage error.
    async fn connect(&self) -> Result<Client, Failure> {
        let has_user = self.entity.entity().user.is_some();
        self.brokers
            .connect()
            .await
            .map_err(|failure| match failure {
                Failure::Usage(_) if !has_user => {
                    failure.also("the user of a quota is --principal, not --user")
                }
                _ => failure,
            })
    }
}

impl QuotaArgs {
    pub(super) fn json(&self) -> bool {
        match &self.command {
            QuotaCommand::Set(SetArgs { common, .. })
            | QuotaCommand::List(common)
            | QuotaCommand::Delete(DeleteArgs { common, .. }) => common.json.json,
        }
    }
}

pub(super) async fn run(args: QuotaArgs) -> Result<(), Failure> {
    match &args.command {
        QuotaCommand::Set(args) => set(args).await,
        QuotaCommand::List(args) => list(args).await,
        QuotaCommand::Delete(args) => delete(args).await,
    }
}

async fn set(args: &SetArgs) -> Result<(), Failure> {
    let entity = args.common.entity.required()?;
    let mut changes = vec![
        (PRODUCE, args.produce),
        (CONSUME, args.consume),
        (REQUESTS, args.request_percent),
    ];
    changes.retain(|(_, value)| value.is_some());
    if changes.is_empty() {
        return Err(Failure::usage("no limit is given")
            .hint("add --produce, --consume or --request-percent, for example `--produce 10MB`"));
    }
    let client = args.common.connect().await?;
    let quota = quotas::alter(&client, entity, &changes).await?;
    let mut out = Out::stdout();
    if args.common.json.json {
        out.json(&json(&quota))?;
    } else {
        let limits = changes
            .iter()
            .map(|(key, it)| format!("{key}={}", text(key, *it)));
        let limits = limits.collect::<Vec<_>>().join(", ");
        out.line(format_args!("set {limits} for {}", quota.entity))?;
    }
    out.flush()
}

async fn list(args: &Common) -> Result<(), Failure> {
    let client = args.connect().await?;
    let quotas = quotas::describe(&client, &args.entity.entity()).await?;
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&quotas.iter().map(json).collect())?;
    } else if quotas.is_empty() {
        output::note("no quotas found; `laminarmq quota set` creates one");
    } else {
        out.table(&table(&quotas))?;
    }
    out.flush()
}

async fn delete(args: &DeleteArgs) -> Result<(), Failure> {
    let entity = args.common.entity.required()?;
    let chosen = [
        (PRODUCE, args.produce),
        (CONSUME, args.consume),
        (REQUESTS, args.request_percent),
    ];
    let keys = Vec::from_iter(
        chosen
            .into_iter()
            .filter_map(|(key, is_chosen)| is_chosen.then_some(key)),
    );
    let client = args.common.connect().await?;
    let plan = quotas::plan_delete(&client, entity, &keys).await?;
    let quota = &plan.quota;
    if quota.values.is_empty() {
        let what = format!("there is no such quota for {}", quota.entity);
        return Err(Failure::failed(what).hint("`laminarmq quota list` shows the quotas"));
    }
    plan.apply(&client).await?;
    let keys = Vec::from_iter(quota.values.keys().map(String::as_str));
    let mut out = Out::stdout();
    if args.common.json.json {
        let mut json = entity::json(&quota.entity);
        json.insert("deleted".to_owned(), keys.into());
        out.json(&Value::Object(json))?;
    } else {
        let keys = keys.join(", ");
        out.line(format_args!("deleted {keys} for {}", quota.entity))?;
    }
    out.flush()
}

fn json(quota: &Quota) -> Value {
    let mut json = entity::json(&quota.entity);
    let value = |key: &str| quota.values.get(key).copied();
    for key in [PRODUCE, CONSUME] {
        json.insert(key.to_owned(), value(key).map(whole).into());
    }
    json.insert(REQUESTS.to_owned(), value(REQUESTS).into());
    Value::Object(json)
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "it saturates"
)]
fn whole(bytes: f64) -> u64 {
    bytes.round() as u64
}

fn table(quotas: &[Quota]) -> Table {
    let mut table = Table::new(&[
        ("PRINCIPAL", Align::Left),
        ("CLIENT-ID", Align::Left),
        ("PRODUCE", Align::Right),
        ("CONSUME", Align::Right),
        ("REQUESTS", Align::Right),
    ]);
    for quota in quotas {
        let limits = [PRODUCE, CONSUME, REQUESTS].map(|it| text(it, quota.values.get(it).copied()));
        table.row(entity::cells(&quota.entity).into_iter().chain(limits));
    }
    table
}

fn text(key: &str, value: Option<f64>) -> String {
    match (key, value) {
        (REQUESTS, Some(percent)) => format!("{percent}%"),
        _ => rate::bytes_text(value.map(whole)),
    }
}

fn parse_byte_rate(text: &str) -> Result<f64, String> {
    let size = text.trim().strip_suffix("/s").unwrap_or(text);
    match quantity::parse_bytes(size)? {
        0 => Err("a limit must be above 0; `laminarmq quota delete` removes one".to_owned()),
        bytes @ ..=BYTES_MAX => Ok(bytes as f64),
        _ => Err(format!("`{text}` is too large")),
    }
}

fn exact_byte_rate(rate: f64) -> String {
    let whole = rate.to_string().parse();
    whole.map_or_else(|_| rate.to_string(), quantity::exact_bytes)
}

fn parse_percent(text: &str) -> Result<f64, String> {
    let number = text.trim().trim_end_matches('%').trim_end().parse::<f64>();
    let number = number.ok().filter(|it| it.is_finite() && *it > 0.0);
    number.ok_or_else(|| format!("`{text}` is not a percentage above 0 (want e.g. 50, 0.5, 200)"))
}
