//! The flags and variables that select the cluster of a command.
//!
//! The first of these that is set decides: `-b`, `--profile`, the file of `--command-config`, `LAMINARMQ_BROKERS`,
//! `LAMINARMQ_PROFILE`, the file of `LAMINARMQ_COMMAND_CONFIG`, the current profile, and the default address. A source that is
//! invalid is an error, and never a reason to use the next one.

pub(super) mod control;
pub(super) mod denied;

use std::io::{self, IsTerminal as _};
use std::sync::OnceLock;

use clap::Args;
use laminarmq_client::{Client, ClientOptions, Isolation};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless};

use super::bootstrap::{Bootstrap, Source};
use super::login::{Layers, LoginArgs, Settings, TargetLoginArgs};
use super::profile::Profiles;
use crate::values::address::{self, Brokers};
use crate::values::typed;

const BROKERS_VARIABLE: &str = "LAMINARMQ_BROKERS";
const PROFILE_VARIABLE: &str = "LAMINARMQ_PROFILE";
const CONFIG_VARIABLE: &str = "LAMINARMQ_COMMAND_CONFIG";
pub(super) const DEFAULT: &str = "127.0.0.1:9092";

/// The cluster, for every command that connects to brokers.
#[derive(Debug, Clone, Args)]
pub(crate) struct BrokerArgs {
    /// Bootstrap brokers, separated by commas [env: LAMINARMQ_BROKERS] [default: those of the current profile, or 127.0.0.1:9092]
    #[arg(
        short,
        long,
        aliases = ["bootstrap-server", "bootstrap-servers", "broker-list", "broker"],
        value_name = "HOST:PORT",
        value_parser = address::parse_brokers
    )]
    brokers: Vec<Brokers>,
    /// Use the brokers of this profile; see `laminarmq profile` [env: LAMINARMQ_PROFILE]
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    #[command(flatten)]
    pub(super) login: Box<LoginArgs>,
    /// A command may connect twice, but can read a pipe or ask for a password only once.
    #[arg(skip)]
    selected: OnceLock<Box<Bootstrap>>,
}

impl BrokerArgs {
    /// Whether `-b` or `--profile` selects the cluster.
    pub(super) fn is_given(&self) -> bool {
        !self.brokers.is_empty() || self.profile.is_some()
    }

    /// Selects the brokers and the login, and reports sources that disagree.
    pub(super) fn bootstrap(&self) -> Result<Bootstrap, Failure> {
        if let Some(selected) = self.selected.get() {
            return Ok(Bootstrap::clone(selected));
        }
        let of_flags = Layers::of(self.login.settings()?)?;
        let of_variables = Layers::of(Settings::of_environment()?)?;
        let mut selected = self
            .select(&of_flags, &of_variables)?
            .secure(of_flags, of_variables)?;
        selected.wait = crate::spellings::broker_wait();
        Ok(Bootstrap::clone(
            self.selected.get_or_init(|| Box::new(selected)),
        ))
    }

    fn select(&self, of_flags: &Layers, of_variables: &Layers) -> Result<Bootstrap, Failure> {
        let flags = Choice {
            brokers: Some(Brokers::concat(&self.brokers)).filter(|it| !it.0.is_empty()),
            profile: self.profile.clone(),
            names: ["-b", "--profile"],
        };
        if let Some(bootstrap) = flags.resolve()? {
            return Ok(bootstrap);
        }
        if let Some(bootstrap) = of_file(of_flags, "--command-config")? {
            return Ok(bootstrap);
        }
        let of_environment = match Choice::of_environment()?.resolve()? {
            None => of_file(of_variables, CONFIG_VARIABLE)?,
            found => found,
        };
        if let Some(bootstrap) = of_environment {
            note_overridden_profile(&bootstrap);
            return Ok(bootstrap);
        }
        let profiles = Profiles::load()?;
        let Some(name) = profiles.current() else {
            let Brokers(addresses) = address::parse_brokers(DEFAULT).expect("a valid address");
            return Ok(Bootstrap::new(addresses, Source::Default));
        };
        let bootstrap = of_profile(&profiles, name, None).map_err(|failure| {
            failure.also("`laminarmq profile use` changes the current profile")
        })?;
        if io::stderr().is_terminal() {
            output::note(format_args!("using profile `{name}`"));
        }
        Ok(bootstrap)
    }

    /// Creates a client for these brokers; at least one of them has responded. Its partitions end at the high watermark,
    /// as those of Kafka's admin client do.
    pub(crate) async fn connect(&self) -> Result<Client, Failure> {
        self.connect_with(Isolation::ReadUncommitted).await
    }

    /// Like [`Self::connect`], for a command that reads records.
    pub(crate) async fn connect_with(&self, isolation: Isolation) -> Result<Client, Failure> {
        self.bootstrap()?.connect(options(isolation)).await
    }
}

/// The second cluster of a command that copies. Neither variables nor the current profile select it, and no
/// credentials of the first cluster reach it.
#[derive(Debug, Clone, Args)]
pub(crate) struct TargetArgs {
    /// Brokers of the destination cluster [default: the same cluster]
    #[arg(long, value_name = "HOST:PORT", value_parser = address::parse_brokers)]
    to_brokers: Option<Brokers>,
    /// Profile of the destination cluster
    #[arg(long, value_name = "NAME", conflicts_with = "to_brokers")]
    to_profile: Option<String>,
    #[command(flatten)]
    login: Box<TargetLoginArgs>,
}

