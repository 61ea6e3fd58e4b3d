//! To whom a quota applies.

use std::fmt;

use clap::Args;
use laminarmq_text::failure::Failure;
use serde_json::{Map, Value};

#[derive(Debug, Args)]
pub(super) struct EntityArgs {
    /// The user of the quota; ANONYMOUS for clients without a login. (--user is who runs the command)
    #[arg(long, value_name = "USER", value_parser = parse_principal)]
    principal: Option<String>,
    /// Each user without a quota of its own
    #[arg(long, alias = "default-user", conflicts_with = "principal")]
    default_principal: bool,
    /// The client id of the quota
    #[arg(long, value_name = "ID", value_parser = parse_client_id)]
    client_id: Option<String>,
    /// Each client id without a quota of its own
    #[arg(long, conflicts_with = "client_id")]
    default_client_id: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Name {
    Default,
    Exact(String),
}

#[derive(Debug, Default, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entity {
    pub(super) user: Option<Name>,
    pub(super) client_id: Option<Name>,
}

impl EntityArgs {
    pub(super) fn entity(&self) -> Entity {
        let name = |name: &Option<String>, is_default: bool| {
            (name.clone().map(Name::Exact)).or(is_default.then_some(Name::Default))
        };
        Entity {
            user: name(&self.principal, self.default_principal),
            client_id: name(&self.client_id, self.default_client_id),
        }
    }

    pub(super) fn required(&self) -> Result<Entity, Failure> {
        let entity = Some(self.entity()).filter(|it| *it != Entity::default());
        entity.ok_or_else(|| {
            Failure::usage("the quota needs a user or a client id").hint(
                "add --principal USER, --client-id ID, --default-principal or --default-client-id; --user only says who runs the command",
            )
        })
    }
}

impl Entity {
    /// The user and the client id: each is a name, `true` for the default, or null. Mirrors store this, so it never changes.
    pub(crate) fn identity(&self) -> [Value; 2] {
        [&self.user, &self.client_id].map(|part| match part {
            Some(Name::Exact(name)) => name.as_str().into(),
            Some(Name::Default) => true.into(),
            None => Value::Null,
        })
    }

    /// The user and the client id, for a table.
    pub(super) fn cells(&self) -> [String; 2] {
        [&self.user, &self.client_id].map(|name| match name {
            None => "-".to_owned(),
            Some(Name::Default) => "<default>".to_owned(),
            Some(Name::Exact(name)) if name == "-" || name == "<default>" => format!("{name:?}"),
            Some(Name::Exact(name)) => name.clone(),
        })
    }

    /// Has the names of the flags.
    pub(super) fn json(&self) -> Map<String, Value> {
        let mut json = Map::new();
        for (field, name) in [("principal", &self.user), ("client_id", &self.client_id)] {
            let is_default = *name == Some(Name::Default);
            json.insert(field.to_owned(), name.as_ref().and_then(Name::exact).into());
            json.insert(format!("default_{field}"), is_default.into());
        }
        json
    }
}

impl Name {
    pub(super) fn exact(&self) -> Option<String> {
        match self {
            Self::Default => None,
            Self::Exact(name) => Some(name.clone()),
        }
    }
}

impl fmt::Display for Entity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [("user", &self.user), ("client id", &self.client_id)];
        let parts = parts.into_iter().filter_map(|(kind, name)| {
            Some(match name.as_ref()? {
                Name::Default => format!("the default {kind}"),
                Name::Exact(name) => format!("the {kind} `{}`", name.escape_debug()),
            })
        });
        f.write_str(&parts.collect::<Vec<_>>().join(" with "))
    }
}

/// Accepts the form that ACLs have too.
fn parse_principal(text: &str) -> Result<String, String> {
    let name = text.strip_prefix("User:").unwrap_or(text);
    parse_name(name, "--default-principal")
}

fn parse_client_id(text: &str) -> Result<String, String> {
    parse_name(text, "--default-client-id")
}

fn parse_name(name: &str, default_flag: &str) -> Result<String, String> {
    match name {
        "" => Err("the name is empty".to_owned()),
        "*" => Err(format!("quotas have no wildcard; use {default_flag}")),
        name => Ok(name.to_owned()),
    }
}
