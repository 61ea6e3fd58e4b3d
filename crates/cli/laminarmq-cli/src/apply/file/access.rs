//! The tables `[users.NAME]`, `[[acls]]` and `[[quotas]]`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use laminarmq_admin::acls::{
    ALLOW, Acl, CLUSTER, CLUSTER_NAME, DENY, GROUP, LITERAL, Operation, PREFIXED, Pattern,
    Selection, TOPIC, TRANSACTIONAL_ID, WILDCARD,
};
use laminarmq_admin::quotas::{Entity, Name};
use laminarmq_control::OPERATOR_PREFIX;
use laminarmq_security::{Secret, SecretFileError};
use laminarmq_text::failure::Failure;

use super::document::{Entry, Place};
use super::flags::{Flags, switch};
use crate::acl::rule;
use crate::acl::selection::SelectionArgs;
use crate::quota::LIMITS;
use crate::quota::entity::EntityArgs;
use crate::values::typed;

pub(super) const PASSWORD_KEYS: [&str; 2] = ["password-env", "password-file"];
pub(super) const DENY_KEY: &str = "deny";
const QUOTA: &str = "quota";

/// A role of `acl create` on one type of resources.
pub(in crate::apply) struct Role {
    pub(in crate::apply) key: &'static str,
    pub(in crate::apply) resource_type: i8,
    purpose: Purpose,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Produce,
    Consume,
    Inspect,
}

pub(in crate::apply) const ROLES: [Role; 5] = [
    Role {
        key: "produce",
        resource_type: TOPIC,
        purpose: Purpose::Produce,
    },
    Role {
        key: "consume",
        resource_type: TOPIC,
        purpose: Purpose::Consume,
    },
    Role {
        key: "inspect",
        resource_type: TOPIC,
        purpose: Purpose::Inspect,
    },
    Role {
        key: "groups",
        resource_type: GROUP,
        purpose: Purpose::Consume,
    },
    Role {
        key: "transactional-ids",
        resource_type: TRANSACTIONAL_ID,
        purpose: Purpose::Produce,
    },
];

impl Role {
    /// A name that ends in `*` is a prefix.
    pub(in crate::apply) fn acls(&self, user: &str, name: &str) -> BTreeSet<Acl> {
        let prefix = name
            .strip_suffix(WILDCARD)
            .filter(|prefix| !prefix.is_empty());
        let selection = Selection {
            users: vec![user.to_owned()],
            produce: self.purpose == Purpose::Produce,
            consume: self.purpose == Purpose::Consume,
            inspect: self.purpose == Purpose::Inspect,
            patterns: vec![Pattern {
                resource_type: self.resource_type,
                name: prefix.unwrap_or(name).to_owned(),
                pattern_type: if prefix.is_some() { PREFIXED } else { LITERAL },
            }],
            ..Selection::default()
        };
        selection.expand(ALLOW)
    }
}

/// Whether a file can declare it. Files leave the others alone, such as those for Kafka's delegation tokens.
pub(in crate::apply) fn is_expressible(acl: &Acl) -> bool {
    let resource_type = acl.pattern.resource_type;
    let exists = |operation: Operation| {
        operation as i8 == acl.operation && operation.exists_on(resource_type)
    };
    let name = acl.pattern.name.as_str();
    let is_cluster =
        acl.pattern.pattern_type == LITERAL && [CLUSTER_NAME, WILDCARD].contains(&name);
    let is_topic = typed::clean(name) == name && !name.contains([',', ' ', '"', '\'']);
    acl.user().is_some_and(|user| !user.is_empty())
        && [TOPIC, GROUP, TRANSACTIONAL_ID, CLUSTER].contains(&resource_type)
        && !name.trim().is_empty()
        && (resource_type != CLUSTER || is_cluster)
        && (resource_type != TOPIC || is_topic)
        && Operation::all().any(exists)
        && rule::parse_host(&acl.host).is_ok_and(|host| acl.has_host(&host))
}

