//! Converts JSON to Avro's binary encoding. It reads the form that [`decode`](super::decode())
//! writes, and also unions as `{"type": value}`.

use std::collections::BTreeMap;
use std::fmt::Display;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::datum::Datum;
use super::decimal::{Decimal, Digits};
use super::types::{Field, Schema, Type};
use crate::json_text::too_deep;
use crate::limits::{DECODED_BYTES_MAX, NESTING_MAX, STEPS_MAX};
use crate::wire::{write_length, write_long};

pub(crate) fn encode(schema: &Schema, json: &str, out: &mut Vec<u8>) -> Result<(), String> {
    let value = Datum::parse(json)?;
    let place = Place {
        depth: 0,
        origin: Origin::Record,
    };
    if let root @ Type::Bytes(decimal) = &schema.types[schema.root] {
        // Confluent's serializers write no length here.
        let bytes = bytes(&value, *decimal, None, place.origin);
        out.extend(bytes.ok_or_else(|| mismatch(root, &value).text)?);
        return Ok(());
    }
    let mut encoder = Encoder {
        schema,
        out,
        steps: 0,
        bytes_max: DECODED_BYTES_MAX + 8 * json.len(),
    };
    encoder
        .value(schema.root, &value, place)
        .map(drop)
        .map_err(|unfit| unfit.text)
}

struct Encoder<'a> {
    schema: &'a Schema,
    out: &'a mut Vec<u8>,
    /// Bounds the work: nested unions are tried in all combinations, and defaults can nest.
    steps: usize,
    /// Defaults and decimals can take many more bytes than their JSON.
    bytes_max: usize,
}

#[derive(Clone, Copy)]
struct Place {
    depth: usize,
    origin: Origin,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Record,
    /// In a default, each character of a string stands for a byte.
    Default,
}

/// How well a type holds a value, the best first. A composite value has the worst of its parts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    Exact,
    /// Nothing is lost, but it is read in another form: 1 as 1.0, text as bytes, or with further fields.
    Converted,
    RoundedToDouble,
    RoundedToFloat,
}

/// Why a value cannot be encoded.
struct Unfit {
    /// The path to the offending part, and the reason.
    text: String,
    /// The number of elements of that path.
    depth: usize,
    /// Whether the value as a whole seems to be of another type: null was expected, or it has an unknown field. In a union, that says
    /// less than the reason of any other branch that got as far.
    suggests_other_branch: bool,
}

impl Unfit {
    fn new(reason: impl Into<String>) -> Self {
        Self {
            text: reason.into(),
            depth: 0,
            suggests_other_branch: false,
        }
    }

    /// The error of the value that has the offending one as this field, key or item.
    fn within(self, part: impl Display) -> Self {
        Self {
            text: format!("{part}: {}", self.text),
            depth: self.depth + 1,
            suggests_other_branch: false,
        }
    }
}