impl TargetArgs {
    pub(crate) fn is_given(&self) -> bool {
        self.to_brokers.is_some()
            || self.to_profile.is_some()
            || *self.login != TargetLoginArgs::default()
    }

    /// Creates a client for the destination. `None`: no flag was given.
    pub(crate) async fn connect(&self) -> Result<Option<Client>, Failure> {
        let flags = Choice {
            brokers: self.to_brokers.clone(),
            profile: self.to_profile.clone(),
            names: ["--to-brokers", "--to-profile"],
        };
        let of_flags = Layers::of(self.login.settings()?)?;
        let selected = match flags.resolve()? {
            None => of_file(&of_flags, "--to-command-config")?,
            found => found,
        };
        match selected {
            Some(bootstrap) => {
                let bootstrap = bootstrap.secure(of_flags, Layers::default())?;
                let options = options(Isolation::ReadUncommitted);
                bootstrap.connect(options).await.map(Some)
            }
            None if self.is_given() => Err(Failure::usage(
                "there is a login for the destination cluster, but no address",
            )
            .hint("add --to-brokers HOST:PORT")),
            None => Ok(None),
        }
    }
}

/// The brokers that a file of Kafka's clients names.
fn of_file(layers: &Layers, name: &'static str) -> Result<Option<Bootstrap>, Failure> {
    let brokers = layers.brokers()?;
    Ok(brokers.map(|Brokers(addresses)| Bootstrap::new(addresses, Source::Addresses(name))))
}

fn options(isolation: Isolation) -> ClientOptions {
    ClientOptions {
        isolation,
        ..ClientOptions::default()
    }
}

/// Two flags, or two variables: one for addresses and one for a profile.
struct Choice {
    brokers: Option<Brokers>,
    profile: Option<String>,
    names: [&'static str; 2],
}

impl Choice {
    fn of_environment() -> Result<Self, Failure> {
        let brokers = variable(BROKERS_VARIABLE).map(|text| address::parse_brokers(&text));
        Ok(Self {
            brokers: brokers
                .transpose()
                .map_err(|why| Failure::usage(format_args!("{BROKERS_VARIABLE}: {why}")))?,
            profile: variable(PROFILE_VARIABLE),
            names: [BROKERS_VARIABLE, PROFILE_VARIABLE],
        })
    }

    /// `None`: neither is set.
    fn resolve(self) -> Result<Option<Bootstrap>, Failure> {
        let [brokers_name, profile_name] = self.names;
        let load =
            |name: String| of_profile(&Profiles::load()?, typed::clean(&name), Some(profile_name));
        let profile = self.profile.map(load).transpose()?;
        let Some(Brokers(addresses)) = self.brokers else {
            return Ok(profile);
        };
        let source = Source::Addresses(brokers_name);
        let mut given = Bootstrap::new(addresses, source);
        match profile {
            Some(profile) if profile.includes(&given) => given.saved = profile.saved,
            Some(profile) => {
                let has_login = profile.saved != Settings::default();
                let login = if has_login { ", and not its login" } else { "" };
                output::warn(
                    Harmless::Advice,
                    format_args!(
                        "{brokers_name} overrides {profile_name}: using {given}, not {profile}{login}"
                    ),
                );
            }
            None => {}
        }
        Ok(Some(given))
    }
}

fn of_profile(
    profiles: &Profiles,
    name: &str,
    selected_by: Option<&'static str>,
) -> Result<Bootstrap, Failure> {
    let source = Source::Profile {
        name: name.to_owned(),
        selected_by,
    };
    Ok(Bootstrap {
        saved: profiles.login(name)?,
        ..Bootstrap::new(profiles.brokers(name)?, source)
    })
}

/// A variable that was exported long ago is easily forgotten. Scripts that set one do not depend on the file of profiles.
fn note_overridden_profile(chosen: &Bootstrap) {
    if io::stderr().is_terminal()
        && let Ok(profiles) = Profiles::load()
        && let Some(name) = profiles.current()
        && let Ok(current) = of_profile(&profiles, name, None)
        && !current.includes(chosen)
    {
        output::note(format_args!("using {chosen}, not {current}"));
    }
}

/// The variable that takes precedence over the current profile, if one is set.
pub(super) fn overriding_variable() -> Option<&'static str> {
    let names = [BROKERS_VARIABLE, PROFILE_VARIABLE];
    names.into_iter().find(|name| variable(name).is_some())
}

/// Whether a command without `-b` and `--profile` connects to the default address because nothing else is selected.
pub fn uses_default_address() -> bool {
    overriding_variable().is_none() && Profiles::load().is_ok_and(|it| it.current().is_none())
}

/// An empty variable counts as unset: unit files and containers often cannot unset one.
pub(super) fn variable(name: &str) -> Option<String> {
    let text = std::env::var_os(name)?.to_string_lossy().into_owned();
    Some(text).filter(|text| !typed::clean(text).is_empty())
}

impl Brokers {
    /// Joins the values of a flag that was repeated.
    pub(super) fn concat(lists: &[Self]) -> Self {
        Self(lists.iter().flat_map(|Self(list)| list).cloned().collect())
    }
}
