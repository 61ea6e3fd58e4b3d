//! Records in Protobuf's JSON mapping, with the names of the schema.
//!
//! A record starts with the path to its message: a count and the indexes, as zigzag varints. A count of 0 is the first message.

use super::Schema;
use super::numbers;
use super::repair::{declared_name, restore_names};
use crate::cells::TypedColumns;
use crate::json_text::{self, Output};
use crate::wire::{read_long, write_length, write_long};
use prost::Message as _;
use prost_reflect::{
    DynamicMessage, Kind, MessageDescriptor, ReflectMessage as _, SerializeOptions, Value,
};

const NO_MESSAGE: &str = "the schema has no message with its index";

impl Schema {
    pub(crate) fn decode(&self, mut input: &[u8]) -> Result<String, String> {
        let message = DynamicMessage::decode(self.read_path(&mut input)?, input)
            .map_err(|error| error.to_string())?;
        let options = SerializeOptions::new()
            .use_proto_field_name(true)
            .skip_default_fields(false);
        let mut out = Output::default();
        message
            .serialize_with_options(&mut out.serializer(), &options)
            .map_err(|error| error.to_string())?;
        let json = out.finish();
        Ok(if self.has_substitutes {
            restore_names(&json)
        } else {
            json
        })
    }

    /// `None` for the first message of the file.
    pub(crate) fn other_message(&self, mut input: &[u8]) -> Option<String> {
        let message = self.read_path(&mut input).ok()?;
        (self.file.messages().next()? != message).then(|| message.full_name().to_owned())
    }

    fn read_path(&self, input: &mut &[u8]) -> Result<MessageDescriptor, String> {
        let count = read_long(input)?;
        let mut index =
            || Ok::<_, String>(usize::try_from(read_long(input)?).unwrap_or(usize::MAX));
        let mut message = self
            .file
            .messages()
            .nth(if count == 0 { 0 } else { index()? })
            .ok_or(NO_MESSAGE)?;
        for _ in 1..count {
            // Some clients count the messages of maps, and others do not.
            let at = index()?;
            let child = message
                .child_messages()
                .nth(at)
                .filter(|child| !child.is_map_entry());
            let child = child.or_else(|| {
                message
                    .child_messages()
                    .filter(|child| !child.is_map_entry())
                    .nth(at)
            });
            message = child.ok_or(NO_MESSAGE)?;
        }
        Ok(message)
    }

    /// Finds a message by its name, with or without the package, and writes its path.
    pub(crate) fn message(
        &self,
        name: Option<&str>,
        out: &mut Vec<u8>,
    ) -> Result<MessageDescriptor, String> {
        let find = |name: &str| {
            self.file
                .parent_pool()
                .get_message_by_name(name)
                .filter(|message| message.parent_file() == self.file)
        };
        let message = match name {
            Some(name) => find(name)
                .or_else(|| find(&format!("{}.{name}", self.file.package_name())))
                .ok_or_else(|| format!("it has no message {name}"))?,
            None => self.file.messages().next().ok_or("it has no message")?,
        };
        // The other elements are numbers of fields of the descriptor.
        let path = Vec::from_iter(message.path().iter().skip(1).step_by(2).copied());
        let path = if path == [0] { &[][..] } else { &path };
        write_length(path.len(), out);
        path.iter()
            .for_each(|index| write_long((*index).into(), out));
        Ok(message)
    }
}

pub(crate) fn encode(
    message: &MessageDescriptor,
    json: &str,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    let mut json = json_text::parse(json)?;
    numbers::check(message, &mut json)?;
    let parsed =
        DynamicMessage::deserialize(message.clone(), json).map_err(|error| error.to_string())?;
    check_required(&parsed)?;
    parsed.encode(out).map_err(|error| error.to_string())
}

/// A column may have the name of its field, or the name for JSON.
pub(crate) fn typed_columns(message: &MessageDescriptor) -> TypedColumns {
    let is_typed = |kind| {
        !matches!(
            kind,
            Kind::String | Kind::Bytes | Kind::Message(_) | Kind::Enum(_)
        )
    };
    let fields = message.fields().filter(|field| is_typed(field.kind()));
    let names = fields.flat_map(|field| {
        [
            declared_name(field.name()).to_owned(),
            field.json_name().to_owned(),
        ]
    });
    TypedColumns::of_literals(names)
}

/// Other libraries cannot read a record that lacks a required field.
fn check_required(message: &DynamicMessage) -> Result<(), String> {
    for field in message.descriptor().fields() {
        let checked = if message.has_field(&field) {
            check_nested(&message.get_field(&field))
        } else if field.is_required() {
            Err("it is missing, and required".to_owned())
        } else {
            Ok(())
        };
        checked.map_err(|why| format!("{}: {why}", declared_name(field.name())))?;
    }
    message
        .extensions()
        .try_for_each(|(_, value)| check_nested(value))
}

fn check_nested(value: &Value) -> Result<(), String> {
    match value {
        Value::Message(message) => check_required(message),
        Value::List(items) => items.iter().try_for_each(check_nested),
        Value::Map(entries) => entries.values().try_for_each(check_nested),
        _ => Ok(()),
    }
}