/// The same for the owner of a quota.
pub(in crate::apply) fn is_expressible_entity(entity: &Entity) -> bool {
    let mut names = entity.user.iter().chain(&entity.client_id);
    !names.any(|name| matches!(name, Name::Exact(text) if text.is_empty() || text == WILDCARD))
}

#[derive(Debug)]
pub(in crate::apply) enum Password {
    Variable(Place, String),
    File(Place, PathBuf),
}

impl Password {
    /// An error names neither the variable nor the file, because a password may stand in their place by mistake.
    pub(in crate::apply) fn read(&self) -> Result<Secret, Failure> {
        match self {
            Self::Variable(place, name) => {
                let unset = || place.error("the variable of `password-env` is not set, or empty");
                let text = std::env::var(name).map_err(|_| unset())?;
                let password = text.trim_end_matches(['\r', '\n']);
                (!password.is_empty())
                    .then(|| Secret::new(password))
                    .ok_or_else(unset)
            }
            Self::File(place, path) => Secret::read(path).map_err(|error| match error {
                SecretFileError::Read { source, .. } => place.error(format_args!(
                    "cannot read the file of `password-file`: {source}"
                )),
                SecretFileError::Content { problem, .. } => {
                    place.error(format_args!("the file of `password-file` {problem}"))
                }
            }),
        }
    }
}

#[derive(Debug, Default)]
pub(in crate::apply) struct DeclaredUser {
    /// `None`: it logs in with a certificate or a token, or gets its password elsewhere.
    pub(in crate::apply) password: Option<Password>,
    /// By the key of their role.
    rights: BTreeMap<&'static str, BTreeSet<Acl>>,
}

/// By Kafka's names.
pub(in crate::apply) type Limits = BTreeMap<&'static str, f64>;

#[derive(Debug, Default)]
pub(in crate::apply) struct Access {
    pub(in crate::apply) users: BTreeMap<String, DeclaredUser>,
    /// Each declared user has an entry.
    pub(in crate::apply) quotas: BTreeMap<Entity, Limits>,
    /// Those of `[[acls]]`.
    listed: BTreeSet<Acl>,
}

pub(in crate::apply) fn entity_of(user: &str) -> Entity {
    Entity {
        user: Some(Name::Exact(user.to_owned())),
        client_id: None,
    }
}

impl Access {
    pub(in crate::apply) fn is_empty(&self) -> bool {
        self.users.is_empty() && self.quotas.is_empty() && self.listed.is_empty()
    }

    pub(in crate::apply) fn acls(&self) -> BTreeSet<Acl> {
        let of_roles = self.users.values().flat_map(|user| user.rights.values());
        of_roles.flatten().chain(&self.listed).cloned().collect()
    }

    pub(super) fn add_user(&mut self, table: &Entry) -> Result<(), Failure> {
        let name = rule::parse_user(&table.key).map_err(|why| table.invalid(why))?;
        if name.starts_with(OPERATOR_PREFIX) {
            return Err(table.invalid("this user belongs to the broker"));
        }
        let keys = Vec::from_iter(PASSWORD_KEYS.into_iter().chain(ROLES.map(|role| role.key)));
        table.check_quotes("users", &[QUOTA], |key| keys.contains(&key))?;
        let limits = self.quotas.entry(entity_of(&name)).or_default();
        let user = self.users.entry(name.clone()).or_default();
        let mut has_password = false;
        for entry in table.leaves()? {
            let key = entry.name();
            if let Some(role) = ROLES.iter().find(|role| role.key == key) {
                user.rights.insert(role.key, rights(&name, role, &entry)?);
            } else if PASSWORD_KEYS.contains(&key.as_str()) {
                if std::mem::replace(&mut has_password, true) {
                    return Err(entry.invalid("a user has only one source of its password"));
                }
                user.password = Some(password(&entry)?);
            } else if key == "password" {
                return Err(
                    entry.invalid("a file has no passwords; use `password-env` or `password-file`")
                );
            } else if !add_limit(limits, key.strip_prefix("quota.").unwrap_or(""), &entry)? {
                let of_quota = LIMITS.map(|limit| format!("{QUOTA}.{}", limit.flag));
                let mut known = Vec::from_iter(of_quota.iter().map(String::as_str));
                known.extend(keys.iter().copied());
                return Err(entry.unknown(known));
            }
        }
        Ok(())
    }

