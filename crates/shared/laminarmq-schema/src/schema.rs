//! A parsed schema of any format.

use std::borrow::Cow;

use crate::TopLevelBytes;
use crate::cells::{Notation, TypedColumns};
use crate::comparison::Comparison;
use crate::limits::{ENCODED_BYTES_MAX, SCHEMA_BYTES_MAX};
use crate::notes::Notes;
use crate::{Budget, Format, SchemaId, Source, TooComplex, avro, json_schema, json_text, protobuf};

/// The errors of its functions are human-readable.
#[derive(Debug)]
pub struct Schema(Parsed);

#[derive(Debug)]
enum Parsed {
    Avro(avro::Schema),
    Protobuf(protobuf::Schema),
    Json(json_schema::Schema),
}

/// What the plain JSON of a record does not say.
#[derive(Debug)]
pub enum Choices {
    /// Avro: the JSON with unions as `{"type": value}`.
    JsonWithBranches(String),
    /// Protobuf: its message, which is not the first.
    Message(String),
}

/// The texts of a schema that is registered.
pub(crate) struct Texts {
    /// As close to what the client has sent as all clients can read.
    pub(crate) given: String,
    /// The same for equivalent spellings.
    pub(crate) normal: String,
    pub(crate) notes: Notes,
}

impl Schema {
    pub fn parse(source: &Source) -> Result<Self, String> {
        Self::with_texts(source).map(|(schema, _)| schema)
    }

    /// The text by which a registry recognizes all spellings of a schema.
    pub fn normal_form(source: &Source) -> Result<String, String> {
        Self::with_texts(source).map(|(_, texts)| texts.normal)
    }

    pub(crate) fn with_texts(source: &Source) -> Result<(Self, Texts), String> {
        let text = source.definition.text.trim_start_matches('\u{feff}');
        check_size(text)?;
        let imports = source.import_texts()?;
        match source.definition.format {
            Format::Avro => avro::Schema::parse(text, &imports)
                .map(|(schema, texts)| (Self(Parsed::Avro(schema)), texts)),
            Format::Protobuf => protobuf::Schema::parse(text, &imports)
                .map(|(schema, texts)| (Self(Parsed::Protobuf(schema)), texts)),
            Format::Json => json_schema::Schema::parse(text, &imports)
                .map(|(schema, texts)| (Self(Parsed::Json(schema)), texts)),
        }
    }

    /// The descriptor of a Protobuf schema, in base64.
    pub fn serialized(&self) -> Option<String> {
        match &self.0 {
            Parsed::Protobuf(schema) => Some(schema.serialized()),
            _ => None,
        }
    }

    /// Returns why this schema cannot read all records of `writer`; nothing if it can.
    pub fn incompatibilities(
        &self,
        writer: &Self,
        budget: &mut Budget,
    ) -> Result<Vec<String>, TooComplex> {
        Comparison::run(budget, |comparison| match (&self.0, &writer.0) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => {
                avro::compare(comparison, reader, writer)
            }
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => {
                protobuf::compare(comparison, reader, writer)
            }
            (Parsed::Json(reader), Parsed::Json(writer)) => {
                json_schema::compare(comparison, reader, writer)
            }
            _ => {
                comparison.fail("FORMAT_CHANGED", "the schemas have different formats");
                Ok(())
            }
        })
    }

    /// Converts what follows the [id](SchemaId::of) to JSON.
    pub fn decode(&self, pieces: [&[u8]; 2], form: TopLevelBytes) -> Result<String, String> {
        if pieces[0].len() + pieces[1].len() > ENCODED_BYTES_MAX {
            return Err(format!("it is larger than {ENCODED_BYTES_MAX} bytes"));
        }
        let bytes = joined(pieces);
        match &self.0 {
            Parsed::Avro(schema) => avro::decode(schema, &bytes, form),
            Parsed::Protobuf(schema) => schema.decode(&bytes),
            Parsed::Json(_) => json_schema::decode(bytes.into_owned()),
        }
    }

    /// For a record that can be [decoded](Self::decode): what an encoder needs to write the same types.
    pub fn choices(&self, pieces: [&[u8]; 2]) -> Option<Choices> {
        match &self.0 {
            Parsed::Avro(schema) => {
                avro::decode_with_branches(schema, &joined(pieces)).map(Choices::JsonWithBranches)
            }
            Parsed::Protobuf(schema) => schema.other_message(&joined(pieces)).map(Choices::Message),
            Parsed::Json(_) => None,
        }
    }

    /// `message` names a message of a Protobuf schema; the default is its first. The thread needs
    /// [`STACK_BYTES`](crate::limits::STACK_BYTES), also to encode.
    pub fn into_encoder(self, id: u32, message: Option<&str>) -> Result<Encoder, String> {
        let mut prefix = SchemaId::prefix(id);
        let (columns, target) = match self.0 {
            Parsed::Avro(schema) => (schema.typed_columns(), Target::Avro(schema)),
            Parsed::Protobuf(schema) => {
                let message = schema.message(message, &mut prefix)?;
                (protobuf::typed_columns(&message), Target::Protobuf(message))
            }
            Parsed::Json(schema) => (
                schema.typed_columns(),
                Target::Json(json_schema::DepthLimitedValidator::new(schema)?),
            ),
        };
        Ok(Encoder {
            prefix,
            columns,
            target,
        })
    }

    /// The same for a broker, where no schema may take unbounded time or stack.
    pub fn into_guarded_encoder(self, id: u32, message: Option<&str>) -> Result<Encoder, String> {
        match self.0 {
            Parsed::Json(schema) => Ok(Encoder {
                prefix: SchemaId::prefix(id),
                columns: schema.typed_columns(),
                target: Target::GuardedJson(json_schema::GuardedValidator::new(schema)?),
            }),
            _ => self.into_encoder(id, message),
        }
    }
}

