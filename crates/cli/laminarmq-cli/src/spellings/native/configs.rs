//! `kafka-configs` for topics, brokers, loggers and groups.

use clap::{Args, ValueEnum};
use laminarmq_client::{Client, ClientError, Node, SettingChange};
use laminarmq_control::losses::ConfigTarget;
use laminarmq_kafka::messages::describe_configs::{
    DescribeConfigsResource, DescribeConfigsResourceResult,
};
use laminarmq_kafka::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use laminarmq_kafka::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};
use laminarmq_kafka::{ErrorCode, Request};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::Out;

use super::nodes;
use crate::confirm::ConfirmArgs;
use crate::{BrokerArgs, losses};

/// Operations of a change, in the protocol.
const SET: i8 = 0;
const DELETE: i8 = 1;

/// The sources of a value, by their number in the protocol.
const SOURCES: [&str; 9] = [
    "UNKNOWN",
    "DYNAMIC_TOPIC_CONFIG",
    "DYNAMIC_BROKER_CONFIG",
    "DYNAMIC_DEFAULT_BROKER_CONFIG",
    "STATIC_BROKER_CONFIG",
    "DEFAULT_CONFIG",
    "DYNAMIC_BROKER_LOGGER_CONFIG",
    "DYNAMIC_CLIENT_METRICS_CONFIG",
    "DYNAMIC_GROUP_CONFIG",
];

#[derive(Debug, Args)]
pub(super) struct ConfigsArgs {
    /// Print the configs that are set
    #[arg(long, conflicts_with_all = ["config", "delete_config"])]
    describe: bool,
    /// Change configs
    #[arg(long, required_unless_present = "describe")]
    alter: bool,
    /// Also print inherited configs and defaults
    #[arg(long)]
    all: bool,
    /// What has the configs
    #[arg(long, value_name = "TYPE", default_value = "topics")]
    entity_type: Kind,
    /// The topic, the group, or the id of the node [default: all]
    #[arg(long, alias = "topic", value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    entity_name: Option<String>,
    /// The defaults of all nodes
    #[arg(long, conflicts_with = "entity_name")]
    entity_default: bool,
    /// Config to set; --add-config takes several, separated by commas
    #[arg(short, value_name = "KEY=VALUE", value_parser = assignment)]
    config: Vec<(String, String)>,
    /// Configs to reset
    #[arg(long, value_name = "KEY", value_delimiter = ',')]
    delete_config: Vec<String>,
    /// Do not ask if the change deletes records
    #[arg(short, long, alias = "force")]
    yes: bool,
    #[command(flatten)]
    brokers: BrokerArgs,
}

/// The discriminants are the resource types of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Kind {
    #[value(alias = "topic")]
    Topics = 2,
    #[value(alias = "broker")]
    Brokers = 4,
    BrokerLoggers = 8,
    Groups = 32,
}

fn assignment(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("want KEY=VALUE")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

/// What has configs.
struct Entity {
    kind: Kind,
    /// Empty for the defaults of all nodes.
    name: String,
    /// The node that requests must be sent to.
    node: Option<Node>,
}

impl Entity {
    fn title(&self) -> String {
        let noun = match self.kind {
            Kind::Brokers if self.name.is_empty() => return String::from("brokers in the cluster"),
            Kind::Topics => "topic",
            Kind::Brokers => "broker",
            Kind::BrokerLoggers => "broker-logger",
            Kind::Groups => "group",
        };
        format!("{noun} {}", self.name)
    }

    /// Whether a value from this source is set for the entity itself.
    fn owns(&self, source: i8) -> bool {
        match self.kind {
            Kind::Topics => source == 1,
            Kind::Brokers if self.name.is_empty() => source == 3,
            Kind::Brokers => source == 2,
            Kind::BrokerLoggers => true,
            Kind::Groups => source == 8,
        }
    }

    async fn ask<R: Request>(
        &self,
        client: &Client,
        request: &R,
    ) -> Result<R::Response, ClientError> {
        match &self.node {
            Some(node) => client.ask_node(node, request).await,
            None => client.ask(request).await,
        }
    }

    fn check(
        &self,
        verb: &str,
        code: ErrorCode,
        message: Option<String>,
    ) -> Result<(), ClientError> {
        match code {
            ErrorCode::NONE => Ok(()),
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
                Err(ClientError::NoSuchTopic(self.name.clone()))
            }
            code => {
                let what = format!("cannot {verb} the configs of {}", self.title());
                Err(ClientError::refused(what, code, message))
            }
        }
    }
}

pub(super) async fn run(args: &ConfigsArgs) -> Result<(), Failure> {
    if args.entity_default && args.entity_type != Kind::Brokers {
        return Err(Failure::usage(
            "--entity-default needs --entity-type brokers",
        ));
    }
    if args.alter && args.entity_name.is_none() && !args.entity_default {
        return Err(Failure::usage(
            "--alter needs --entity-name or --entity-default",
        ));
    }
    if args.alter && args.config.is_empty() && args.delete_config.is_empty() {
        return Err(Failure::usage(
            "--alter needs --add-config or --delete-config",
        ));
    }
    let client = args.brokers.connect().await?;
    let mut out = Out::stdout();
    for entity in entities(&client, args).await? {
        if args.alter {
            confirm_losses(&client, &entity, args, &mut out).await?;
            alter(&client, &entity, args).await?;
            let default = if args.entity_default { "default " } else { "" };
            out.line(format_args!(
                "Completed updating {default}config for {}.",
                entity.title()
            ))?;
        } else {
            describe(&client, &entity, args.all, &mut out).await?;
        }
    }
    out.flush()
}

