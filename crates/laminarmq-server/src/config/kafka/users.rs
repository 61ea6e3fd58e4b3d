//! The users that JAAS or the variables of Bitnami's image define.
//!
//! Kafka has users for each listener, and laminarmq has the same for all.

use std::collections::BTreeSet;
use std::path::Path;

use laminarmq_broker::Passwords;
use laminarmq_cli::jaas;
use laminarmq_cli::values::typed;
use laminarmq_text::encoding;

use super::given::{Given, Value};
use super::listeners::Listeners;
use super::translation::Translation;
use crate::config::file;

const FILE_OPTION: &str = "-Djava.security.auth.login.config=";

pub(super) fn translate(
    given: &Given,
    listeners: &Listeners<'_>,
    out: &mut Translation,
) -> Result<(), String> {
    let mut by_listener = Vec::new();
    for listener in listeners
        .for_clients
        .iter()
        .filter(|it| it.protocol.has_sasl())
    {
        let mut names = BTreeSet::new();
        if let Some((users, from)) = of_listener(&listener.name, given)? {
            for (name, password) in users {
                out.users
                    .add(&name, password.expose())
                    .map_err(|why| from.problem(why))?;
                names.insert(name);
            }
        }
        by_listener.push((&listener.name, names));
    }
    // The weak password of an internal listener must not open an external one.
    let all = BTreeSet::from_iter(by_listener.iter().flat_map(|(_, names)| names));
    let is_internal = |name: &str| {
        given
            .get("inter.broker.listener.name")
            .is_some_and(|value| value.has(name))
    };
    if let Some((name, _)) = by_listener
        .iter()
        .find(|(name, names)| names.len() < all.len() && !is_internal(name))
    {
        return Err(format!(
            "JAAS gives the listener {name:?} fewer users than the others, but each user could log in there; give all listeners the same users"
        ));
    }
    add_of_bitnami(given, &mut out.users)?;
    // The user could log in on every listener, so it is not created unasked.
    if let Some(user) = given
        .get("inter.broker.user")
        .filter(|user| !out.users.0.contains_key(&user.text))
    {
        out.warnings.push(user.problem(
            "this user is not created, because nodes have their own keys; \
             if clients log in as it, add it to KAFKA_CLIENT_USERS",
        ));
    }
    if out.users == Passwords::default() {
        out.warnings.push(String::from(
            "Kafka's settings define no user for SASL; `laminarmq user create` adds one",
        ));
    }
    Ok(())
}

fn of_listener<'a>(
    listener: &str,
    given: &'a Given,
) -> Result<Option<(jaas::Users, &'a Value)>, String> {
    // People rarely escape the underscores of a listener's name in a variable.
    let names = [listener.to_owned(), listener.replace(['_', '-'], ".")]
        .map(|it| format!("listener.name.{it}.plain.sasl.jaas.config"));
    if let Some(value) = given.first_of(&[&names[0], &names[1]]) {
        return of_modules(value).map(Some);
    }
    if let Some(options) = given.get("opts")
        && let Some(path) = options
            .text
            .split_whitespace()
            .filter_map(|it| typed::clean(it).strip_prefix(FILE_OPTION))
            .next_back()
    {
        let path = Path::new(typed::clean(path.trim_start_matches('=')));
        let users = of_file(path, listener)
            .map_err(|why| options.problem(format_args!("cannot read {path:?}: {why}")))?;
        return Ok(Some((users, options)));
    }
    given.get("sasl.jaas.config").map(of_modules).transpose()
}

fn of_modules(value: &Value) -> Result<(jaas::Users, &Value), String> {
    Ok((
        jaas::users(&value.text).map_err(|why| value.problem(why))?,
        value,
    ))
}

fn of_file(path: &Path, listener: &str) -> Result<jaas::Users, String> {
    let bytes = file::read(path).map_err(|error| error.to_string())?;
    let text = encoding::decode_file(&bytes)?;
    match jaas::users_in_section(&text, &format!("{listener}.KafkaServer"))? {
        Some(users) => Ok(users),
        None => Ok(jaas::users_in_section(&text, "KafkaServer")?.unwrap_or_default()),
    }
}

fn add_of_bitnami(given: &Given, passwords: &mut Passwords) -> Result<(), String> {
    let Some(from) = given.first_of(&["client.users", "client.passwords"]) else {
        return Ok(());
    };
    let list = |name: &str| {
        Vec::from_iter(
            given
                .get(name)
                .into_iter()
                .flat_map(|value| value.text.split([',', ';']).map(str::trim)),
        )
    };
    let users = list("client.users");
    let secrets = list("client.passwords");
    if users.len() != secrets.len() {
        return Err(from.problem(
            "KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS must have the same number of items",
        ));
    }
    for (user, password) in users.into_iter().zip(secrets) {
        passwords
            .add(user, password)
            .map_err(|why| from.problem(why))?;
    }
    Ok(())
}
