//! A parsed schema of any format.

use crate::comparison::Comparison;
use crate::limits::{ENCODED_BYTES_MAX, SCHEMA_BYTES_MAX};
use crate::{Budget, Format, SchemaId, Source, TooComplex, avro, json_schema, json_text, protobuf};
use serde_json::Value;

/// The errors of its functions are human-readable.
#[derive(Debug)]
pub struct Schema(Parsed);

#[derive(Debug)]
enum Parsed {
    Avro(avro::Schema),
    Protobuf(protobuf::Schema),
    Json(json_schema::Schema),
}

/// The texts of a schema that is registered.
pub(crate) struct Texts {
    /// As close to what the client has sent as all clients can read.
    pub(crate) given: String,
    /// The same for equivalent spellings.
    pub(crate) normal: String,
}

impl Schema {
    pub fn parse(source: &Source) -> Result<Self, String> {
        Self::with_texts(source).map(|it| it.0)
    }

    pub(crate) fn with_texts(source: &Source) -> Result<(Self, Texts), String> {
        let (format, text) = (
            source.definition.format,
            source.definition.text.trim_start_matches('\u{feff}'),
        );
        check_size(text)?;
        if let Some((name, other)) = source.imports.iter().find(|it| it.1.format != format) {
            return Err(format!(
                "the reference {name:?} has the format {}, not {format}",
                other.format
            ));
        }
        let imports = Vec::from_iter(
            source
                .imports
                .iter()
                .map(|(name, it)| (name.as_str(), it.text.as_str())),
        );
        let (parsed, given, normal) = match format {
            Format::Avro => {
                let (schema, normal) = avro::Schema::parse(text, &imports)?;
                (
                    Parsed::Avro(schema),
                    json_text::compact(text),
                    normal.to_string(),
                )
            }
            Format::Json => {
                let schema = json_schema::Schema::parse(text, &imports)?;
                let normal = schema.normal_form();
                (Parsed::Json(schema), json_text::compact(text), normal)
            }
            Format::Protobuf => {
                let (schema, given) = protobuf::Schema::parse(text, &imports)?;
                let normal = schema.normal_form();
                (Parsed::Protobuf(schema), given, normal)
            }
        };
        Ok((Self(parsed), Texts { given, normal }))
    }

    /// The descriptor of a Protobuf schema, in base64.
    pub fn serialized(&self) -> Option<String> {
        match &self.0 {
            Parsed::Protobuf(it) => Some(it.serialized()),
            _ => None,
        }
    }

    /// Returns why this schema cannot read all records of `writer`; nothing if it can.
    pub fn incompatibilities(
        &self,
        writer: &Self,
        budget: &mut Budget,
    ) -> Result<Vec<String>, TooComplex> {
        Comparison::run(budget, |it| match (&self.0, &writer.0) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => avro::compare(it, reader, writer),
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => {
                protobuf::compare(it, reader, writer)
            }
            (Parsed::Json(reader), Parsed::Json(writer)) => {
                json_schema::compare(it, reader, writer)
            }
            _ => {
                it.fail("FORMAT_CHANGED", "the schemas have different formats");
                Ok(())
            }
        })
    }

    /// Converts what follows the [id](SchemaId::of) to JSON.
    pub fn decode(&self, pieces: [&[u8]; 2]) -> Result<String, String> {
        if pieces[0].len() + pieces[1].len() > ENCODED_BYTES_MAX {
            return Err(format!("it is larger than {ENCODED_BYTES_MAX} bytes"));
        }
        let bytes = pieces.concat();
        match &self.0 {
            Parsed::Avro(it) => avro::decode(it, &bytes),
            Parsed::Protobuf(it) => it.decode(&bytes),
            Parsed::Json(_) => json_schema::decode(bytes),
        }
    }

    /// `message` names a message of a Protobuf schema; the default is its first.
    pub fn into_encoder(self, id: u32, message: Option<&str>) -> Result<Encoder, String> {
        let mut prefix = SchemaId::prefix(id);
        let target = match self.0 {
            Parsed::Avro(it) => Target::Avro(it),
            Parsed::Protobuf(it) => Target::Protobuf(it.message(message, &mut prefix)?),
            Parsed::Json(it) => Target::Json(it.validator()?),
        };
        Ok(Encoder { prefix, target })
    }
}

pub(crate) fn check_size(text: &str) -> Result<(), String> {
    match text.len() > SCHEMA_BYTES_MAX {
        true => Err(format!(
            "it is larger than {SCHEMA_BYTES_MAX} bytes; split it with references"
        )),
        false => Ok(()),
    }
}

/// Converts JSON to the key or the value of a record.
#[derive(Debug)]
pub struct Encoder {
    prefix: Vec<u8>,
    target: Target,
}

#[derive(Debug)]
enum Target {
    Avro(avro::Schema),
    Protobuf(prost_reflect::MessageDescriptor),
    Json(jsonschema::Validator),
}

impl Encoder {
    pub fn encode(&self, json: &str) -> Result<Vec<u8>, String> {
        let (value, mut out): (Value, _) = (json_text::parse(json)?, self.prefix.clone());
        match &self.target {
            Target::Avro(schema) => avro::encode(schema, &value, &mut out)?,
            Target::Protobuf(message) => protobuf::encode(message, json, &mut out)?,
            Target::Json(validator) => {
                validator
                    .validate(&value)
                    .map_err(|it| json_schema::describe(&it))?;
                out.extend_from_slice(json_text::compact(json).as_bytes());
            }
        }
        Ok(out)
    }
}

#[cfg(test)]
mod tests;
