//! `laminarmq profile`: saves the brokers and logins of clusters under names.

mod profiles;
mod saved_login;
mod store;

use clap::{Args, Subcommand};
use laminarmq_client::BrokerAddress;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::table::{Align, Table};
use laminarmq_text::output::{self, Harmless, Out};
use serde_json::{Value, json};

pub(super) use self::profiles::Profiles;
use super::login::LoginArgs;
use super::{JsonArgs, bootstrap, brokers};
use crate::values::address::{self, Brokers};
use crate::values::typed;

/// Maximum length of the name of a new profile, in characters.
const NAME_CHARS_MAX: usize = 64;

const CREATE_EXAMPLES: &str = "\
Examples:
  laminarmq profile create prod -b 10.0.0.1:9092,10.0.0.2:9092
  laminarmq topic list --profile prod
  laminarmq profile create staging -b staging:9092 --use
  laminarmq profile create prod -b 10.0.1.1:9092 --replace
  laminarmq profile create shop -b kafka:9092 --user shop --tls-ca ca.pem     asks for the password

Profiles are stored in ~/.config/laminarmq/profiles.toml, or below $XDG_CONFIG_HOME if it is set.
Only you can read that file. The login of a profile is sent only to its brokers.";

const USE_EXAMPLES: &str = "\
Examples:
  laminarmq profile use prod
  laminarmq profile use --none          back to 127.0.0.1:9092

The current profile applies to all shells and scripts of this user. These take precedence over it,
in this order: -b, --profile, LAMINARMQ_BROKERS, LAMINARMQ_PROFILE.";

const LIST_EXAMPLES: &str = "\
Examples:
  laminarmq profile list
  laminarmq profile list --json";

const DELETE_EXAMPLES: &str = "\
Examples:
  laminarmq profile delete staging";

#[derive(Debug, Subcommand)]
pub(super) enum ProfileCommand {
    /// Save the brokers and the login of a cluster under a name
    #[command(after_help = CREATE_EXAMPLES, alias = "add")]
    Create(CreateArgs),
    /// Select the current profile, for commands without -b and --profile
    #[command(after_help = USE_EXAMPLES, alias = "switch")]
    Use(UseArgs),
    /// List the profiles, and mark the current one
    #[command(after_help = LIST_EXAMPLES, alias = "ls")]
    List(JsonArgs),
    /// Delete a profile; its cluster is not changed
    #[command(after_help = DELETE_EXAMPLES, aliases = ["rm", "remove"])]
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(super) struct CreateArgs {
    /// The name: letters, digits, `.`, `_` and `-`
    #[arg(value_parser = parse_new_name)]
    name: String,
    /// Bootstrap brokers, separated by commas
    #[arg(
        short,
        long,
        required = true,
        aliases = ["bootstrap-server", "bootstrap-servers", "broker-list", "broker"],
        value_name = "HOST:PORT",
        value_parser = address::parse_brokers
    )]
    brokers: Vec<Brokers>,
    /// Also make it the current profile
    #[arg(long = "use")]
    select: bool,
    /// Replace the brokers or the login if the profile exists
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    login: Box<LoginArgs>,
    #[command(flatten)]
    json: JsonArgs,
}

#[derive(Debug, Args)]
pub(super) struct UseArgs {
    /// The profile
    #[arg(required_unless_present = "none")]
    name: Option<String>,
    /// Use no profile
    #[arg(long, conflicts_with = "name")]
    none: bool,
    #[command(flatten)]
    json: JsonArgs,
}

#[derive(Debug, Args)]
pub(super) struct DeleteArgs {
    /// The profile
    name: String,
    #[command(flatten)]
    json: JsonArgs,
}

impl ProfileCommand {
    pub(super) fn json(&self) -> bool {
        match self {
            Self::Create(args) => args.json.json,
            Self::Use(args) => args.json.json,
            Self::List(args) => args.json,
            Self::Delete(args) => args.json.json,
        }
    }
}

pub(super) fn run(command: &ProfileCommand) -> Result<(), Failure> {
    match command {
        ProfileCommand::Create(args) => create(args),
        ProfileCommand::Use(args) => select(args),
        ProfileCommand::List(args) => list(*args),
        ProfileCommand::Delete(args) => delete(args),
    }
}

fn parse_new_name(text: &str) -> Result<String, String> {
    let name = typed::clean(text);
    let is_valid = name.starts_with(char::is_alphanumeric)
        && name
            .chars()
            .all(|c| c.is_alphanumeric() || "._-".contains(c))
        && name.chars().count() <= NAME_CHARS_MAX;
    is_valid.then(|| name.to_owned()).ok_or_else(|| {
        format!("want 1 to {NAME_CHARS_MAX} letters, digits, `.`, `_` and `-`, beginning with a letter or digit")
    })
}

