//! `laminarmq schema`: the subjects and versions of a schema registry.

mod config;
pub(super) mod copy;
pub(super) mod file;

use clap::{Args, Subcommand};
use laminarmq_schema::{Definition, Format};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::page::Page;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{Out, human};
use serde_json::{Value, json};

use self::config::ConfigArgs;
use self::file::FileArgs;
use super::confirm::ConfirmArgs;
use super::registry::{Registered, Registry, RegistryArgs, SourceArgs, segment};
use super::{BrokerArgs, JsonArgs};

const LIST_EXAMPLES: &str = "\
Examples:
  laminarmq schema list
  laminarmq schema list orders-value    all versions of a subject";
const GET_EXAMPLES: &str = "\
Examples:
  laminarmq schema get orders-value
  laminarmq schema get orders-value --version 1
  laminarmq schema get --id 7";
const REGISTER_EXAMPLES: &str = "\
Examples:
  laminarmq schema register orders-value order.avsc
  laminarmq schema register orders-value order.proto --reference common.proto=common:1

The values of the topic `orders` have the subject `orders-value`, and its keys `orders-key`.";
const CHECK_EXAMPLES: &str = "\
Examples:
  laminarmq schema check orders-value order.avsc

Exit code 0: the compatibility level of the subject allows the schema.";
const DELETE_EXAMPLES: &str = "\
Examples:
  laminarmq schema delete orders-value --version 1
  laminarmq schema delete orders-value --permanent --yes";
const CONFIG_EXAMPLES: &str = "\
Examples:
  laminarmq schema config
  laminarmq schema config orders-value --compatibility FULL
  laminarmq schema config --mode READONLY";
const COPY_EXAMPLES: &str = "\
Examples:
  laminarmq schema copy --from http://registry:8081

Copies all subjects with their ids, version numbers and settings. Run it again to copy
what was registered since.";

#[derive(Debug, Subcommand)]
pub(super) enum SchemaCommand {
    /// List the subjects with their latest versions, or the versions of one
    #[command(after_help = LIST_EXAMPLES, visible_alias = "ls")]
    List {
        /// The subject [default: all]
        subject: Option<String>,
        #[command(flatten)]
        common: Common,
    },
    /// Print a schema
    #[command(after_help = GET_EXAMPLES)]
    Get {
        /// The subject
        #[arg(required_unless_present = "id")]
        subject: Option<String>,
        /// The version [default: the latest]
        #[arg(long, value_name = "N")]
        version: Option<i32>,
        /// The schema with this id
        #[arg(long, value_name = "ID", conflicts_with_all = ["subject", "version"])]
        id: Option<u32>,
        #[command(flatten)]
        common: Common,
    },
    /// Add a schema to a subject, if it is compatible
    #[command(after_help = REGISTER_EXAMPLES)]
    Register {
        #[command(flatten)]
        file: FileArgs,
        /// First set the level of the subject: NONE, or BACKWARD, FORWARD or FULL with or without _TRANSITIVE
        #[arg(long, value_name = "LEVEL")]
        compatibility: Option<String>,
        #[command(flatten)]
        common: Common,
    },
    /// Check whether a schema is compatible with a subject
    #[command(after_help = CHECK_EXAMPLES)]
    Check {
        #[command(flatten)]
        file: FileArgs,
        #[command(flatten)]
        common: Common,
    },
    /// Delete a subject, or one version
    #[command(after_help = DELETE_EXAMPLES)]
    Delete {
        #[command(flatten)]
        deletion: DeleteArgs,
        #[command(flatten)]
        common: Common,
    },
    /// Show or set the compatibility level and the mode
    #[command(after_help = CONFIG_EXAMPLES)]
    Config {
        #[command(flatten)]
        config: ConfigArgs,
        #[command(flatten)]
        common: Common,
    },
    /// Copy the schemas of another registry, with their ids
    #[command(after_help = COPY_EXAMPLES)]
    Copy {
        #[command(flatten)]
        source: SourceArgs,
        #[command(flatten)]
        common: Common,
    },
}

#[derive(Debug, Args)]
pub(super) struct Common {
    #[command(flatten)]
    brokers: BrokerArgs,
    #[command(flatten)]
    json: JsonArgs,
    #[command(flatten)]
    registry: RegistryArgs,
}

