//! `laminarmq topic alter-config`.

use clap::Args;
use laminarmq_client::{Client, Setting, SettingChange};
use laminarmq_control::losses::{ConfigTarget, LossCause};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;
use laminarmq_text::output::table::{Align, Table};
use serde_json::{Value, json};

use super::describe::value_text;
use super::{existing, typed_setting};
use crate::confirm::{ConfirmArgs, Decision};
use crate::tiering::end;
use crate::{BrokerArgs, JsonArgs, losses, names};

pub(super) const EXAMPLES: &str = "\
Examples:
  laminarmq topic alter-config orders -c retention=7d
  laminarmq topic alter-config orders logs -c max.message.bytes=8MiB -c flush=os
  laminarmq topic alter-config orders --unset retention.ms

If a shorter retention or compaction would delete records, it says how many, and asks; without a
terminal it proceeds. Turning off remote.storage.enable deletes the records that are not on the
disks, and needs --yes without a terminal.";

#[derive(Debug, Args)]
pub(crate) struct AlterArgs {
    /// Names of the topics
    #[arg(required = true, value_name = "NAME", value_parser = names::topic)]
    names: Vec<String>,
    /// Topic config to set, such as `retention=7d`; may be repeated
    #[arg(
        short,
        long = "config",
        alias = "set",
        short_alias = 's',
        value_name = "KEY=VALUE",
        value_parser = typed_setting::parse,
        required_unless_present = "unset"
    )]
    configs: Vec<(String, String)>,
    /// Topic config to reset to its default; may be repeated or separated by commas
    #[arg(
        short,
        long,
        aliases = ["delete", "delete-config"],
        short_alias = 'd',
        value_name = "KEY",
        value_delimiter = ','
    )]
    unset: Vec<String>,
    /// Without a terminal, only warn of losses: scripts for Kafka lower a retention in order to delete records
    #[arg(long, hide = true)]
    as_kafka: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    pub(crate) json: JsonArgs,
}

impl AlterArgs {
    fn changes(&self) -> Result<Vec<SettingChange>, Failure> {
        let set = self.configs.iter().map(|(name, value)| SettingChange::Set {
            name: name.clone(),
            value: value.clone(),
        });
        let unset = self.unset.iter().map(|name| SettingChange::Unset {
            name: typed_setting::name_of(name),
        });
        let changes: Vec<_> = set.chain(unset).collect();
        for (at, change) in changes.iter().enumerate() {
            let name = change.name();
            if changes[..at].iter().any(|other| other.name() == name) {
                let what = format_args!("the setting `{name}` is named twice");
                return Err(Failure::usage(what).hint("name it once, with -c or with --unset"));
            }
        }
        Ok(changes)
    }
}

pub(super) async fn run(args: &AlterArgs) -> Result<(), Failure> {
    let requested = args.changes()?;
    let dry_run = args.confirm.dry_run;
    let client = args.brokers.connect().await?;
    let mut out = Out::stdout();
    for (at, topic) in args.names.iter().enumerate() {
        if at > 0 && !args.json.json {
            out.line("")?;
        }
        let mut changes = requested.clone();
        let altered = alter(&client, topic, &mut changes, args, &mut out).await;
        let (before, after) = match altered {
            Ok(altered) => altered,
            Err(failure) => {
                out.flush()?;
                return Err(failure);
            }
        };
        let rows = changes.iter().map(|change| Row {
            change,
            before: find(&before, change),
            after: find(&after, change),
        });
        if args.json.json {
            let settings: Vec<_> = rows.map(|row| row.json(dry_run)).collect();
            out.json(&json!({
                "topic": topic,
                "altered": !dry_run,
                "settings": settings,
            }))?;
            continue;
        }
        let verb = if dry_run { "would alter" } else { "altered" };
        out.line(format_args!("{verb} topic `{topic}`"))?;
        let mut table = Table::new(&[
            ("SETTING", Align::Left),
            ("OLD", Align::Left),
            ("NEW", Align::Left),
            ("SOURCE", Align::Left),
        ]);
        for row in rows {
            table.row(row.cells(dry_run));
        }
        out.table(&table)?;
    }
    out.flush()
}

type Settings = Option<Vec<Setting>>;

