//! To whom a quota applies.

use clap::Args;
use laminarmq_admin::quotas::{Entity, Name};
use laminarmq_text::failure::Failure;
use serde_json::{Map, Value};

#[derive(Debug, Args)]
pub(crate) struct EntityArgs {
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

impl EntityArgs {
    pub(crate) fn entity(&self) -> Entity {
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

/// The user and the client id, for a table.
pub(super) fn cells(entity: &Entity) -> [String; 2] {
    [&entity.user, &entity.client_id].map(|name| match name {
        None => "-".to_owned(),
        Some(Name::Default) => "<default>".to_owned(),
        Some(Name::Exact(name)) if name == "-" || name == "<default>" => format!("{name:?}"),
        Some(Name::Exact(name)) => name.clone(),
    })
}

/// Has the names of the flags.
pub(super) fn json(entity: &Entity) -> Map<String, Value> {
    let mut json = Map::new();
    for (field, name) in [
        ("principal", &entity.user),
        ("client_id", &entity.client_id),
    ] {
        let is_default = *name == Some(Name::Default);
        json.insert(field.to_owned(), name.as_ref().and_then(Name::exact).into());
        json.insert(format!("default_{field}"), is_default.into());
    }
    json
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
