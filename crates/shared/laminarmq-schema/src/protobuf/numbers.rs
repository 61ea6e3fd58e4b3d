//! Checks the numbers in the JSON of a record, of which the library would clamp or round some.

use prost_reflect::{Kind, MessageDescriptor};
use serde_json::Value;

/// From here on, a double stands for several integers.
const INEXACT_FROM: f64 = 9_007_199_254_740_992.0;

/// Also rounds floats, because the library rejects the largest one in its shortest spelling.
pub(super) fn check(message: &MessageDescriptor, json: &mut Value) -> Result<(), String> {
    if message.parent_file().name() == "google/protobuf/wrappers.proto"
        && let Some(wrapped) = message.get_field(1)
    {
        return check_value(&wrapped.kind(), json);
    }
    for (name, member) in json.as_object_mut().into_iter().flatten() {
        let Some(field) = message
            .get_field_by_json_name(name)
            .or_else(|| message.get_field_by_name(name))
        else {
            continue;
        };
        let (kind, values) = match (field.kind(), member) {
            (Kind::Message(entry), Value::Object(entries)) if field.is_map() => (
                entry.map_entry_value_field().kind(),
                entries.values_mut().collect(),
            ),
            (kind, Value::Array(items)) => (kind, items.iter_mut().collect()),
            (kind, single) => (kind, vec![single]),
        };
        for value in values {
            check_value(&kind, value).map_err(|why| format!("{name}: {why}"))?;
        }
    }
    Ok(())
}

fn check_value(kind: &Kind, value: &mut Value) -> Result<(), String> {
    let number = value.as_f64().or_else(|| value.as_str()?.parse().ok());
    match (kind, number.filter(|number| number.is_finite())) {
        (Kind::Message(message), _) => check(message, value),
        (
            Kind::Int64 | Kind::Uint64 | Kind::Sint64 | Kind::Fixed64 | Kind::Sfixed64,
            Some(number),
        ) if value.is_f64() && number.abs() >= INEXACT_FROM => {
            Err("the integer is out of range, or needs plain digits".to_owned())
        }
        (Kind::Float, Some(number)) => {
            #[expect(
                clippy::cast_possible_truncation,
                reason = "the type has no more precision"
            )]
            let narrow = number as f32;
            if !narrow.is_finite() {
                return Err("the number is too large for a float".to_owned());
            }
            *value = f64::from(narrow).into();
            Ok(())
        }
        _ => Ok(()),
    }
}
