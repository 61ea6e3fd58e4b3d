//! Records in Protobuf's JSON mapping, with the names of the schema.
//!
//! A record starts with the path to its message: a count and the indexes, as zigzag varints. A count of 0 is the first message.

use super::Schema;
use crate::json_text::Output;
use crate::wire::{read_long, write_length, write_long};
use prost::Message as _;
use prost_reflect::{DynamicMessage, MessageDescriptor, SerializeOptions};

const NO_MESSAGE: &str = "the schema has no message with its index";

impl Schema {
    pub(crate) fn decode(&self, mut input: &[u8]) -> Result<String, String> {
        let message = DynamicMessage::decode(self.read_path(&mut input)?, input)
            .map_err(|it| it.to_string())?;
        let (options, mut out) = (
            SerializeOptions::new()
                .use_proto_field_name(true)
                .skip_default_fields(false),
            Output::default(),
        );
        message
            .serialize_with_options(&mut out.serializer(), &options)
            .map_err(|it| it.to_string())?;
        Ok(out.finish())
    }

    fn read_path(&self, input: &mut &[u8]) -> Result<MessageDescriptor, String> {
        let count = read_long(input)?;
        let mut index =
            || Ok::<_, String>(usize::try_from(read_long(input)?).unwrap_or(usize::MAX));
        let mut message = self
            .0
            .messages()
            .nth(if count == 0 { 0 } else { index()? })
            .ok_or(NO_MESSAGE)?;
        for _ in 1..count {
            // Some clients count the messages of maps, and others do not.
            let at = index()?;
            let child = message
                .child_messages()
                .nth(at)
                .filter(|it| !it.is_map_entry());
            let child = child.or_else(|| {
                message
                    .child_messages()
                    .filter(|it| !it.is_map_entry())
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
            self.0
                .parent_pool()
                .get_message_by_name(name)
                .filter(|it| it.parent_file() == self.0)
        };
        let message = match name {
            Some(name) => find(name)
                .or_else(|| find(&format!("{}.{name}", self.0.package_name())))
                .ok_or_else(|| format!("it has no message {name}"))?,
            None => self.0.messages().next().ok_or("it has no message")?,
        };
        // The other elements are numbers of fields of the descriptor.
        let path = Vec::from_iter(message.path().iter().skip(1).step_by(2).copied());
        let path = if path == [0] { &[][..] } else { &path };
        write_length(path.len(), out);
        path.iter().for_each(|it| write_long((*it).into(), out));
        Ok(message)
    }
}

pub(crate) fn encode(
    message: &MessageDescriptor,
    json: &str,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    let parsed = DynamicMessage::deserialize(
        message.clone(),
        &mut serde_json::Deserializer::from_str(json),
    )
    .map_err(|it| it.to_string())?;
    parsed.encode(out).map_err(|it| it.to_string())
}
