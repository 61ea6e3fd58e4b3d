//! Converts JSON to Avro's binary encoding: the form that [`decode`](super::decode()) writes, or unions as `{"type": value}`.

use super::types::{Decimal, Field, Schema, Type};
use crate::json_text::too_deep;
use crate::limits::{NESTING_MAX, STEPS_MAX};
use crate::wire::{write_length, write_long};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value};

pub(crate) fn encode(schema: &Schema, value: &Value, out: &mut Vec<u8>) -> Result<(), String> {
    Encoder {
        schema,
        out,
        steps: 0,
    }
    .value(
        schema.root,
        value,
        Place {
            depth: 0,
            is_default: false,
        },
    )
}

struct Encoder<'a> {
    schema: &'a Schema,
    out: &'a mut Vec<u8>,
    /// Nested unions are tried in all combinations.
    steps: usize,
}

#[derive(Clone, Copy)]
struct Place {
    depth: usize,
    /// In a default, each character of a string stands for a byte.
    is_default: bool,
}

impl Encoder<'_> {
    fn value(&mut self, of: usize, value: &Value, place: Place) -> Result<(), String> {
        self.steps += 1;
        if place.depth > NESTING_MAX || self.steps > STEPS_MAX {
            return Err(format!("{}, or its unions are too ambiguous", too_deep()));
        }
        let (of, inner) = (
            &self.schema.types[of],
            Place {
                depth: place.depth + 1,
                ..place
            },
        );
        match (of, value) {
            (Type::Union(branches), _) => return self.union(branches, value, place),
            (Type::Record(_, fields), Value::Object(members)) => {
                return self.record(fields, members, inner);
            }
            (Type::Array(of), Value::Array(items)) => {
                self.begin_block(items.len());
                for (at, item) in items.iter().enumerate() {
                    self.value(*of, item, inner)
                        .map_err(|why| format!("item {at}: {why}"))?;
                }
            }
            (Type::Map(of), Value::Object(members)) => {
                self.begin_block(members.len());
                for (name, member) in members {
                    self.bytes(name.as_bytes());
                    self.value(*of, member, inner)
                        .map_err(|why| format!("{name}: {why}"))?;
                }
            }
            _ => {
                return self.scalar(of, value, place).ok_or_else(|| {
                    format!("expected {}, not {}", expectation(of), outline(value))
                });
            }
        }
        self.out.push(0);
        Ok(())
    }

    fn begin_block(&mut self, count: usize) {
        if count > 0 {
            write_length(count, self.out);
        }
    }

    fn bytes(&mut self, bytes: &[u8]) {
        write_length(bytes.len(), self.out);
        self.out.extend_from_slice(bytes);
    }

    fn scalar(&mut self, of: &Type, value: &Value, place: Place) -> Option<()> {
        match of {
            Type::Null => value.as_null()?,
            Type::Boolean => self.out.push(value.as_bool()?.into()),
            Type::Int => write_long(i32::try_from(value.as_i64()?).ok()?.into(), self.out),
            Type::Long => write_long(value.as_i64()?, self.out),
            #[expect(
                clippy::cast_possible_truncation,
                reason = "the type has no more precision"
            )]
            Type::Float => self.out.extend((float(value)? as f32).to_le_bytes()),
            Type::Double => self.out.extend(float(value)?.to_le_bytes()),
            Type::String => self.bytes(value.as_str()?.as_bytes()),
            Type::Bytes(decimal) => self.bytes(&bytes(value, *decimal, None, place)?),
            Type::Fixed(_, size, decimal) => self
                .out
                .extend(bytes(value, *decimal, Some(*size), place).filter(|it| it.len() == *size)?),
            Type::Enum(_, symbols) => {
                write_length(*symbols.indexes.get(value.as_str()?)?, self.out);
            }
            Type::Array(_) | Type::Map(_) | Type::Union(_) | Type::Record(..) => return None,
        }
        Some(())
    }

    /// Takes the first branch that fits.
    fn union(&mut self, branches: &[usize], value: &Value, place: Place) -> Result<(), String> {
        let (start, mut reasons) = (self.out.len(), Vec::new());
        let wrapped = value
            .as_object()
            .filter(|it| it.len() == 1)
            .and_then(|it| it.iter().next());
        let named = wrapped.and_then(|(name, inner)| {
            Some((
                branches
                    .iter()
                    .position(|it| self.schema.types[*it].name() == name)?,
                inner,
            ))
        });
        for (at, value) in named
            .into_iter()
            .chain((0..branches.len()).map(|at| (at, value)))
        {
            write_length(at, self.out);
            match self.value(branches[at], value, place) {
                Ok(()) => return Ok(()),
                Err(why) if self.steps > STEPS_MAX => return Err(why),
                Err(why) => reasons.push(why),
            }
            self.out.truncate(start);
        }
        // The branch that got furthest has the longest path in its reason.
        Err(reasons
            .into_iter()
            .max_by_key(|it| (it.matches(": ").count(), !it.starts_with("expected null")))
            .unwrap_or_else(|| "the union is empty".to_owned()))
    }

    fn record(
        &mut self,
        fields: &[Field],
        members: &Map<String, Value>,
        place: Place,
    ) -> Result<(), String> {
        if fields
            .iter()
            .filter(|it| members.contains_key(&it.name))
            .count()
            < members.len()
            && !place.is_default
        {
            let unknown = members
                .keys()
                .find(|name| fields.iter().all(|it| it.name != **name))
                .expect("counted above");
            return Err(format!("{unknown}: the schema has no such field"));
        }
        for field in fields {
            let written = match (members.get(&field.name), &field.default) {
                (Some(value), _) => self.value(field.of, value, place),
                (None, Some(default)) => self.value(
                    field.of,
                    default,
                    Place {
                        is_default: true,
                        ..place
                    },
                ),
                (None, None) => self
                    .value(field.of, &Value::Null, place)
                    .map_err(|_| "it is missing, and has no default".to_owned()),
            };
            written.map_err(|why| format!("{}: {why}", field.name))?;
        }
        Ok(())
    }
}

