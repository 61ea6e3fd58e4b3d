//! `laminarmq config`: the settings of `serve`.

use clap::{Args, Subcommand};
use laminarmq_broker::ConfigError;
use laminarmq_cli::JsonArgs;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Harmless, Out};
use serde_json::{Value, json};

use crate::config::{Resolved, ServeFlags, reference};

const EXAMPLES: &str = "\
Examples:
  laminarmq config show                          the effective settings of `serve`
  laminarmq config show --listen 0.0.0.0:9092    the same with a flag of `serve`
  LAMINARMQ_SHARDS=2 laminarmq config show       the same with an environment variable
  laminarmq config show --kafka-env              also what becomes of each of Kafka's variables

A value comes from a flag, else the environment, else the file, else Kafka's settings, else the default.
The file is flat TOML: `listen = \"localhost:9092\"`.";

const EXAMPLE_EXAMPLES: &str = "\
Examples:
  laminarmq config example > laminarmq.toml      the file that `serve` reads in this directory
  laminarmq config show                          check it after a change";

#[derive(Debug, Subcommand)]
pub(super) enum ConfigCommand {
    /// Print every setting, its value and the source of the value
    #[command(after_help = EXAMPLES)]
    Show(ShowArgs),
    /// Print a settings file with every setting as a comment
    #[command(after_help = EXAMPLE_EXAMPLES)]
    Example(JsonArgs),
}

#[derive(Debug, Args)]
pub(super) struct ShowArgs {
    #[command(flatten)]
    json: JsonArgs,
    #[command(flatten)]
    flags: ServeFlags,
}

impl ConfigCommand {
    pub(super) fn json(&self) -> bool {
        match self {
            Self::Show(args) => args.json.json,
            Self::Example(args) => args.json,
        }
    }
}

pub(super) fn run(command: &ConfigCommand) -> Result<(), Failure> {
    match command {
        ConfigCommand::Show(args) => show(args),
        ConfigCommand::Example(args) => example(*args),
    }
}

fn example(args: JsonArgs) -> Result<(), Failure> {
    let file = reference::example_file();
    let mut out = Out::stdout();
    if args.json {
        out.json(&json!({ "toml": file }))?;
    } else {
        out.bytes(file.as_bytes())?;
    }
    out.flush()
}

fn show(args: &ShowArgs) -> Result<(), Failure> {
    let resolved = Resolved::load(&args.flags)?;
    let mut out = Out::stdout();
    if args.json.json {
        out.json(&as_json(&resolved))?;
    } else {
        out.table(&as_table(&resolved))?;
        if !resolved.kafka.rows.is_empty() {
            out.line("")?;
            out.table(&kafka_table(&resolved))?;
        }
    }
    let flushed = out.flush();
    // After the table, which is longer than a screen.
    for warning in &resolved.warnings {
        output::warn(Harmless::Advice, warning);
    }
    resolved.check_kafka_settings()?;
    if let Err(error @ (ConfigError::Security(_) | ConfigError::Backup(_))) =
        resolved.settings.broker.validate()
    {
        output::warn(Harmless::Advice, error);
    }
    flushed
}

fn as_table(resolved: &Resolved) -> Table {
    let mut table = Table::new(&[
        ("SETTING", Align::Left),
        ("VALUE", Align::Left),
        ("SOURCE", Align::Left),
    ]);
    for entry in &resolved.entries {
        table.row([
            entry.setting.name.to_owned(),
            entry
                .setting
                .text(&resolved.settings)
                .unwrap_or_else(|| String::from("-")),
            entry.source.to_string(),
        ]);
    }
    table
}

fn kafka_table(resolved: &Resolved) -> Table {
    let mut table = Table::new(&[
        ("KAFKA-SETTING", Align::Left),
        ("IS", Align::Left),
        ("EFFECT", Align::Left),
    ]);
    for (origin, row) in &resolved.kafka.rows {
        table.row([
            origin.clone(),
            row.treatment.word().to_owned(),
            row.explanation(),
        ]);
    }
    table
}

fn as_json(resolved: &Resolved) -> Value {
    let entries = resolved.entries.iter().map(|entry| {
        json!({
            "name": entry.setting.name,
            "value": entry.setting.json(&resolved.settings),
            "source": entry.source.word(),
            "from": entry.source.to_string(),
            "variable": entry.setting.environment(),
            "help": entry.setting.help,
        })
    });
    // Their values may be secrets.
    let of_kafka = resolved.kafka.rows.iter().map(|(origin, row)| {
        json!({ "name": origin, "value": null, "source": "kafka", "treatment": row.treatment.word(), "help": row.explanation() })
    });
    Value::Array(entries.chain(of_kafka).collect())
}
