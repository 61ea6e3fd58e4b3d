//! The rules for changing messages in Protobuf's language guide. As in Confluent's registry, the package and the names of
//! messages count too, because readers find the classes of records by them.

use super::Schema;
use super::print::type_name;
use super::repair::declared_name;
use crate::comparison::{Comparison, Step};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, OneofDescriptor};

pub(crate) fn compare(
    comparison: &mut Comparison<'_>,
    Schema { file: reader, .. }: &Schema,
    Schema { file: writer, .. }: &Schema,
) -> Step {
    let packages = [reader, writer].map(|file| file.package_name());
    if packages[0] != packages[1] {
        comparison.fail(
            "PACKAGE_CHANGED",
            format_args!(
                "the reader has the package {:?}, and the writer {:?}",
                packages[0], packages[1]
            ),
        );
        return Ok(());
    }
    let mut pending = Vec::from_iter(writer.messages());
    while let Some(written) = pending.pop() {
        comparison.at(written.full_name(), |comparison| {
            match reader
                .parent_pool()
                .get_message_by_name(written.full_name())
            {
                Some(read) => {
                    pending.extend(
                        written
                            .child_messages()
                            .filter(|child| !child.is_map_entry()),
                    );
                    messages(comparison, &read, &written)?;
                }
                None => comparison.fail("MESSAGE_REMOVED", "the reader lacks this message"),
            }
            Ok(())
        })?;
    }
    Ok(())
}

fn messages(
    comparison: &mut Comparison<'_>,
    reader: &MessageDescriptor,
    writer: &MessageDescriptor,
) -> Step {
    let address =
        |message: &MessageDescriptor| std::ptr::from_ref(message.descriptor_proto()).addr();
    comparison.once(vec![address(reader), address(writer)], |comparison| {
        comparison.budget.charge(writer.fields().len())?;
        for written in writer.fields().filter(FieldDescriptor::is_required) {
            if reader.get_field(written.number()).is_none() {
                comparison.fail_at(
                    declared_name(written.name()),
                    "REQUIRED_FIELD_REMOVED",
                    "the writer requires this field, and the reader lacks it",
                )?;
            }
        }
        for read in reader.fields() {
            comparison.at(declared_name(read.name()), |comparison| {
                field(comparison, &read, writer.get_field(read.number()).as_ref())
            })?;
        }
        reader
            .oneofs()
            .filter(|group| !group.is_synthetic())
            .try_for_each(|read| {
                comparison.at(read.name(), |comparison| oneof(comparison, &read, writer))
            })
    })
}

fn field(
    comparison: &mut Comparison<'_>,
    reader: &FieldDescriptor,
    writer: Option<&FieldDescriptor>,
) -> Step {
    if reader.is_required() && !writer.is_some_and(FieldDescriptor::is_required) {
        comparison.fail(
            "REQUIRED_FIELD_ADDED",
            "the reader requires this field, and the writer does not",
        );
    }
    let Some(writer) = writer else { return Ok(()) };
    let read = reader.kind();
    let written = writer.kind();
    let rule = match (&read, &written) {
        _ if reader.is_group() != writer.is_group() => "FIELD_KIND_CHANGED",
        (Kind::Message(read), Kind::Message(written))
            if local_name(read) == local_name(written)
                || read.is_map_entry()
                || written.is_map_entry() =>
        {
            return messages(comparison, read, written);
        }
        (Kind::Message(_), Kind::Message(_)) => "FIELD_NAMED_TYPE_CHANGED",
        (Kind::Message(_), _) | (_, Kind::Message(_)) => "FIELD_KIND_CHANGED",
        // Bytes need not be UTF-8, which a reader of a string demands.
        (Kind::Bytes, Kind::Bytes | Kind::String) | (Kind::String, Kind::String) => return Ok(()),
        _ if encoding(&read).is_none() || encoding(&read) != encoding(&written) => {
            "FIELD_SCALAR_KIND_CHANGED"
        }
        _ => {
            if reader.is_list() != writer.is_list() {
                comparison.fail(
                    "FIELD_NUMERIC_LABEL_CHANGED",
                    "this number is repeated in only one of the schemas",
                );
            }
            return Ok(());
        }
    };
    comparison.fail(
        rule,
        format_args!(
            "the reader expects {} in field {}, and the writer has {}",
            type_name(&read),
            reader.number(),
            type_name(&written)
        ),
    );
    Ok(())
}

/// The name without the package: the message of a field may move to another file.
fn local_name(message: &MessageDescriptor) -> &str {
    message.full_name()[message.package_name().len()..].trim_start_matches('.')
}

/// Numbers with the same encoding can be read as each other.
fn encoding(kind: &Kind) -> Option<&'static str> {
    Some(match kind {
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => {
            "varint"
        }
        Kind::Sint32 | Kind::Sint64 => "zigzag",
        Kind::Fixed32 | Kind::Sfixed32 => "fixed32",
        Kind::Fixed64 | Kind::Sfixed64 => "fixed64",
        Kind::Float => "float",
        Kind::Double => "double",
        Kind::String | Kind::Bytes | Kind::Message(_) => return None,
    })
}

fn oneof(
    comparison: &mut Comparison<'_>,
    reader: &OneofDescriptor,
    writer: &MessageDescriptor,
) -> Step {
    let written = Vec::from_iter(
        reader
            .fields()
            .filter_map(|field| writer.get_field(field.number())),
    );
    let Some(first) = written.first() else {
        return Ok(());
    };
    let own = first.containing_oneof();
    if let Some(other) = written[1..]
        .iter()
        .find(|field| own.is_none() || field.containing_oneof() != own)
    {
        comparison.fail(
            "MULTIPLE_FIELDS_MOVED_TO_ONEOF",
            format_args!(
                "the writer can set both {} and {}, and the reader keeps only one",
                declared_name(first.name()),
                declared_name(other.name())
            ),
        );
    }
    for field in own.iter().flat_map(OneofDescriptor::fields) {
        comparison.budget.charge(1)?;
        if reader.parent_message().get_field(field.number()).is_none() {
            comparison.fail(
                "ONEOF_FIELD_REMOVED",
                format_args!(
                    "the reader lacks {}, and would take it for no value",
                    declared_name(field.name())
                ),
            );
        }
    }
    Ok(())
}
