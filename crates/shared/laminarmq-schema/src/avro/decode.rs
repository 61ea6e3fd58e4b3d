//! Converts Avro's binary encoding to plain JSON: a union is its value, bytes are base64, and a decimal is a string of digits.

use super::decimal::Decimal;
use super::types::{Field, Schema, Type, is_choice};
use crate::json_text::{Output, too_deep};
use crate::limits::NESTING_MAX;
use crate::wire::read_long;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The form of a record whose whole Avro schema is `bytes`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TopLevelBytes {
    /// Only the bytes, as Confluent's serializers write them.
    Raw,
    /// After their length, as `produce` of release 25664db wrote them.
    LengthPrefixed,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Unions {
    Plain,
    /// As `{"type": value}`, if they have a choice other than null.
    Named,
}

pub(crate) fn decode(schema: &Schema, input: &[u8], form: TopLevelBytes) -> Result<String, String> {
    decode_with(schema, input, form, Unions::Plain)
}

/// `None`: no union of the schema has a choice, or the record cannot be decoded.
pub(crate) fn decode_with_branches(schema: &Schema, input: &[u8]) -> Option<String> {
    schema
        .has_choices
        .then(|| decode_with(schema, input, TopLevelBytes::Raw, Unions::Named).ok())?
}

fn decode_with(
    schema: &Schema,
    input: &[u8],
    form: TopLevelBytes,
    unions: Unions,
) -> Result<String, String> {
    let mut decoder = Decoder {
        unions,
        schema,
        input,
        out: Output::default(),
    };
    match (&schema.types[schema.root], form) {
        (Type::Bytes(decimal), TopLevelBytes::Raw) => decoder.bytes(input.len(), *decimal)?,
        _ => decoder.value(schema.root, 0)?,
    }
    match decoder.input.len() {
        0 => Ok(decoder.out.finish()),
        rest => Err(format!("{rest} bytes follow its end")),
    }
}

/// Each value adds to the output, whose limit so bounds the time too.
struct Decoder<'a> {
    unions: Unions,
    schema: &'a Schema,
    input: &'a [u8],
    out: Output,
}

const INCOMPLETE: &str = "it ends too early";

impl<'a> Decoder<'a> {
    fn value(&mut self, of: usize, depth: usize) -> Result<(), String> {
        if depth > NESTING_MAX {
            return Err(too_deep());
        }
        match &self.schema.types[of] {
            Type::Null => self.out.text("null"),
            Type::Boolean => self
                .array::<1>()
                .and_then(|[byte]| self.out.value(&(byte != 0))),
            Type::Int | Type::Long => {
                read_long(&mut self.input).and_then(|number| self.out.value(&number))
            }
            Type::Float => self
                .array()
                .map(f32::from_le_bytes)
                .and_then(|number| self.float(number)),
            Type::Double => self
                .array()
                .map(f64::from_le_bytes)
                .and_then(|number| self.float(number)),
            Type::String => self.string(),
            Type::Bytes(decimal) => self.index().and_then(|size| self.bytes(size, *decimal)),
            Type::Fixed(_, size, decimal) => self.bytes(*size, *decimal),
            Type::Enum(_, symbols) => self
                .one_of(&symbols.names)
                .and_then(|symbol| self.out.value(symbol)),
            Type::Union(branches) => self.union(branches, depth),
            Type::Record(_, fields) => self.record(fields, depth + 1),
            Type::Array(of) => self.blocks(["[", "]"], |decoder| decoder.value(*of, depth + 1)),
            Type::Map(of) => self.blocks(["{", "}"], |decoder| {
                decoder.string()?;
                decoder.out.text(":")?;
                decoder.value(*of, depth + 1)
            }),
        }
    }

    fn union(&mut self, branches: &'a [usize], depth: usize) -> Result<(), String> {
        let branch = *self.one_of(branches)?;
        let types = &self.schema.types;
        if self.unions == Unions::Plain
            || matches!(types[branch], Type::Null)
            || !is_choice(types, branches)
        {
            return self.value(branch, depth);
        }
        self.out.text("{")?;
        self.out.value(types[branch].name())?;
        self.out.text(":")?;
        self.value(branch, depth + 1)?;
        self.out.text("}")
    }

    fn take(&mut self, size: usize) -> Result<&'a [u8], String> {
        Ok(self.input.split_off(..size).ok_or(INCOMPLETE)?)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], String> {
        Ok(self.take(N)?.try_into().expect("N bytes"))
    }

    fn index(&mut self) -> Result<usize, String> {
        Ok(usize::try_from(read_long(&mut self.input)?)
            .map_err(|_| "a length or an index is negative")?)
    }

    fn one_of<T>(&mut self, all: &'a [T]) -> Result<&'a T, String> {
        Ok(all
            .get(self.index()?)
            .ok_or("the index of a union or an enum is out of range")?)
    }

    fn float<F: Copy + Into<f64> + serde::Serialize>(&mut self, number: F) -> Result<(), String> {
        match number.into() {
            wide if wide.is_finite() => self.out.value(&number),
            f64::INFINITY => self.out.value("Infinity"),
            f64::NEG_INFINITY => self.out.value("-Infinity"),
            _ => self.out.value("NaN"),
        }
    }

    fn string(&mut self) -> Result<(), String> {
        let bytes = self.index().and_then(|size| self.take(size))?;
        self.out.value(&String::from_utf8_lossy(bytes))
    }

    fn bytes(&mut self, size: usize, decimal: Option<Decimal>) -> Result<(), String> {
        let bytes = self.take(size)?;
        let text = match decimal {
            Some(decimal) => decimal.decode(bytes)?,
            None => STANDARD.encode(bytes),
        };
        self.out.value(&text)
    }

    fn record(&mut self, fields: &[Field], depth: usize) -> Result<(), String> {
        self.out.text("{")?;
        for (at, field) in fields.iter().enumerate() {
            self.out.text(if at > 0 { "," } else { "" })?;
            self.out.value(&field.name)?;
            self.out.text(":")?;
            self.value(field.of, depth)?;
        }
        self.out.text("}")
    }

    fn blocks(
        &mut self,
        [open, close]: [&str; 2],
        item: impl Fn(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        self.out.text(open)?;
        let mut separator = "";
        loop {
            let count = read_long(&mut self.input)?;
            if count == 0 {
                return self.out.text(close);
            }
            if count < 0 {
                // The size of the block in bytes.
                read_long(&mut self.input)?;
            }
            for _ in 0..count.unsigned_abs() {
                self.out.text(std::mem::replace(&mut separator, ","))?;
                item(self)?;
            }
        }
    }
}