    pub(super) fn add_acls(&mut self, tables: &[Entry]) -> Result<(), Failure> {
        let mut flags = Flags::<SelectionArgs>::default();
        for table in tables {
            let mut permission = ALLOW;
            let mut arguments = Vec::new();
            for entry in table.table()? {
                let key = entry.name();
                if key == DENY_KEY {
                    permission = if switch(entry)? { DENY } else { ALLOW };
                } else if flags.find(&key).is_none() {
                    return Err(entry.unknown(flags.names().chain([DENY_KEY])));
                } else if entry.texts()?.is_empty() {
                    // Without hosts, it would apply to all of them.
                    return Err(entry.invalid("the list is empty"));
                } else {
                    arguments.extend(flags.arguments(entry)?);
                }
            }
            let selection = flags.parse(&table.place, &arguments)?.selection();
            if selection.users.is_empty() {
                return Err(table.place.error("the ACL has no `principal`"));
            }
            let complete = selection.check_complete();
            complete.map_err(|incomplete| table.place.error(incomplete))?;
            self.listed.extend(selection.expand(permission));
        }
        Ok(())
    }

    pub(super) fn add_quotas(&mut self, tables: &[Entry]) -> Result<(), Failure> {
        let mut flags = Flags::<EntityArgs>::default();
        for table in tables {
            let mut limits = Limits::new();
            let mut arguments = Vec::new();
            for entry in table.table()? {
                let key = entry.name();
                if flags.find(&key).is_some() {
                    arguments.extend(flags.arguments(entry)?);
                } else if !add_limit(&mut limits, &key, entry)? {
                    return Err(entry.unknown(flags.names().chain(LIMITS.map(|limit| limit.flag))));
                }
            }
            let entity = flags.parse(&table.place, &arguments)?.entity();
            if entity == Entity::default() {
                return Err(table
                    .place
                    .error("the quota has neither `principal` nor `client-id`"));
            }
            self.quotas.entry(entity).or_default().extend(limits);
        }
        Ok(())
    }
}

fn rights(user: &str, role: &Role, entry: &Entry) -> Result<BTreeSet<Acl>, Failure> {
    let mut acls = BTreeSet::new();
    for name in entry.texts()? {
        let is_joined = role.resource_type == TOPIC && name.contains([',', ' ', '"', '\'']);
        if name.trim().is_empty() || is_joined {
            return Err(entry.invalid("write a list of names, such as [\"orders\", \"logs.*\"]"));
        }
        acls.extend(role.acls(user, name));
    }
    Ok(acls)
}

fn password(entry: &Entry) -> Result<Password, Failure> {
    let text = entry.text()?;
    let place = entry.place.clone();
    if entry.name() == "password-file" {
        return Ok(Password::File(place, entry.place.path(text)));
    }
    if text.is_empty()
        || text.contains(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_')
    {
        return Err(entry.invalid("it takes the name of a variable, without `$`"));
    }
    Ok(Password::Variable(place, text.to_owned()))
}

/// Returns whether `flag` names a limit.
fn add_limit(limits: &mut Limits, flag: &str, entry: &Entry) -> Result<bool, Failure> {
    let Some(limit) = LIMITS.into_iter().find(|limit| limit.flag == flag) else {
        return Ok(false);
    };
    let value = (limit.parse)(entry.text()?).map_err(|why| entry.invalid(why))?;
    limits.insert(limit.name, value);
    Ok(true)
}
