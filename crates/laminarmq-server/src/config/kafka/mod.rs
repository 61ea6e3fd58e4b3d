//! Translates Kafka's settings into the texts of ours, which are then checked like any others (ADR 0043).
//!
//! No message repeats a value that may be a secret.

mod given;
mod listeners;
mod nodes;
mod security;
pub(crate) mod table;
mod translation;
mod users;
mod values;

use super::critical::is_critical;
use super::variables::{Variables, misspelt};
pub(super) use given::Given;
use laminarmq_cli::values::suggest;
use laminarmq_control::doubt::{Consent, Doubt};
use laminarmq_text::failure::Failure;
use listeners::Listeners;
use table::{Treatment, row_of};
pub(crate) use translation::Translation;

/// `is_own` says whether one of laminarmq's own sources has a setting.
pub(super) fn translate(given: &Given, is_own: &dyn Fn(&str) -> bool) -> Translation {
    let mut out = Translation::default();
    out.warnings.clone_from(&given.conflicts);
    // Where two names give one setting, Kafka prefers the one that sorts later: `ms` to `minutes` and `hours`, `dirs` to `dir`.
    for (name, value) in given.iter() {
        let row = row_of(name).for_value(&value.text);
        out.rows.push((value.origin.clone(), row));
        let origin = &value.origin;
        match row.treatment {
            Treatment::Translated(ours, how) => {
                let result = values::translate(name, value, (ours, how), &mut out);
                out.refusals.extend(result.err());
            }
            Treatment::Needless | Treatment::OfJava => {}
            Treatment::Ignored { .. } | Treatment::Unknown => {
                let warning = format!("{origin} is not supported, and is ignored: {}", row.note);
                out.warnings.push(warning);
            }
            Treatment::Refused { .. } => {
                let refusal = format!("{origin} is not supported: {}", row.note);
                out.refusals.push(refusal);
            }
        }
    }
    let result = combine(given, is_own, &mut out);
    out.refusals.extend(result.err());
    out
}

fn combine(
    given: &Given,
    is_own: &dyn Fn(&str) -> bool,
    out: &mut Translation,
) -> Result<(), String> {
    let listeners = Listeners::read(given)?;
    let size = nodes::translate(given, &listeners, is_own, out)?;
    listeners.translate(size, out);
    if !is_own("listen") {
        listeners.open(given, out);
    }
    security::translate(given, &listeners, is_own, out)
}

/// For a start with `kafka-env`. Fails if a variable would be a critical setting, but for a mistake in its prefix.
pub(super) fn check_prefixes(variables: &Variables) -> Result<(), Failure> {
    const PREFIX: &str = "KAFKA";
    for (name, value) in variables.settings() {
        let Some((prefix, rest)) = name.split_once('_') else {
            continue;
        };
        // With a digit, it is the name of a node.
        let is_misspelt = prefix != PREFIX
            && prefix.chars().all(|letter| letter.is_ascii_alphabetic())
            && suggest::nearest(prefix, [PREFIX]).is_some();
        if !is_misspelt || value.is_empty() {
            continue;
        }
        let rest = rest.to_ascii_uppercase();
        let property = given::property_name(rest.strip_prefix("CFG_").unwrap_or(&rest));
        let row = row_of(&property.to_ascii_lowercase());
        if is_critical(&property) && matches!(row.treatment, Treatment::Translated(..)) {
            return Err(misspelt(name, &format!("{PREFIX}_{}", rest.escape_debug())));
        }
    }
    Ok(())
}

/// Names that clients and tools use, and that set nothing in a broker.
const OF_CLIENTS: [&str; 8] = [
    "api.secret",
    "opts",
    "password",
    "sasl.mechanism",
    "sasl.mechanisms",
    "sasl.password",
    "sasl.username",
    "security.protocol",
];

/// For a start without `kafka-env`. It leaves out the variables that clients and tools may have.
pub(super) fn doubt_of_unread(variables: &Variables) -> Option<Doubt> {
    let mut given = Given::default();
    given.add_variables(variables);
    let of_broker = given.iter().filter(|(name, value)| {
        let is_shared = OF_CLIENTS.contains(&&**name) || value.origin == "CLUSTER_ID";
        // Kubernetes and Docker set such variables for a service with the name `kafka`.
        let is_link = value.text.starts_with("tcp://");
        !is_shared
            && !is_link
            && !matches!(
                row_of(name).treatment,
                Treatment::OfJava | Treatment::Unknown
            )
    });
    let names = Vec::from_iter(of_broker.map(|(_, value)| value.origin.as_str()));
    (!names.is_empty()).then(|| {
        let what = format_args!("Kafka's variables {} are ignored", names.join(", "));
        Doubt::new(what, Consent::IgnoreKafkaVariables).remedy("add --kafka-env to apply them")
    })
}