/// Returns the configs before and after the change; they are equal if nothing was altered. It may add to `changes`.
async fn alter(
    client: &Client,
    topic: &str,
    changes: &mut Vec<SettingChange>,
    args: &AlterArgs,
    out: &mut Out,
) -> Result<(Settings, Settings), Failure> {
    let dry_run = args.confirm.dry_run;
    let before = client
        .topic_settings(topic)
        .await
        .map_err(existing::failure)?;
    let given = changes.len();
    let ends_tiering = end::is_requested(before.as_deref().unwrap_or_default(), changes);
    confirm_losses(client, topic, &before, changes, args).await?;
    if ends_tiering {
        end::confirm(client, topic, changes, args.confirm, args.json, out).await?;
    }
    let altered = client.alter_topic(topic, changes, dry_run).await;
    altered.map_err(|error| typed_setting::refused_change(error, changes))?;
    if changes.len() > given {
        changes.truncate(given);
        end::withdraw_consent(client, topic, dry_run).await?;
    }
    if ends_tiering && !dry_run {
        end::await_deletion(client, topic).await;
    }
    let after = if dry_run {
        before.clone()
    } else {
        client.topic_settings(topic).await?
    };
    Ok((before, after))
}

/// Fails if the changes would delete records or endanger jobs, unless the user accepts that.
async fn confirm_losses(
    client: &Client,
    topic: &str,
    before: &Settings,
    changes: &[SettingChange],
    args: &AlterArgs,
) -> Result<(), Failure> {
    let confirm = args.confirm;
    let plan = losses::plan_change(client, ConfigTarget::Topic(topic.to_owned()), changes).await;
    let mut shown = plan.clone();
    // The end of tiering has a question of its own.
    shown
        .losses
        .retain(|_, loss| !loss.causes.iter().eq(&[LossCause::EndOfTier]));
    let mut effects = losses::describe_plan(&shown);
    let question = if effects.is_empty() {
        "Change the configs?"
    } else {
        losses::CONFIG_QUESTION
    };
    let rows = changes.iter().map(|change| Row {
        change,
        before: find(before, change),
        after: None,
    });
    let on_jobs = rows.filter_map(|row| row.effect_on_jobs());
    effects.extend(on_jobs.map(|effect| format!("topic `{topic}`: {effect}")));
    let decision = if args.as_kafka {
        confirm.warn_and_ask(&effects, question)
    } else {
        confirm.require_consent(&effects, question)
    };
    if decision == Decision::Declined {
        let what = format_args!("topic `{topic}` was not changed");
        return Err(Failure::failed(what).hint("to accept that, repeat the command with --yes"));
    }
    if confirm.asks_of_losses() && !shown.losses.is_empty() {
        losses::check_unchanged(client, &plan).await?;
    }
    Ok(())
}

fn find<'a>(settings: &'a Settings, change: &SettingChange) -> Option<&'a Setting> {
    let mut settings = settings.as_ref()?.iter();
    settings.find(|setting| setting.name == change.name())
}

/// What a change of a queue means for the jobs that it has.
pub(crate) fn effect_on_jobs(
    config: &str,
    before: &str,
    wanted: Option<&str>,
) -> Option<&'static str> {
    let becomes =
        |value: &str| wanted.is_some_and(|wanted| wanted.trim().eq_ignore_ascii_case(value));
    match (config, before) {
        ("queue.enable", "true") if !becomes("true") => Some(
            "without queue.enable, retention also deletes unfinished jobs, and failed ones are dropped",
        ),
        ("queue.partitioner", before) if !becomes(before) => Some(
            "if senders now hash keys differently, new jobs can run before unfinished ones with their key; change the partitioner while the queue is empty",
        ),
        ("queue.order", "none") if becomes("key") => Some(
            "jobs that are unfinished now may be delivered out of order, and without their delays",
        ),
        _ => None,
    }
}

/// One change and its effect, if the broker reports it.
struct Row<'a> {
    change: &'a SettingChange,
    before: Option<&'a Setting>,
    after: Option<&'a Setting>,
}

impl Row<'_> {
    /// The requested value, if the broker does not report the effective one (yet).
    fn wanted(&self) -> Option<&str> {
        match self.change {
            SettingChange::Set { value, .. } => Some(value),
            SettingChange::Unset { .. } => None,
        }
    }

    fn effect_on_jobs(&self) -> Option<&'static str> {
        effect_on_jobs(
            self.change.name(),
            self.before?.value.as_deref()?,
            self.wanted(),
        )
    }

    fn cells(&self, dry_run: bool) -> [String; 4] {
        let dash = || String::from("-");
        let before = self.before.map_or_else(dash, value_text);
        let (after, source) = match (self.wanted(), self.after) {
            (_, Some(after)) if !dry_run => (value_text(after), after.source.name()),
            (Some(wanted), _) => (wanted.to_owned(), "topic"),
            (None, _) => (String::from("(default)"), "-"),
        };
        let name = self.change.name().to_owned();
        [name, before, after, String::from(source)]
    }

    fn json(&self, dry_run: bool) -> Value {
        let after = self.after.filter(|_| !dry_run);
        json!({
            "name": self.change.name(),
            "old": self.before.and_then(|setting| setting.value.as_deref()),
            "new": match after {
                Some(setting) => setting.value.as_deref(),
                None => self.wanted(),
            },
            "source": after.map(|setting| setting.source.name()),
        })
    }
}
