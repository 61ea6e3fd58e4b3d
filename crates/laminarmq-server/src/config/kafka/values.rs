//! Translates the settings that depend on no other one.

use std::path::Path;

use laminarmq_broker::limits::{BATCH_BYTES_MAX, RETENTION_MAX};
use laminarmq_cli::values::typed;

use super::given::Value;
use super::table::Conversion;
use super::translation::Translation;
use crate::config::setting::{Kind, NONE};
use crate::config::settings::named;

/// Each data directory of laminarmq or Kafka has one of these files.
const DATA_MARKS: [&str; 2] = ["meta.json", "meta.properties"];

pub(super) fn translate(
    name: &str,
    value: &Value,
    (ours, how): (&'static str, Conversion),
    out: &mut Translation,
) -> Result<(), String> {
    let text = match how {
        Conversion::Combined => return Ok(()),
        Conversion::Same => value.text.clone(),
        Conversion::Time => time(milliseconds(name, value)?, &named(ours).kind),
        Conversion::Limit => {
            let Kind::Count { max, .. } = named(ours).kind else {
                unreachable!("a limit is a count");
            };
            value.number()?.min(max.into()).to_string()
        }
        Conversion::NoneIfOff => match typed::switch(&value.text) {
            Some(true) => return Ok(()),
            Some(false) => NONE.to_owned(),
            None => return Err(value.problem("it is neither `true` nor `false`")),
        },
        Conversion::FirstDirectory => first_directory(value, out)?,
        Conversion::TopicDefault if value.text.is_empty() => {
            out.warnings.push(value.problem(
                "it is empty, so topics keep all records, as in Kafka; for the default, remove it",
            ));
            format!("{name}=")
        }
        Conversion::TopicDefault if value.text.contains('=') => {
            return Err(value.problem("its value has an `=`; check for a missing line end"));
        }
        Conversion::TopicDefault => format!("{name}={}", value.text),
        Conversion::SegmentAge => format!("segment.ms={}", milliseconds(name, value)?),
        Conversion::BatchSize => {
            let bytes = value.number()?;
            if bytes > BATCH_BYTES_MAX.into() {
                out.warnings.push(value.problem(format_args!(
                    "lowered to {BATCH_BYTES_MAX}, the largest size of a batch"
                )));
            }
            format!("{name}={}", bytes.min(BATCH_BYTES_MAX.into()))
        }
    };
    out.set(ours, text, value);
    Ok(())
}

fn first_directory(value: &Value, out: &mut Translation) -> Result<String, String> {
    let (first, others) = value.text.split_once(',').unwrap_or((&value.text, ""));
    for other in others
        .split(',')
        .map(typed::clean)
        .filter(|it| !it.is_empty())
    {
        if DATA_MARKS
            .iter()
            .any(|it| Path::new(other).join(it).exists())
        {
            return Err(value.problem(format_args!(
                "{other:?} has data, but only the first directory is used; name only the one to use"
            )));
        }
    }
    if !others.trim().is_empty() {
        out.warnings
            .push(value.problem("only the first directory is used"));
    }
    Ok(first.to_owned())
}

fn milliseconds(name: &str, value: &Value) -> Result<i128, String> {
    let unit = match name.rsplit('.').next() {
        Some("hours") => 3_600_000,
        Some("minutes") => 60_000,
        _ => 1,
    };
    Ok(value.number()? * unit)
}

/// People write "no limit" as a negative number, or as the largest one.
fn time(milliseconds: i128, kind: &Kind) -> String {
    let longest = RETENTION_MAX.as_millis();
    let limit = u128::try_from(milliseconds)
        .ok()
        .filter(|it| *it <= longest);
    match (limit, kind) {
        (None, Kind::PeriodOrNone(_)) => NONE.to_owned(),
        (None, _) => format!("{longest}ms"),
        (Some(0), Kind::Period(_)) => String::from("1ms"),
        (Some(limit), _) => format!("{limit}ms"),
    }
}