#[derive(Debug, Args)]
pub(super) struct DeleteArgs {
    /// The subject
    subject: String,
    /// Only this version
    #[arg(long, value_name = "N")]
    version: Option<i32>,
    /// Also remove the ids, so that records with them cannot be decoded any more
    #[arg(long)]
    permanent: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

impl SchemaCommand {
    fn common(&self) -> &Common {
        match self {
            Self::List { common, .. }
            | Self::Get { common, .. }
            | Self::Register { common, .. }
            | Self::Check { common, .. }
            | Self::Delete { common, .. }
            | Self::Config { common, .. }
            | Self::Copy { common, .. } => common,
        }
    }

    pub(super) fn json(&self) -> bool {
        self.common().json.json
    }
}

pub(super) async fn run(command: SchemaCommand) -> Result<(), Failure> {
    let Common {
        brokers,
        json,
        registry,
    } = command.common();
    let mut out = Out::stdout();
    let mut session = Session {
        registry: registry.connect(brokers).await?,
        json: *json,
        out: &mut out,
    };
    let result = match &command {
        SchemaCommand::List { subject, .. } => session.list(subject.as_deref()),
        SchemaCommand::Get {
            subject,
            version,
            id,
            ..
        } => session.get(subject.as_deref().unwrap_or_default(), *version, *id),
        SchemaCommand::Register {
            file,
            compatibility,
            ..
        } => session.register(file, compatibility.as_deref()),
        SchemaCommand::Check { file, .. } => session.check(file),
        SchemaCommand::Delete { deletion, .. } => session.delete(deletion),
        SchemaCommand::Config { config, .. } => session.config(config),
        SchemaCommand::Copy { source, .. } => session.copy(source),
    };
    result.and(out.flush())
}

struct Session<'a> {
    registry: Registry,
    json: JsonArgs,
    out: &'a mut Out,
}

