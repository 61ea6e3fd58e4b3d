//! Checks the defaults of fields against their types, as Apache's Java library does.

use super::datum::Datum;
use super::types::{Field, Type};
use crate::Budget;
use crate::limits::NESTING_MAX;

/// Checks the records from the index `first` on. Those before it belong to references.
pub(super) fn check(types: &[Type], first: usize) -> Result<(), String> {
    let mut checker = Checker {
        types,
        budget: Budget::default(),
    };
    for candidate in &types[first..] {
        let Type::Record(record, fields) = candidate else {
            continue;
        };
        for field in fields {
            if let Some(default) = &field.default
                && !checker.has_valid_default(field, 0)
            {
                return Err(format!(
                    "the default of {}.{} is {default}, which is no value of its type ({})",
                    record.full,
                    field.name,
                    types[field.of].name()
                ));
            }
        }
    }
    Ok(())
}

struct Checker<'a> {
    types: &'a [Type],
    /// Nested unions are tried in all combinations.
    budget: Budget,
}

impl Checker<'_> {
    fn has_valid_default(&mut self, field: &Field, depth: usize) -> bool {
        match (&self.types[field.of], &field.default) {
            (_, None) => false,
            // Only in quotes can JSON have NaN and the infinities.
            (Type::Float | Type::Double, Some(Datum::String(text))) => text.parse::<f64>().is_ok(),
            (_, Some(default)) => self.is_valid(field.of, default, depth),
        }
    }

    fn is_valid(&mut self, of: usize, value: &Datum, depth: usize) -> bool {
        if depth > NESTING_MAX || self.budget.charge(1).is_err() {
            return false;
        }
        match (&self.types[of], value) {
            (Type::Null, Datum::Null)
            | (Type::Boolean, Datum::Boolean(_))
            | (Type::Float | Type::Double, Datum::Number(_))
            | (
                Type::String | Type::Bytes(_) | Type::Fixed(..) | Type::Enum(..),
                Datum::String(_),
            ) => true,
            (Type::Int, Datum::Number(text)) => text.parse::<i32>().is_ok(),
            (Type::Long, Datum::Number(text)) => text.parse::<i64>().is_ok(),
            (Type::Union(branches), _) => branches
                .iter()
                .any(|branch| self.is_valid(*branch, value, depth)),
            (Type::Array(of), Datum::Array(items)) => {
                items.iter().all(|item| self.is_valid(*of, item, depth + 1))
            }
            (Type::Map(of), Datum::Object(members)) => members
                .values()
                .all(|member| self.is_valid(*of, member, depth + 1)),
            (Type::Record(_, fields), Datum::Object(members)) => {
                fields.iter().all(|field| match members.get(&field.name) {
                    Some(member) => self.is_valid(field.of, member, depth + 1),
                    None => self.has_valid_default(field, depth + 1),
                })
            }
            _ => false,
        }
    }
}
