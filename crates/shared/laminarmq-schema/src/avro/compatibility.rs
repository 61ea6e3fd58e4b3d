//! The rules of schema resolution in Avro's specification. The names of the rules are those of Avro's Java library.

use super::types::{Field, Name, Schema, Type};
use crate::comparison::{Comparison, Step};
use std::collections::HashMap;

pub(crate) fn compare(comparison: &mut Comparison<'_>, reader: &Schema, writer: &Schema) -> Step {
    Schemas { reader, writer }.check(comparison, reader.root, writer.root)
}

#[derive(Clone, Copy)]
struct Schemas<'a> {
    reader: &'a Schema,
    writer: &'a Schema,
}

impl Schemas<'_> {
    fn check(self, comparison: &mut Comparison<'_>, reader: usize, writer: usize) -> Step {
        comparison.budget.charge(1)?;
        let types = (&self.reader.types[reader], &self.writer.types[writer]);
        match types {
            (_, Type::Union(branches)) => {
                return branches
                    .iter()
                    .try_for_each(|branch| self.check(comparison, reader, *branch));
            }
            (Type::Union(branches), _) => return self.union(comparison, branches, writer),
            (Type::Array(read), Type::Array(written)) | (Type::Map(read), Type::Map(written)) => {
                return comparison.once(vec![reader, writer], |comparison| {
                    self.check(comparison, *read, *written)
                });
            }
            (Type::Record(own, _), Type::Record(other, _))
            | (Type::Enum(own, _), Type::Enum(other, _))
            | (Type::Fixed(own, ..), Type::Fixed(other, ..)) => {
                comparison.budget.charge(own.aliases.len())?;
                if answers_to(own, other) {
                    return comparison.once(vec![reader, writer], |comparison| {
                        self.named(comparison, types)
                    });
                }
                comparison.fail(
                    "NAME_MISMATCH",
                    format_args!(
                        "the reader expects {}, and has no alias for {}",
                        own.full, other.full
                    ),
                );
            }
            (read, written) if is_promoted(read, written) => {}
            (read, written) => comparison.fail(
                "TYPE_MISMATCH",
                format_args!(
                    "the reader expects {}, and the writer has {}",
                    read.name(),
                    written.name()
                ),
            ),
        }
        Ok(())
    }

    fn union(self, comparison: &mut Comparison<'_>, branches: &[usize], writer: usize) -> Step {
        if comparison.any(branches, |comparison, branch| {
            self.check(comparison, *branch, writer)
        })? {
            return Ok(());
        }
        let name = self.writer.types[writer].name();
        match branches
            .iter()
            .find(|branch| self.reader.types[**branch].name() == name)
        {
            // It says which field is the cause.
            Some(namesake) => self.check(comparison, *namesake, writer)?,
            None => comparison.fail(
                "MISSING_UNION_BRANCH",
                format_args!("the union of the reader has no branch for {name}"),
            ),
        }
        Ok(())
    }

    fn named(self, comparison: &mut Comparison<'_>, types: (&Type, &Type)) -> Step {
        match types {
            (Type::Record(_, read), Type::Record(_, written)) => {
                self.fields(comparison, read, written)?;
            }
            (Type::Fixed(_, read, _), Type::Fixed(_, written, _)) if read != written => {
                comparison.fail(
                    "FIXED_SIZE_MISMATCH",
                    format_args!("the reader expects {read} bytes, and the writer has {written}"),
                );
            }
            (Type::Enum(_, read), Type::Enum(_, written)) if !read.has_default => {
                comparison.budget.charge(written.names.len())?;
                for symbol in written
                    .names
                    .iter()
                    .filter(|symbol| !read.indexes.contains_key(*symbol))
                {
                    comparison.fail(
                        "MISSING_ENUM_SYMBOLS",
                        format_args!("the enum of the reader has neither {symbol} nor a default"),
                    );
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn fields(self, comparison: &mut Comparison<'_>, read: &[Field], written: &[Field]) -> Step {
        comparison.budget.charge(written.len())?;
        let written: HashMap<_, _> = written
            .iter()
            .map(|field| (&field.name, field.of))
            .collect();
        for field in read {
            comparison.budget.charge(field.aliases.len())?;
            comparison.at(&field.name, |comparison| {
                match [&field.name]
                    .into_iter()
                    .chain(&field.aliases)
                    .find_map(|name| written.get(name))
                {
                    Some(written) => self.check(comparison, field.of, *written)?,
                    None if field.default.is_some() => {}
                    None => comparison.fail(
                        "READER_FIELD_MISSING_DEFAULT_VALUE",
                        "the writer lacks this field, and the reader has no default for it",
                    ),
                }
                Ok(())
            })?;
        }
        Ok(())
    }
}

fn answers_to(reader: &Name, writer: &Name) -> bool {
    reader.short() == writer.short() || reader.aliases.contains(&writer.full)
}

fn is_promoted(reader: &Type, writer: &Type) -> bool {
    use Type::{Boolean, Bytes, Double, Float, Int, Long, Null, String};
    matches!(
        (reader, writer),
        (Null, Null)
            | (Boolean, Boolean)
            | (Int, Int)
            | (Long, Int | Long)
            | (Float, Int | Long | Float)
            | (Double, Int | Long | Float | Double)
            | (Bytes(_) | String, Bytes(_) | String)
    )
}