pub(crate) fn check_size(text: &str) -> Result<(), String> {
    if text.len() > SCHEMA_BYTES_MAX {
        return Err(format!(
            "it is larger than {SCHEMA_BYTES_MAX} bytes; split it with references"
        ));
    }
    Ok(())
}

/// Only a record whose id is in a header can have two pieces, and needs a copy.
fn joined(pieces: [&[u8]; 2]) -> Cow<'_, [u8]> {
    match pieces {
        [only, []] | [[], only] => only.into(),
        _ => pieces.concat().into(),
    }
}

/// The normal form of an Avro schema with its references in place, as a generated class has it.
pub(crate) fn inlined_normal_form(source: &Source) -> Result<String, String> {
    let inlined = avro::inline(&source.definition.text, &source.import_texts()?)?;
    avro::Schema::parse(&inlined, &[]).map(|(_, texts)| texts.normal)
}

/// Converts JSON to the key or the value of a record.
#[derive(Debug)]
pub struct Encoder {
    prefix: Vec<u8>,
    columns: TypedColumns,
    target: Target,
}

#[derive(Debug)]
enum Target {
    Avro(avro::Schema),
    Protobuf(prost_reflect::MessageDescriptor),
    Json(json_schema::DepthLimitedValidator),
    GuardedJson(json_schema::GuardedValidator),
}

impl Encoder {
    pub fn encode(&self, json: &str) -> Result<Vec<u8>, String> {
        let mut out = self.prefix.clone();
        match &self.target {
            Target::Avro(schema) => avro::encode(schema, json, &mut out)?,
            Target::Protobuf(message) => protobuf::encode(message, json, &mut out)?,
            Target::GuardedJson(validator) => {
                validator.validate(&json_text::parse(json)?)?;
                out.extend_from_slice(json_text::compact(json).as_bytes());
            }
            Target::Json(validator) => {
                validator.validate(&json_text::parse(json)?)?;
                out.extend_from_slice(json_text::compact(json).as_bytes());
            }
        }
        Ok(out)
    }

    /// Encodes a row of CSV, which is a JSON object of strings. Cells become numbers, booleans or times where the schema has no
    /// string for them, and are null there if they are empty.
    pub fn encode_row(&self, row: &str, notation: Notation) -> Result<Vec<u8>, String> {
        let converted = self.columns.convert(row, notation);
        let converted = converted.map_err(|cell| cell.to_string())?;
        self.encode(converted.as_deref().unwrap_or(row))
    }

    /// A string needs no quotes here.
    pub fn encode_json_or_text(&self, text: &str) -> Result<Vec<u8>, String> {
        self.encode(text).or_else(|why| {
            self.encode(&serde_json::Value::from(text).to_string())
                .map_err(|_| why)
        })
    }
}

#[cfg(test)]
mod tests;
