//! The replacement of all configs of a resource (AlterConfigs).
//!
//! A tool for Kafka names only the configs that it knows. So our own ones stay, because their reset would end a queue or a backup.
//! A retention from a default stays too, because its reset would apply a default that was lowered since.

use super::retention_origin::RetentionOrigin;
use super::table::{RETENTION_MS, SCHEMA_VALIDATION};
use super::types::BACKUP_ENABLE;
use super::{SettingError, collect_pairs};
use laminarmq_types::retention::EXPIRY_SUSPENDED;
use std::collections::BTreeMap;

const OWN_NAMES: [&str; 4] = [BACKUP_ENABLE, EXPIRY_SUSPENDED, SCHEMA_VALIDATION, "flush"];
const OWN_PREFIXES: [&str; 3] = ["queue.", "errors.deadletterqueue.", "share.retry."];

/// Whether Kafka 4 lacks this config.
pub(crate) fn is_own(name: &str) -> bool {
    OWN_NAMES.contains(&name) || OWN_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Returns the configs after the replacement. The result is not validated yet.
pub(crate) fn replace_pairs(
    before: &BTreeMap<String, String>,
    requested: Vec<(String, Option<String>)>,
) -> Result<BTreeMap<String, String>, SettingError> {
    let mut pairs = before.clone();
    let is_default = RetentionOrigin::of(before) == Some(RetentionOrigin::Default);
    pairs.retain(|name, _| is_own(name) || (is_default && name == RETENTION_MS));
    pairs.extend(collect_pairs(requested.into_iter())?);
    Ok(pairs)
}
