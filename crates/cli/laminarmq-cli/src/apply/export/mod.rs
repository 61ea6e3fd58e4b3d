//! `laminarmq cluster export`: what a cluster has, as a file for `laminarmq apply`.

mod access;
mod defaults;
mod schedules;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use laminarmq_admin::acls::{self, Operation, TOPIC, WILDCARD};
use laminarmq_admin::{Admin, Consent, Doubt, Topic};
use laminarmq_client::Client;
use laminarmq_control::chosen::Chosen;
use laminarmq_control::queues::NewQueue;
use laminarmq_control::queues::configs::ENABLE;
use laminarmq_schema::{Definition, Format};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Out};
use toml::Value;

use self::defaults::{InEffect, MESSAGE_BYTES};
use super::file::flags::Flags;
use super::file::topics::{SCHEMAS, is_managed, is_operational};
use super::state::{State, question};
use crate::BrokerArgs;
use crate::queues::create::SettingArgs;
use crate::registry::{Registry, RegistryArgs};
use crate::topic::typed_setting::readable;
use crate::topic_config::RETENTION_MS;
use crate::transfer::schemas::may_have_own_schemas;

pub(crate) const EXAMPLES: &str = "\
Examples:
  laminarmq cluster export > base.toml
  laminarmq cluster export --schemas schemas > base.toml
  laminarmq cluster export -b kafka:9092 | laminarmq apply - -b laminarmq:9092

It prints the topics, queues, schedules, users, ACLs and quotas as a file for `laminarmq apply`.
Each user gets the name of a variable in place of its password. `laminarmq topic export` writes
records.";

/// The name of a file has at most 255 bytes, with its number and extension.
const STEM_BYTES_MAX: usize = 200;

#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// Also write the latest schemas of the topics into this directory; save the output in the current one
    #[arg(long, value_name = "DIR")]
    schemas: Option<PathBuf>,
    /// Leave out what a file cannot declare, and the topics that you may not describe
    #[arg(long)]
    allow_partial: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    registry: RegistryArgs,
}

/// TOML whose tables and keys keep the order in which they are added.
#[derive(Default)]
struct Document {
    text: String,
    /// What the cluster has and the text lacks.
    omissions: Vec<String>,
}

impl Document {
    /// `what` cannot be declared.
    fn omit(&mut self, what: impl Display) {
        self.omissions.push(format!(
            "{what} is left out, because a file cannot declare it"
        ));
    }

    fn header(&mut self, header: &str) {
        if !self.text.is_empty() {
            self.text.push('\n');
        }
        self.text.push_str(&format!("{header}\n"));
    }

    fn table(&mut self, section: &str, name: &str) {
        self.header(&format!("[{section}.{}]", quoted(name)));
    }

    /// `key` is written as it is.
    fn set(&mut self, key: &str, value: impl Into<Value>) {
        self.text.push_str(&format!("{key} = {}\n", value.into()));
    }

    /// Numbers and booleans get no quotes.
    fn set_typed(&mut self, key: &str, text: &str) {
        match (text.parse::<i64>(), text.parse::<bool>()) {
            (Ok(number), _) => self.set(key, number),
            (_, Ok(is_on)) => self.set(key, is_on),
            _ => self.set(key, text),
        }
    }
}

fn quoted(key: &str) -> String {
    let is_bare = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_');
    if !key.is_empty() && key.chars().all(is_bare) {
        return key.to_owned();
    }
    // The escapes of JSON are valid in a key, unlike the strings of several lines that `Value` writes. JSON has none for DEL.
    let text = serde_json::Value::from(key).to_string();
    text.replace('\u{7f}', "\\u007f")
}

pub(crate) async fn run(args: &ExportArgs) -> Result<(), Failure> {
    let client = args.brokers.connect().await?;
    let state = State::read(&client).await?;
    let mut document = Document::default();
    if may_hide_topics(&client, &state).await {
        document.omissions.push(String::from(
            "the export lacks the topics that you may not describe",
        ));
    }
    let in_effect = InEffect::read(&client, &state).await?;
    let mut schemas = BTreeMap::new();
    if args.schemas.is_some() {
        let mut registry = args.registry.connect(&args.brokers).await?;
        schemas = registry.on_any_node(Registry::latest_versions)?;
    }
    let flags = Flags::<SettingArgs>::default();
    let mut stems = BTreeSet::new();
    let mut topics = Vec::from_iter(state.topics.values());
    topics.sort_by_key(|topic| state.is_queue(&topic.name));
    for topic in topics {
        let name = &topic.name;
        let is_queue = state.is_queue(name);
        let chosen = state
            .chosen
            .get(name)
            .filter(|chosen| !is_queue || chosen.of_group.is_some());
        let chosen = chosen.ok_or_else(|| {
            Failure::failed(format_args!("you may not describe the configs of `{name}`"))
                .hint("an export needs the right describe-configs on all topics, and on the groups of queues")
        })?;
        let mut chosen = chosen.clone();
        // Another cluster may have defaults that delete earlier.
        if let Some((config, value)) = in_effect.keeping(name).filter(|_| !is_queue) {
            chosen
                .configs
                .entry(config.to_owned())
                .or_insert_with(|| value.to_owned());
        }
        let keys = keys(&mut document, topic, &chosen, is_queue.then_some(&flags));
        let subjects = SCHEMAS.map(|(_, ending)| format!("{name}{ending}"));
        let has_schema = subjects.iter().any(|subject| schemas.contains_key(subject));
        if let Some(source) = state.source_of(name)
            && is_usual_for_letters(&keys, in_effect.letter_bytes(source).as_deref())
            && !has_schema
            && !state.schedules.contains_key(name)
        {
            continue;
        }
        document.table(if is_queue { "queues" } else { "topics" }, name);
        for (key, value) in &keys {
            document.set_typed(&quoted(key), value);
        }
        if let Some(directory) = &args.schemas {
            add_schemas(&mut document, name, &mut schemas, directory, &mut stems)?;
        }
        schedules::add(&mut document, &state, name)?;
    }
    access::add(&mut document, &state)?;
    if let Some(subject) = schemas.keys().next() {
        document.omissions.push(format!(
            "subjects that belong to no topic or have references are left out, such as `{subject}`, but `laminarmq schema copy` copies all"
        ));
    }
    check_complete(args, &client, &state, &document).await?;
    let mut out = Out::stdout();
    out.bytes(document.text.as_bytes())?;
    out.flush()
}

