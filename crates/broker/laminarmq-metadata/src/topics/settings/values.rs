//! Parses the values of topic configs. An error describes the valid values.

use std::fmt::Display;
use std::str::FromStr;

/// `i64::MAX`, which means "no limit" for many configs.
pub(super) const NO_LIMIT: &str = "9223372036854775807";

/// Parses an optional limit; -1 means no limit.
pub(super) fn bound(value: &str) -> Result<Option<u64>, String> {
    if value == "-1" {
        return Ok(None);
    }
    match number(value, 0, i64::MAX.unsigned_abs()) {
        Ok(bound) => Ok(Some(bound)),
        Err(_) => Err("-1, or a number from 0".to_owned()),
    }
}

pub(crate) fn bound_text(bound: Option<u64>) -> String {
    bound.map_or("-1".to_owned(), |bound| bound.to_string())
}

pub(crate) fn number(value: &str, min: u64, max: u64) -> Result<u64, String> {
    within(value, min, max)
}

fn within<T: FromStr + Ord + Display + Copy>(value: &str, min: T, max: T) -> Result<T, String> {
    match value.parse() {
        Ok(n) if (min..=max).contains(&n) => Ok(n),
        _ => Err(format!("a number from {min} to {max}")),
    }
}

pub(super) fn int(value: &str, min: i32, max: i32) -> Result<i32, String> {
    within(value, min, max)
}

pub(super) fn long(value: &str, min: i64) -> Result<i64, String> {
    within(value, min, i64::MAX)
}

/// Parses a number of milliseconds; [`NO_LIMIT`] is `None`.
pub(super) fn time_limit(value: &str) -> Result<Option<i64>, String> {
    Ok(Some(long(value, 0)?).filter(|ms| *ms != i64::MAX))
}

pub(super) fn time_limit_text(limit: Option<i64>) -> String {
    limit.unwrap_or(i64::MAX).to_string()
}

pub(super) fn boolean(value: &str) -> Result<(), String> {
    boolean_value(value).map(drop)
}

pub(crate) fn boolean_value(value: &str) -> Result<bool, String> {
    let parsed = value.to_ascii_lowercase().parse();
    parsed.map_err(|_| "\"true\" or \"false\"".to_owned())
}

/// Validates a list of replicas.
pub(super) fn replicas(value: &str) -> Result<(), String> {
    let is_number = |text: &str| text.parse::<u32>().is_ok();
    let is_replica = |text: &str| {
        text.split_once(':')
            .is_some_and(|(partition, node)| is_number(partition) && is_number(node))
    };
    let mut list = value.split(',').map(str::trim);
    if value == "*" || list.all(|text| text.is_empty() || is_replica(text)) {
        return Ok(());
    }
    Err("\"*\" or a list of PARTITION:NODE, such as \"0:1,1:2\"".to_owned())
}
