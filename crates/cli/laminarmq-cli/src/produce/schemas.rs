//! `produce --schema`: encodes JSON by the latest version of a subject.

use std::borrow::Cow;

use clap::Args;
use laminarmq_input::record::Parsed;
use laminarmq_schema::{DecimalMark, Encoder, Notation, Part};
use laminarmq_text::failure::Failure;

use crate::BrokerArgs;
use crate::registry::{Registry, RegistryArgs};

#[derive(Debug, Args)]
#[command(next_help_heading = "Schema registry")]
pub(super) struct SchemaArgs {
    /// Encode each value, which is JSON, with the latest schema of this subject
    #[arg(long, value_name = "SUBJECT")]
    schema: Option<String>,
    /// The message of that schema, for Protobuf [default: its first]
    #[arg(long, value_name = "NAME", requires = "schema")]
    schema_message: Option<String>,
    /// Decimal mark of the numbers in CSV, for that schema [default: the only one that fits a cell]
    #[arg(long, value_name = "point|comma", requires = "schema", value_parser = parse_decimal_mark)]
    csv_decimal: Option<DecimalMark>,
    /// Encode each key with the latest schema of this subject
    #[arg(long, value_name = "SUBJECT")]
    key_schema: Option<String>,
    #[command(flatten)]
    registry: RegistryArgs,
}

fn parse_decimal_mark(text: &str) -> Result<DecimalMark, &'static str> {
    match text {
        "point" | "." => Ok(DecimalMark::Point),
        "comma" | "," => Ok(DecimalMark::Comma),
        _ => Err("use point or comma"),
    }
}

#[derive(Debug, Default)]
pub(super) struct Encoders {
    key: Option<Encoder>,
    value: Option<Encoder>,
    decimal_mark: Option<DecimalMark>,
}

impl SchemaArgs {
    pub(super) async fn encoders(&self, brokers: &BrokerArgs) -> Result<Option<Encoders>, Failure> {
        if self.schema.is_none() && self.key_schema.is_none() {
            return Ok(None);
        }
        let registry = self.registry.connect(brokers).await?;
        let of = |subject: &Option<String>, message| {
            subject
                .as_deref()
                .map(|subject| encoder(&registry, subject, message))
                .transpose()
        };
        Ok(Some(Encoders {
            key: of(&self.key_schema, None)?,
            value: of(&self.schema, self.schema_message.as_deref())?,
            decimal_mark: self.csv_decimal,
        }))
    }
}

fn encoder(registry: &Registry, subject: &str, message: Option<&str>) -> Result<Encoder, Failure> {
    let latest = registry.version(subject, None)?;
    let encoder = registry
        .parse(latest.definition)?
        .and_then(|it| it.into_encoder(latest.id, message));
    encoder.map_err(|why| {
        Failure::failed(format_args!(
            "cannot use version {} of `{subject}`: {why}",
            latest.version
        ))
    })
}

impl Encoders {
    /// Empty keys and values stay empty if that means null. `separator` is set for a row of CSV.
    pub(super) fn encode(
        &self,
        record: &mut Parsed<'_>,
        empty_is_null: bool,
        separator: Option<u8>,
    ) -> Result<(), String> {
        // Readers would take the id from such a header, and the new prefix for data.
        for (part, encoder) in [(Part::Key, &self.key), (Part::Value, &self.value)] {
            if encoder.is_some() {
                record
                    .headers
                    .retain(|(name, _)| name.as_bytes() != part.header());
            }
        }
        if let Some(key) = record
            .key
            .as_mut()
            .filter(|it| !(empty_is_null && it.is_empty()))
        {
            self.encode_key(key)?;
        }
        if let Some((encoder, value)) = self.value.as_ref().zip(
            record
                .value
                .as_mut()
                .filter(|it| !(empty_is_null && it.is_empty())),
        ) {
            *value = text(value)
                .and_then(|json| match separator {
                    Some(_) => encoder.encode_row(
                        json,
                        Notation {
                            mark: self.decimal_mark,
                            separator,
                        },
                    ),
                    None => encoder.encode(json),
                })
                .map_err(|why| format!("the value does not match its schema: {why}"))?
                .into();
        }
        Ok(())
    }

    /// A key that is a string needs no quotes.
    pub(super) fn encode_key(&self, key: &mut Cow<'_, [u8]>) -> Result<(), String> {
        let Some(encoder) = &self.key else {
            return Ok(());
        };
        let encoded = text(key).and_then(|text| encoder.encode_json_or_text(text));
        *key = encoded
            .map_err(|why| format!("the key does not match its schema: {why}"))?
            .into();
        Ok(())
    }
}

fn text(bytes: &[u8]) -> Result<&str, String> {
    str::from_utf8(bytes).map_err(|_| "it is not UTF-8".to_owned())
}