async fn entities(client: &Client, args: &ConfigsArgs) -> Result<Vec<Entity>, Failure> {
    let kind = args.entity_type;
    let named = |name| Entity {
        kind,
        name,
        node: None,
    };
    let of_node = |node: Node| Entity {
        kind,
        name: node.id.to_string(),
        node: Some(node),
    };
    Ok(match (kind, &args.entity_name) {
        _ if args.entity_default => vec![named(String::new())],
        (Kind::Topics | Kind::Groups, Some(name)) => vec![named(name.clone())],
        (Kind::Topics, None) => client
            .topics()
            .await?
            .into_iter()
            .map(|it| named(it.name))
            .collect(),
        (Kind::Groups, None) => client
            .groups()
            .await?
            .groups
            .into_iter()
            .map(|it| named(it.name))
            .collect(),
        (Kind::Brokers | Kind::BrokerLoggers, Some(name)) => {
            let id = name.parse();
            let id =
                id.map_err(|_| Failure::usage(format_args!("`{name}` is not the id of a node")))?;
            nodes(client, &[id])
                .await?
                .into_iter()
                .map(of_node)
                .collect()
        }
        (Kind::Brokers | Kind::BrokerLoggers, None) => {
            let defaults = (kind == Kind::Brokers).then(|| named(String::new()));
            nodes(client, &[])
                .await?
                .into_iter()
                .map(of_node)
                .chain(defaults)
                .collect()
        }
    })
}

/// Fails if the change would delete records, and the user declines.
async fn confirm_losses(
    client: &Client,
    entity: &Entity,
    args: &ConfigsArgs,
    out: &mut Out,
) -> Result<(), Failure> {
    let node = entity.node.as_ref().map(|node| node.id.unsigned_abs());
    let target = match entity.kind {
        Kind::Topics => ConfigTarget::Topic(entity.name.clone()),
        Kind::Brokers => ConfigTarget::Defaults(node),
        Kind::BrokerLoggers | Kind::Groups => return Ok(()),
    };
    let set = args.config.iter().map(|(name, value)| SettingChange::Set {
        name: name.clone(),
        value: value.clone(),
    });
    let unset = args.delete_config.iter().map(|name| SettingChange::Unset {
        name: name.trim().to_owned(),
    });
    let plan = losses::plan_change(client, target, &Vec::from_iter(set.chain(unset))).await;
    let confirm = ConfirmArgs {
        yes: args.yes,
        dry_run: false,
    };
    // Scripts for Kafka lower a retention in order to delete records, and have no flag for that.
    let decision = confirm.warn_and_ask(&losses::describe_plan(&plan), losses::CONFIG_QUESTION);
    decision.finish("delete these records", out)?;
    if confirm.asks_of_losses() && !plan.losses.is_empty() {
        losses::check_unchanged(client, &plan).await?;
    }
    Ok(())
}

async fn alter(client: &Client, entity: &Entity, args: &ConfigsArgs) -> Result<(), ClientError> {
    let change = |name: &str, config_operation, value| AlterableConfig {
        name: name.trim().to_owned(),
        config_operation,
        value,
    };
    let set = args
        .config
        .iter()
        .map(|(name, value)| change(name, SET, Some(value.clone())));
    let deleted = args
        .delete_config
        .iter()
        .map(|name| change(name, DELETE, None));
    let request = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: entity.kind as i8,
            resource_name: entity.name.clone(),
            configs: set.chain(deleted).collect(),
        }],
        validate_only: false,
    };
    match entity.ask(client, &request).await?.responses.pop() {
        Some(result) => entity.check("alter", result.error_code, result.error_message),
        None => entity.check("alter", ErrorCode::UNKNOWN_SERVER_ERROR, None),
    }
}

async fn describe(
    client: &Client,
    entity: &Entity,
    all: bool,
    out: &mut Out,
) -> Result<(), Failure> {
    let request = DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            resource_type: entity.kind as i8,
            resource_name: entity.name.clone(),
            configuration_keys: None,
        }],
        include_synonyms: true,
        include_documentation: false,
    };
    let Some(mut result) = entity.ask(client, &request).await?.results.pop() else {
        return Ok(entity.check("describe", ErrorCode::UNKNOWN_SERVER_ERROR, None)?);
    };
    entity.check("describe", result.error_code, result.error_message)?;
    let which = match (entity.name.is_empty(), all) {
        (true, _) => "Default",
        (false, true) => "All",
        (false, false) => "Dynamic",
    };
    out.line(format_args!("{which} configs for {} are:", entity.title()))?;
    result
        .configs
        .retain(|config| all || entity.owns(config.config_source));
    result.configs.sort_by(|a, b| a.name.cmp(&b.name));
    result
        .configs
        .iter()
        .try_for_each(|config| out.line(line(config)))
}

fn line(config: &DescribeConfigsResourceResult) -> String {
    let synonyms = config.synonyms.iter().map(|synonym| {
        let source = usize::try_from(synonym.source)
            .ok()
            .and_then(|at| SOURCES.get(at));
        let value = synonym.value.as_deref().unwrap_or("null");
        format!("{}:{}={value}", source.unwrap_or(&SOURCES[0]), synonym.name)
    });
    format!(
        "  {}={} sensitive={} synonyms={{{}}}",
        config.name,
        config.value.as_deref().unwrap_or("null"),
        config.is_sensitive,
        synonyms.collect::<Vec<_>>().join(", ")
    )
}
