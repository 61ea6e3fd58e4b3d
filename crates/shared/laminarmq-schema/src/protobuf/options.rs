//! Prints options and their values.

use prost_reflect::prost_types::field_descriptor_proto::Type;
use prost_reflect::prost_types::{FieldDescriptorProto, UninterpretedOption};
use prost_reflect::{DynamicMessage, Kind, MapKey, Value};

/// The name and the value of an option whose type is unknown.
pub(super) fn uninterpreted(option: &UninterpretedOption) -> (String, String) {
    let parts = option.name.iter().map(|part| {
        if part.is_extension {
            format!("({})", part.name_part)
        } else {
            part.name_part.clone()
        }
    });
    let values = [
        option.identifier_value.clone(),
        option.positive_int_value.map(|number| number.to_string()),
        option.negative_int_value.map(|number| number.to_string()),
        option.double_value.map(float),
        option.string_value.as_ref().map(quote),
        option
            .aggregate_value
            .as_ref()
            .map(|fields| format!("{{ {fields} }}")),
    ];
    let value = values.into_iter().flatten().next().unwrap_or_default();
    (Vec::from_iter(parts).join("."), value)
}

pub(super) fn quote(text: impl AsRef<[u8]>) -> String {
    format!("\"{}\"", text.as_ref().escape_ascii())
}

/// What is written as an option, and stored in the field.
pub(super) fn pseudo_options(field: &FieldDescriptorProto) -> Vec<String> {
    let default = field
        .default_value
        .as_ref()
        .map(|text| match field.r#type() {
            Type::String => quote(text),
            // It is escaped already.
            Type::Bytes => format!("\"{text}\""),
            Type::Float | Type::Double => text.parse::<f64>().map_or(text.clone(), float),
            _ => text.clone(),
        });
    let capitalize = |word: &str| {
        word.get(..1).map_or(String::new(), |first| {
            first.to_ascii_uppercase() + &word[1..]
        })
    };
    let mut words = field.name().split('_');
    let usual =
        words.next().unwrap_or_default().to_owned() + &String::from_iter(words.map(capitalize));
    let json_name = field
        .json_name
        .as_ref()
        .filter(|name| **name != usual && field.extendee.is_none());
    default
        .map(|value| format!("default = {value}"))
        .into_iter()
        .chain(json_name.map(|name| format!("json_name = {}", quote(name))))
        .collect()
}

fn float(number: f64) -> String {
    format!("{number:?}").to_lowercase()
}

/// As `name = value`, in the order of their numbers.
pub(super) fn interpreted(all: &DynamicMessage) -> Vec<String> {
    assignments(all, ['(', ')'])
        .into_iter()
        .map(|(name, value)| format!("{name} = {value}"))
        .collect()
}

/// One for each element of a list or a map. The names of extensions are in these brackets.
fn assignments(message: &DynamicMessage, [open, close]: [char; 2]) -> Vec<(String, String)> {
    let fields = message
        .fields()
        .map(|(field, value)| (field.name().to_owned(), field.kind(), value));
    let extensions = message.extensions().map(|(extension, value)| {
        (
            format!("{open}{}{close}", extension.full_name()),
            extension.kind(),
            value,
        )
    });
    fields
        .chain(extensions)
        .flat_map(|(name, kind, value)| {
            literals(value, &kind)
                .into_iter()
                .map(move |literal| (name.clone(), literal))
        })
        .collect()
}

fn literals(value: &Value, kind: &Kind) -> Vec<String> {
    vec![match value {
        Value::List(items) => return items.iter().flat_map(|item| literals(item, kind)).collect(),
        Value::Map(entries) => {
            let of_value = kind
                .as_message()
                .map_or(Kind::Bool, |entry| entry.map_entry_value_field().kind());
            let entry = |(key, value): (&MapKey, _)| {
                format!(
                    "{{ key: {} value: {} }}",
                    literals(&key.clone().into(), kind).concat(),
                    literals(value, &of_value).concat()
                )
            };
            let mut entries = Vec::from_iter(entries.iter().map(entry));
            entries.sort();
            return entries;
        }
        Value::Message(message) => format!(
            "{{ {}}}",
            String::from_iter(
                assignments(message, ['[', ']'])
                    .into_iter()
                    .map(|(name, value)| format!("{name}: {value} "))
            )
        ),
        Value::EnumNumber(number) => kind
            .as_enum()
            .and_then(|enumeration| enumeration.get_value(*number))
            .map_or(number.to_string(), |value| value.name().to_owned()),
        Value::String(text) => quote(text),
        Value::Bytes(bytes) => quote(bytes),
        Value::Bool(flag) => flag.to_string(),
        Value::I32(number) => number.to_string(),
        Value::I64(number) => number.to_string(),
        Value::U32(number) => number.to_string(),
        Value::U64(number) => number.to_string(),
        Value::F32(number) => float((*number).into()),
        Value::F64(number) => float(*number),
    }]
}