fn float(value: &Value) -> Option<f64> {
    value.as_f64().or_else(|| {
        value
            .as_str()
            .filter(|it| matches!(*it, "NaN" | "Infinity" | "-Infinity"))?
            .parse()
            .ok()
    })
}

fn bytes(value: &Value, decimal: Decimal, size: Option<usize>, place: Place) -> Option<Vec<u8>> {
    match (value, decimal) {
        (Value::String(text), _) if place.is_default => {
            text.chars().map(|it| u8::try_from(it).ok()).collect()
        }
        (Value::String(text), None) => STANDARD.decode(text).ok(),
        (Value::String(text), Some(scale)) => unscaled(text, scale.into(), size),
        // The parser has rounded a longer number with a fraction.
        (Value::Number(number), Some(scale))
            if !number.is_f64() || number.to_string().len() <= 16 =>
        {
            unscaled(&number.to_string(), scale.into(), size)
        }
        _ => None,
    }
}

/// Returns a decimal in two's complement. It is never rounded.
fn unscaled(text: &str, scale: usize, size: Option<usize>) -> Option<Vec<u8>> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let fraction = Some(fraction.trim_end_matches('0'))
        .filter(|it| it.len() <= scale && text.contains(|it: char| it.is_ascii_digit()))?;
    let number: i128 = format!("{whole}{fraction:0<scale$}").parse().ok()?;
    let needed = (number.leading_zeros().max(number.leading_ones()) as usize - 1) / 8;
    let digits = &number.to_be_bytes()[needed..];
    let mut bytes = vec![
        if number < 0 { 0xff } else { 0 };
        size.map_or(Some(0), |it| it
            .checked_sub(digits.len())
            .filter(|it| *it <= 256))?
    ];
    bytes.extend_from_slice(digits);
    Some(bytes)
}

fn expectation(of: &Type) -> String {
    match of {
        Type::Bytes(Some(scale)) | Type::Fixed(_, _, Some(scale)) => {
            format!("a decimal with at most {scale} places, in quotes if it is long")
        }
        Type::Bytes(None) => "bytes in base64".to_owned(),
        Type::Fixed(_, size, None) => format!("{size} bytes in base64"),
        Type::Enum(name, _) => format!("a symbol of {}", name.full),
        other => other.name().to_owned(),
    }
}

fn outline(value: &Value) -> String {
    match value {
        Value::Array(_) => "an array".to_owned(),
        Value::Object(_) => "an object".to_owned(),
        Value::String(text) if text.len() > 40 => "this string".to_owned(),
        other => other.to_string(),
    }
}
