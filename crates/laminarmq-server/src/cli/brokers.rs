//! The flags and variables that select the cluster of a command.
//!
//! The first of these that is set decides: `-b`, `--profile`, `LAMINARMQ_BROKERS`, `LAMINARMQ_PROFILE`, the current profile, and
//! the default address. A source that is invalid is an error, and never a reason to use the next one.

pub(super) mod control;

use std::io::{self, IsTerminal as _};

use clap::Args;
use laminarmq_client::{Client, ClientOptions, Isolation};

use super::bootstrap::{Bootstrap, Source};
use super::profile::Profiles;
use crate::config::address::{self, Brokers};
use crate::config::typed;
use crate::failure::Failure;
use crate::output;

const BROKERS_VARIABLE: &str = "LAMINARMQ_BROKERS";
const PROFILE_VARIABLE: &str = "LAMINARMQ_PROFILE";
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
}

impl BrokerArgs {
    /// Selects the brokers, and reports sources that disagree.
    pub(super) fn bootstrap(&self) -> Result<Bootstrap, Failure> {
        let flags = Choice {
            brokers: Some(Brokers::concat(&self.brokers)).filter(|it| !it.0.is_empty()),
            profile: self.profile.clone(),
            names: ["-b", "--profile"],
        };
        if let Some(bootstrap) = flags.resolve()? {
            return Ok(bootstrap);
        }
        if let Some(bootstrap) = Choice::of_environment()?.resolve()? {
            note_overridden_profile(&bootstrap);
            return Ok(bootstrap);
        }
        let profiles = Profiles::load()?;
        let Some(name) = profiles.current() else {
            let Brokers(addresses) = address::parse_brokers(DEFAULT).expect("a valid address");
            return Ok(Bootstrap {
                addresses,
                source: Source::Default,
            });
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

/// The second cluster of a command that copies. Neither variables nor the current profile select it.
#[derive(Debug, Clone, Args)]
pub(crate) struct TargetArgs {
    /// Brokers of the destination cluster [default: the same cluster]
    #[arg(long, value_name = "HOST:PORT", value_parser = address::parse_brokers)]
    to_brokers: Option<Brokers>,
    /// Profile of the destination cluster
    #[arg(long, value_name = "NAME", conflicts_with = "to_brokers")]
    to_profile: Option<String>,
}

impl TargetArgs {
    pub(crate) fn is_given(&self) -> bool {
        self.to_brokers.is_some() || self.to_profile.is_some()
    }

    /// Creates a client for the destination. `None`: neither flag was given.
    pub(crate) async fn connect(&self) -> Result<Option<Client>, Failure> {
        let flags = Choice {
            brokers: self.to_brokers.clone(),
            profile: self.to_profile.clone(),
            names: ["--to-brokers", "--to-profile"],
        };
        match flags.resolve()? {
            Some(bootstrap) => {
                let options = options(Isolation::ReadUncommitted);
                bootstrap.connect(options).await.map(Some)
            }
            None => Ok(None),
        }
    }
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
        let given = Bootstrap { addresses, source };
        if let Some(profile) = profile.filter(|it| !it.includes(&given)) {
            output::warn(format_args!(
                "{brokers_name} overrides {profile_name}: using {given}, not {profile}"
            ));
        }
        Ok(Some(given))
    }
}

fn of_profile(
    profiles: &Profiles,
    name: &str,
    selected_by: Option<&'static str>,
) -> Result<Bootstrap, Failure> {
    Ok(Bootstrap {
        addresses: profiles.brokers(name)?,
        source: Source::Profile {
            name: name.to_owned(),
            selected_by,
        },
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
pub(crate) fn uses_default_address() -> bool {
    overriding_variable().is_none() && Profiles::load().is_ok_and(|it| it.current().is_none())
}

/// An empty variable counts as unset: unit files and containers often cannot unset one.
fn variable(name: &str) -> Option<String> {
    let text = std::env::var_os(name)?.to_string_lossy().into_owned();
    Some(text).filter(|text| !typed::clean(text).is_empty())
}

impl Brokers {
    /// Joins the values of a flag that was repeated.
    pub(super) fn concat(lists: &[Self]) -> Self {
        Self(lists.iter().flat_map(|Self(list)| list).cloned().collect())
    }
}