impl Encoder<'_> {
    fn value(&mut self, of: usize, value: &Datum, place: Place) -> Result<Fit, Unfit> {
        self.steps += match value {
            Datum::String(text) | Datum::Number(text) => 1 + text.len() / 16,
            _ => 1,
        };
        if place.depth > NESTING_MAX || self.steps > STEPS_MAX {
            return Err(Unfit::new(format!(
                "{}, or its unions are too ambiguous",
                too_deep()
            )));
        }
        if self.out.len() > self.bytes_max {
            self.steps += STEPS_MAX;
            return Err(Unfit::new(format!(
                "its encoding is larger than {} bytes",
                self.bytes_max
            )));
        }
        let inner = Place {
            depth: place.depth + 1,
            ..place
        };
        match (&self.schema.types[of], value) {
            (Type::Union(branches), _) => self.union(branches, value, place),
            (Type::Record(_, fields), Datum::Object(members)) => {
                self.record(fields, members, inner)
            }
            (Type::Array(of), Datum::Array(items)) => {
                self.block(items.iter().enumerate(), |encoder, (index, item)| {
                    encoder
                        .value(*of, item, inner)
                        .map_err(|why| why.within(format_args!("item {index}")))
                })
            }
            (Type::Map(of), Datum::Object(members)) => {
                self.block(members.iter(), |encoder, (name, member)| {
                    encoder.bytes(name.as_bytes());
                    encoder
                        .value(*of, member, inner)
                        .map_err(|why| why.within(name))
                })
            }
            (of, _) => self
                .scalar(of, value, place.origin)
                .ok_or_else(|| mismatch(of, value)),
        }
    }

    fn block<T>(
        &mut self,
        items: impl ExactSizeIterator<Item = T>,
        write: impl Fn(&mut Self, T) -> Result<Fit, Unfit>,
    ) -> Result<Fit, Unfit> {
        if items.len() > 0 {
            write_length(items.len(), self.out);
        }
        let mut fit = Fit::Exact;
        for item in items {
            fit = fit.max(write(self, item)?);
        }
        write_length(0, self.out);
        Ok(fit)
    }

    fn bytes(&mut self, bytes: &[u8]) {
        write_length(bytes.len(), self.out);
        self.out.extend_from_slice(bytes);
    }

    fn scalar(&mut self, of: &Type, value: &Datum, origin: Origin) -> Option<Fit> {
        match (of, value) {
            (Type::Null, Datum::Null) => {}
            (Type::Boolean, Datum::Boolean(flag)) => self.out.push(u8::from(*flag)),
            (Type::Int, Datum::Number(text)) => {
                write_long(text.parse::<i32>().ok()?.into(), self.out);
            }
            (Type::Long, Datum::Number(text)) => write_long(text.parse().ok()?, self.out),
            (Type::Float, _) => return self.float(value),
            (Type::Double, _) => {
                let (number, fit) = double(value)?;
                self.out.extend(number.to_le_bytes());
                return Some(fit);
            }
            (Type::String, Datum::String(text)) => self.bytes(text.as_bytes()),
            (Type::Bytes(decimal), _) => self.bytes(&bytes(value, *decimal, None, origin)?),
            (Type::Fixed(_, size, decimal), _) => {
                let bytes = bytes(value, *decimal, Some(*size), origin);
                self.out.extend(bytes.filter(|bytes| bytes.len() == *size)?);
            }
            (Type::Enum(_, symbols), Datum::String(symbol)) => {
                write_length(*symbols.indexes.get(symbol)?, self.out);
            }
            _ => return None,
        }
        Some(match of {
            Type::Bytes(_) | Type::Fixed(..) => Fit::Converted,
            _ => Fit::Exact,
        })
    }

    fn float(&mut self, value: &Datum) -> Option<Fit> {
        let (wide, fit) = double(value)?;
        #[expect(clippy::cast_possible_truncation, reason = "the fit reports the loss")]
        let narrow = wide as f32;
        if narrow.is_finite() != wide.is_finite() {
            return None;
        }
        self.out.extend(narrow.to_le_bytes());
        let is_unchanged = f64::from(narrow).to_bits() == wide.to_bits();
        Some(if is_unchanged {
            fit
        } else {
            Fit::RoundedToFloat
        })
    }

    /// Takes the branch that the value names, or else the first of those that fit best.
    fn union(&mut self, branches: &[usize], value: &Datum, place: Place) -> Result<Fit, Unfit> {
        let start = self.out.len();
        let named = self.named_branch(branches, value);
        let candidates = named
            .into_iter()
            .chain((0..branches.len()).map(|index| (index, value)));
        let mut best: Option<(Fit, Vec<u8>)> = None;
        let mut reasons = Vec::new();
        for (attempt, (index, value)) in candidates.enumerate() {
            let is_chosen = place.origin == Origin::Default || (named.is_some() && attempt == 0);
            write_length(index, self.out);
            match self.value(branches[index], value, place) {
                Ok(fit) if fit == Fit::Exact || is_chosen => return Ok(fit),
                Ok(fit) if best.as_ref().is_none_or(|(other, _)| fit < *other) => {
                    best = Some((fit, self.out.split_off(start)));
                }
                Ok(_) => {}
                Err(why) if self.steps > STEPS_MAX => return Err(why),
                Err(why) => reasons.push(why),
            }
            self.out.truncate(start);
        }
        let (fit, bytes) = best.ok_or_else(|| most_specific(reasons))?;
        self.out.extend(bytes);
        Ok(fit)
    }

    /// The index of the branch and the value in `{"type": value}`.
    fn named_branch<'v>(&self, branches: &[usize], value: &'v Datum) -> Option<(usize, &'v Datum)> {
        let Datum::Object(members) = value else {
            return None;
        };
        let (name, inner) = members.first_key_value().filter(|_| members.len() == 1)?;
        let index = branches
            .iter()
            .position(|branch| self.schema.types[*branch].name() == name)?;
        Some((index, inner))
    }

    fn record(
        &mut self,
        fields: &[Field],
        members: &BTreeMap<String, Datum>,
        place: Place,
    ) -> Result<Fit, Unfit> {
        let given = fields
            .iter()
            .filter(|field| members.contains_key(&field.name))
            .count();
        if given < members.len() && place.origin == Origin::Record {
            let is_unknown = |name: &&String| fields.iter().all(|field| field.name != **name);
            let unknown = members.keys().find(is_unknown).expect("counted above");
            return Err(Unfit {
                suggests_other_branch: true,
                ..Unfit::new("the schema has no such field").within(unknown)
            });
        }
        let mut fit = Fit::Exact;
        for field in fields {
            let written = match members.get(&field.name) {
                Some(value) => self.value(field.of, value, place),
                None => self.missing(field, place).map(|_| Fit::Converted),
            };
            fit = fit.max(written.map_err(|why| why.within(&field.name))?);
        }
        Ok(fit)
    }

    /// Writes the default of the field, or else null if its type allows that.
    fn missing(&mut self, field: &Field, place: Place) -> Result<Fit, Unfit> {
        let place = Place {
            origin: Origin::Default,
            ..place
        };
        match &field.default {
            // Java also accepts such a default in quotes.
            Some(Datum::String(text))
                if matches!(self.schema.types[field.of], Type::Float | Type::Double)
                    && Digits::parse(text).is_some() =>
            {
                self.value(field.of, &Datum::Number(text.clone()), place)
            }
            Some(default) => self.value(field.of, default, place),
            None => self
                .value(field.of, &Datum::Null, place)
                .map_err(|_| Unfit::new("it is missing, and has no default")),
        }
    }
}