fn create(args: &CreateArgs) -> Result<(), Failure> {
    let name = &args.name;
    let Brokers(addresses) = Brokers::concat(&args.brokers);
    let login = saved_login::keys_of(&saved_login::complete(args.login.settings()?)?);
    let (existed, is_current) = Profiles::update(|profiles| {
        let existed = profiles.contains(name);
        if existed && !args.replace && !profiles.brokers(name).is_ok_and(|saved| saved == addresses)
        {
            let what = format_args!("profile `{name}` already exists, with other brokers");
            return Err(
                Failure::failed(what).hint("replace them with --replace, or choose another name")
            );
        }
        save_login(profiles, args, &addresses, &login)?;
        profiles.set_brokers(name, &addresses);
        if args.select {
            profiles.set_current(Some(name));
        }
        Ok((existed, profiles.current() == Some(name)))
    })?;
    let verb = if existed { "saved" } else { "created" };
    let next = if is_current {
        warn_if_overridden();
        String::from("it is the current profile")
    } else {
        format!("select it with `--profile {name}` or `laminarmq profile use {name}`")
    };
    let text = format!(
        "{verb} profile `{name}` ({}); {next}",
        bootstrap::join(&addresses)
    );
    print(
        args.json,
        &text,
        &profile_json(name, &addresses, is_current),
    )
}

/// A saved login stays only while the profile gets no other broker.
fn save_login(
    profiles: &mut Profiles,
    args: &CreateArgs,
    addresses: &[BrokerAddress],
    login: &toml::Table,
) -> Result<(), Failure> {
    let name = &args.name;
    let known = profiles.brokers(name).unwrap_or_default();
    let previous = profiles.replace_login(name, login.clone());
    if previous.is_empty() || previous == *login {
        return Ok(());
    }
    if login.is_empty() && addresses.iter().all(|it| known.contains(it)) {
        profiles.replace_login(name, previous);
    } else if login.is_empty() {
        output::warn(
            Harmless::Advice,
            format_args!(
                "the login of profile `{name}` was for its previous brokers, and is removed; repeat its flags to keep it"
            ),
        );
    } else if !args.replace {
        let what = format_args!("profile `{name}` already exists, with another login");
        return Err(Failure::failed(what).hint("replace it with --replace, or choose another name"));
    }
    Ok(())
}

fn select(args: &UseArgs) -> Result<(), Failure> {
    let name = args.name.as_deref().map(typed::clean);
    let text = Profiles::update(|profiles| {
        let text = match name {
            Some(name) => {
                let addresses = bootstrap::join(&profiles.brokers(name)?);
                format!("the current profile is `{name}` ({addresses})")
            }
            None => no_current_profile(),
        };
        profiles.set_current(name);
        Ok(text)
    })?;
    warn_if_overridden();
    print(args.json, &text, &json!({ "current": name }))
}

fn delete(args: &DeleteArgs) -> Result<(), Failure> {
    let name = typed::clean(&args.name);
    let was_current = Profiles::update(|profiles| {
        let was_current = profiles.current() == Some(name);
        profiles.remove(name).map(|()| was_current)
    })?;
    let text = if was_current {
        format!("deleted profile `{name}`; {}", no_current_profile())
    } else {
        format!("deleted profile `{name}`")
    };
    print(
        args.json,
        &text,
        &json!({ "deleted": name, "was_current": was_current }),
    )
}

fn list(format: JsonArgs) -> Result<(), Failure> {
    let profiles = Profiles::load()?;
    let warn =
        |failure: Failure| drop(failure.tell(|what, _| output::warn(Harmless::Advice, what)));
    let login = |name| saved_login::describe(&profiles.login(name).map_err(warn).ok()?);
    let logins: Vec<_> = profiles.names().map(login).collect();
    let has_logins = logins.iter().any(Option::is_some);
    let columns = ["PROFILE", "CURRENT", "BROKERS", "LOGIN"].map(|it| (it, Align::Left));
    let columns = &columns[..if has_logins { 4 } else { 3 }];
    let mut table = Table::new(columns);
    let mut objects = Vec::new();
    for (name, login) in profiles.names().zip(logins) {
        let addresses = profiles.brokers(name).map_err(warn).unwrap_or_default();
        let is_current = profiles.current() == Some(name);
        let mark = if is_current { "yes" } else { "-" };
        let cells = [
            name,
            mark,
            &bootstrap::join(&addresses),
            login.as_deref().unwrap_or("-"),
        ]
        .map(String::from);
        table.row(cells.into_iter().take(columns.len()));
        let mut object = profile_json(name, &addresses, is_current);
        if let Some(login) = login {
            object["login"] = login.into();
        }
        objects.push(object);
    }
    match profiles.current() {
        Some(name) if profiles.contains(name) => warn_if_overridden(),
        Some(name) => output::warn(
            Harmless::Advice,
            format_args!("the current profile `{name}` does not exist"),
        ),
        None => {}
    }
    let mut out = Out::stdout();
    if format.json {
        out.json(&objects.into())?;
    } else if objects.is_empty() {
        output::note("no profiles; create one with `laminarmq profile create NAME -b HOST:PORT`");
    } else {
        out.table(&table)?;
    }
    out.flush()
}

fn no_current_profile() -> String {
    format!(
        "there is no current profile, so the default is {}",
        brokers::DEFAULT
    )
}

fn warn_if_overridden() {
    if let Some(variable) = brokers::overriding_variable() {
        output::warn(
            Harmless::Advice,
            format_args!(
                "{variable} is set and takes precedence over the current profile; remove it with `unset {variable}`"
            ),
        );
    }
}

fn profile_json(name: &str, addresses: &[BrokerAddress], is_current: bool) -> Value {
    let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
    json!({ "profile": name, "brokers": addresses, "current": is_current })
}

fn print(format: JsonArgs, text: &str, json: &Value) -> Result<(), Failure> {
    let mut out = Out::stdout();
    if format.json {
        out.json(json)?;
    } else {
        out.line(text)?;
    }
    out.flush()
}