/// Fails if the `document` lacks something that the cluster has, unless the user accepts that.
async fn check_complete(
    args: &ExportArgs,
    client: &Client,
    state: &State,
    document: &Document,
) -> Result<(), Failure> {
    if args.schemas.is_none() && may_have_own_schemas(client).await? {
        let doubt = Doubt::new("the export lacks the schemas", Consent::AllowPartial);
        output::resolve(doubt.remedy("add --schemas DIR"), args.allow_partial)?;
    }
    if state.schedules.values().any(|all| !all.is_empty()) {
        output::note(
            "the declared schedules run wherever the export is applied, also those that are paused here",
        );
    }
    for omission in &document.omissions {
        output::resolve(
            Doubt::new(omission, Consent::AllowPartial),
            args.allow_partial,
        )?;
    }
    Ok(())
}

/// A list of topics does not say whether it is complete.
async fn may_hide_topics(admin: &Admin, state: &State) -> bool {
    let asking = acls::explain(admin, question(Operation::Describe, TOPIC, WILDCARD));
    state.has_control
        && asking
            .await
            .is_ok_and(|decision| decision.is_enforced && !decision.is_allowed)
}

/// `flags` are given for a queue.
fn keys(
    document: &mut Document,
    topic: &Topic,
    chosen: &Chosen,
    flags: Option<&Flags<SettingArgs>>,
) -> Vec<(String, String)> {
    let name = &topic.name;
    let mut keys = vec![("partitions".to_owned(), topic.partitions.len().to_string())];
    if !chosen.has_default_replicas {
        keys.push(("replicas".to_owned(), chosen.replicas.to_string()));
    }
    let mut configs = chosen.configs.clone();
    configs.retain(|config, _| !is_operational(config));
    if let Some(flags) = flags {
        let usual = NewQueue::default().topic_configs(name);
        configs.retain(|config, value| usual.get(config) != Some(&*value));
        let mut of_group = chosen.of_group.clone().unwrap_or_default();
        for (key, flag) in flags.all() {
            let config = flag.get_id().as_str();
            let value = configs.remove(config).or_else(|| of_group.remove(config));
            keys.extend(value.map(|value| (key.to_owned(), readable(config, &value))));
        }
        for config in of_group.keys() {
            document.omit(format_args!("the config {config} of the group `{name}`"));
        }
    }
    configs.remove(ENABLE);
    for (config, value) in configs {
        if !is_managed(&config) {
            document.omit(format_args!("the config {config} of `{name}`"));
        } else if config == RETENTION_MS {
            keys.push(("retention".to_owned(), readable(&config, &value)));
        } else {
            keys.push((config.clone(), readable(&config, &value)));
        }
    }
    keys
}

/// Whether the broker would create the queue for dead letters like this by itself.
fn is_usual_for_letters(keys: &[(String, String)], usual_bytes: Option<&str>) -> bool {
    let mut keys = keys.iter();
    keys.all(|(key, value)| {
        (key == MESSAGE_BYTES && usual_bytes == Some(value.as_str()))
            || (key == "partitions" && value == "1")
    })
}

/// The name comes from the broker, and must not lead out of the directory. Some file systems ignore the letter case.
fn file_stem(subject: &str, taken: &mut BTreeSet<String>) -> String {
    let is_plain =
        |letter: &char| letter.is_ascii_alphanumeric() || matches!(letter, '.' | '-' | '_');
    let plain = String::from_iter(subject.chars().filter(is_plain).take(STEM_BYTES_MAX));
    let mut stem = plain.clone();
    let mut number = 1;
    while !taken.insert(stem.to_ascii_lowercase()) {
        number += 1;
        stem = format!("{plain}-{number}");
    }
    stem
}

/// Removes from `schemas` those that it writes.
fn add_schemas(
    document: &mut Document,
    topic: &str,
    schemas: &mut BTreeMap<String, Definition>,
    directory: &Path,
    stems: &mut BTreeSet<String>,
) -> Result<(), Failure> {
    for (key, ending) in SCHEMAS {
        let subject = format!("{topic}{ending}");
        let is_writable = |schema: &&Definition| schema.references.is_empty();
        let Some(schema) = schemas.get(&subject).filter(is_writable) else {
            continue;
        };
        let extension = match schema.format {
            Format::Avro => "avsc",
            Format::Protobuf => "proto",
            Format::Json => "json",
        };
        let path = directory.join(format!("{}.{extension}", file_stem(&subject, stems)));
        let written = fs::create_dir_all(directory).and_then(|()| fs::write(&path, &schema.text));
        written.map_err(|error| {
            Failure::failed(format_args!("cannot write {}: {error}", path.display()))
        })?;
        document.set(key, path.display().to_string());
        schemas.remove(&subject);
    }
    Ok(())
}