impl Session<'_> {
    fn report(&mut self, json: &Value, text: impl std::fmt::Display) -> Result<(), Failure> {
        if self.json.json {
            self.out.json(json)
        } else {
            self.out.line(text)
        }
    }

    fn list(&mut self, subject: Option<&str>) -> Result<(), Failure> {
        let wanted: Vec<(String, Option<i32>)> = match subject {
            Some(it) => self
                .registry
                .list::<i32>(&format!("subjects/{}/versions?deleted=false", segment(it)))?
                .into_iter()
                .map(|number| (it.to_owned(), Some(number)))
                .collect(),
            None => self
                .registry
                .list::<String>("subjects?deleted=false")?
                .into_iter()
                .map(|it| (it, None))
                .collect(),
        };
        let mut table = Table::new(&[
            ("SUBJECT", Align::Left),
            ("VERSION", Align::Right),
            ("ID", Align::Right),
            ("FORMAT", Align::Left),
        ]);
        let mut rows = Vec::new();
        for (subject, number) in wanted {
            let Registered {
                version,
                id,
                definition,
                ..
            } = match self.registry.version(&subject, number) {
                // It was deleted meanwhile.
                Err(error) if error.is_not_found() => continue,
                found => found?,
            };
            rows.push(json!({ "subject": subject, "version": version, "id": id, "format": definition.format }));
            table.row([
                subject,
                version.to_string(),
                id.to_string(),
                json!(definition.format)
                    .as_str()
                    .unwrap_or_default()
                    .to_owned(),
            ]);
        }
        if self.json.json {
            self.out.json(&rows.into())
        } else {
            self.out.table(&table)
        }
    }

    fn get(&mut self, subject: &str, version: Option<i32>, id: Option<u32>) -> Result<(), Failure> {
        let path = match (id, version) {
            (Some(id), _) => format!("schemas/ids/{id}"),
            (None, version) => format!(
                "subjects/{}/versions/{}",
                segment(subject),
                version.map_or("latest".to_owned(), |it| it.to_string())
            ),
        };
        if self.json.json {
            return self.out.json(&self.registry.get(&path)?);
        }
        let Definition { format, text, .. } = self.registry.get(&path)?;
        if !self.out.is_terminal() {
            self.out.bytes(format!("{}\n", text.trim_end()).as_bytes())
        } else if format == Format::Protobuf {
            text.replace('\t', "    ")
                .lines()
                .try_for_each(|it| self.out.line(it))
        } else {
            self.out.line(text)
        }
    }

    fn register(&mut self, file: &FileArgs, compatibility: Option<&str>) -> Result<(), Failure> {
        let body = file.read()?;
        let subject = segment(&file.subject);
        if let Some(level) = compatibility {
            self.registry.send::<Value>(
                "PUT",
                &format!("config/{subject}"),
                Some(&json!({ "compatibility": level.to_uppercase().replace('-', "_") })),
            )?;
        }
        let Registered { version, id, .. } = self.registry.register(&file.subject, &body)?;
        self.report(
            &json!({ "subject": file.subject, "version": version, "id": id }),
            format_args!("version {version} of `{}` has the id {id}", file.subject),
        )
    }

    fn check(&mut self, file: &FileArgs) -> Result<(), Failure> {
        let result = self.registry.check(&file.subject, &file.read()?)?;
        if self.json.json {
            self.out.json(&result)?;
        } else {
            result["messages"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str)
                .try_for_each(|it| self.out.line(it))?;
        }
        if result["is_compatible"] != true {
            Err(Failure::failed(format_args!(
                "the schema is incompatible with `{}`",
                file.subject
            ))
            .hint("change it, or register it with another --compatibility"))
        } else if self.json.json {
            Ok(())
        } else {
            self.out.line(format_args!(
                "the schema is compatible with `{}`",
                file.subject
            ))
        }
    }

    fn delete(&mut self, args: &DeleteArgs) -> Result<(), Failure> {
        let subject = segment(&args.subject);
        let permanent = args.permanent;
        let mut versions: Vec<i32> = self
            .registry
            .get(&format!("subjects/{subject}/versions?deleted={permanent}"))?;
        versions.retain(|version| args.version.is_none_or(|only| *version == only));
        if versions.is_empty() {
            return Err(Failure::failed("the subject has no such version")
                .hint("`laminarmq schema list SUBJECT` lists them"));
        }
        let what = format!(
            "{} of `{}`",
            human::plural(versions.len() as u64, "version"),
            args.subject
        );
        let mut plan = Page::default();
        plan.line(format_args!(
            "{what}; records {} be decoded afterwards",
            if permanent {
                "that use only these cannot"
            } else {
                "can still"
            }
        ));
        let config: Value = self
            .registry
            .get(&format!("config/{subject}"))
            .unwrap_or_default();
        if let Some(target) = config["alias"].as_str() {
            plan.line(format_args!(
                "it is an alias, so these are versions of `{target}`"
            ));
        }
        let decision = args.confirm.decide(&plan, "Delete?", self.json, self.out)?;
        if decision.applies() {
            let path = args
                .version
                .map_or(format!("subjects/{subject}"), |version| {
                    format!("subjects/{subject}/versions/{version}")
                });
            match self.registry.send::<Value>("DELETE", &path, None) {
                Err(error) if !(permanent && error.is_not_found()) => return Err(error.into()),
                _ if permanent => drop(self.registry.send::<Value>(
                    "DELETE",
                    &format!("{path}?permanent=true"),
                    None,
                )?),
                _ => {}
            }
        }
        if decision.applies() || self.json.json {
            self.report(&json!({ "subject": args.subject, "versions": versions, "deleted": decision.applies() }), format_args!("deleted {what}"))?;
        }
        decision.finish("delete them", self.out)
    }

    fn config(&mut self, args: &ConfigArgs) -> Result<(), Failure> {
        let settings = args.apply(&self.registry)?;
        if self.json.json {
            return self.out.json(&settings.into());
        }
        let mut table = Table::new(&[("SETTING", Align::Left), ("VALUE", Align::Left)]);
        for (name, value) in settings {
            table.row([
                name,
                value
                    .as_str()
                    .map_or_else(|| value.to_string(), str::to_owned),
            ]);
        }
        self.out.table(&table)
    }

    fn copy(&mut self, source: &SourceArgs) -> Result<(), Failure> {
        let copy::Summary {
            subjects,
            versions,
            failures,
        } = copy::run(&source.connect()?, &self.registry)?;
        let text = format!(
            "copied {} of {}",
            human::plural(versions, "version"),
            human::plural(subjects, "subject")
        );
        self.report(
            &json!({ "subjects": subjects, "versions": versions, "failures": failures }),
            text,
        )?;
        match failures {
            0 => Ok(()),
            _ => Err(Failure::failed(format_args!(
                "the copy is incomplete after {}",
                human::plural(failures, "failure")
            ))
            .hint("see the warnings; another run copies what has become possible")),
        }
    }
}