/// The branch of a union that got furthest has the longest path in its reason.
fn most_specific(reasons: Vec<Unfit>) -> Unfit {
    reasons
        .into_iter()
        .max_by_key(|why| (why.depth, !why.suggests_other_branch))
        .unwrap_or_else(|| Unfit::new("the union is empty"))
}

fn double(value: &Datum) -> Option<(f64, Fit)> {
    match value {
        Datum::Number(text) => {
            let number = text
                .parse()
                .ok()
                .filter(|number: &f64| number.is_finite())?;
            let fit = if Digits::parse(text) != Digits::parse(&format!("{number:e}")) {
                Fit::RoundedToDouble
            } else if text.contains(['.', 'e', 'E']) {
                Fit::Exact
            } else {
                Fit::Converted
            };
            Some((number, fit))
        }
        Datum::String(text) if matches!(text.as_str(), "NaN" | "Infinity" | "-Infinity") => {
            Some((text.parse().ok()?, Fit::Converted))
        }
        _ => None,
    }
}

fn bytes(
    value: &Datum,
    decimal: Option<Decimal>,
    size: Option<usize>,
    origin: Origin,
) -> Option<Vec<u8>> {
    match (value, decimal) {
        (Datum::String(text), _) if origin == Origin::Default => {
            text.chars().map(|byte| u8::try_from(byte).ok()).collect()
        }
        (Datum::String(text), None) => STANDARD.decode(text).ok(),
        (Datum::String(text) | Datum::Number(text), Some(decimal)) => decimal.encode(text, size),
        _ => None,
    }
}

fn mismatch(of: &Type, value: &Datum) -> Unfit {
    let expected = match of {
        Type::Bytes(Some(decimal)) | Type::Fixed(_, _, Some(decimal)) => decimal.to_string(),
        Type::Bytes(None) => "bytes in base64".to_owned(),
        Type::Fixed(_, size, None) => format!("{size} bytes in base64"),
        Type::Enum(name, _) => format!("a symbol of {}", name.full),
        other => other.name().to_owned(),
    };
    Unfit {
        suggests_other_branch: matches!(of, Type::Null),
        ..Unfit::new(format!("expected {expected}, not {value}"))
    }
}
