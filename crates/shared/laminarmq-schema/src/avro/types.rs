//! The types of a schema. They refer to each other by their indexes, so recursive ones need no special case.

use std::collections::HashMap;

use super::datum::Datum;
use super::decimal::Decimal;
use super::names::split;
use crate::cells::{ColumnType, TimeType, TypedColumns};

#[derive(Debug, Default)]
pub(crate) struct Schema {
    pub(super) types: Vec<Type>,
    pub(super) root: usize,
    /// Whether one of its unions [is a choice](is_choice).
    pub(super) has_choices: bool,
    /// The logical types of dates and times, by the index of their `int` or `long`.
    pub(super) times: HashMap<usize, TimeType>,
}

impl Schema {
    pub(crate) fn typed_columns(&self) -> TypedColumns {
        let fields = self.branches(self.root).flat_map(|branch| match branch {
            Type::Record(_, fields) => &fields[..],
            _ => &[],
        });
        let typed =
            fields.filter_map(|field| Some((field.name.clone(), self.column_type(field.of)?)));
        TypedColumns(typed.collect())
    }

    /// `None`: a cell of this type stays text.
    fn column_type(&self, at: usize) -> Option<ColumnType> {
        let is_literal = |of: &Type| match of {
            Type::Boolean | Type::Int | Type::Long | Type::Float | Type::Double => true,
            Type::Bytes(decimal) | Type::Fixed(_, _, decimal) => decimal.is_some(),
            _ => false,
        };
        if self.branches(at).any(|of| matches!(of, Type::String)) {
            return None;
        }
        let indexes = self.branch_indexes(at);
        match indexes.iter().find_map(|index| self.times.get(index)) {
            Some(time) => Some(ColumnType::Time(*time)),
            None => self
                .branches(at)
                .any(is_literal)
                .then_some(ColumnType::Literal),
        }
    }

    /// The branches of a union, or else the type itself.
    fn branches(&self, at: usize) -> impl Iterator<Item = &Type> {
        let indexes = self.branch_indexes(at);
        indexes.into_iter().map(|index| &self.types[index])
    }

    fn branch_indexes(&self, at: usize) -> Vec<usize> {
        match &self.types[at] {
            Type::Union(branches) => branches.clone(),
            _ => vec![at],
        }
    }
}

#[derive(Debug)]
pub(super) enum Type {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes(Option<Decimal>),
    String,
    Array(usize),
    Map(usize),
    Union(Vec<usize>),
    Record(Name, Vec<Field>),
    Enum(Name, Box<Symbols>),
    /// With its size in bytes.
    Fixed(Name, usize, Option<Decimal>),
}

/// With their namespaces.
#[derive(Debug)]
pub(super) struct Name {
    pub(super) full: String,
    pub(super) aliases: Vec<String>,
}

impl Name {
    pub(super) fn short(&self) -> &str {
        let (_, short) = split(&self.full);
        short
    }
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) aliases: Vec<String>,
    pub(super) of: usize,
    pub(super) default: Option<Datum>,
}

#[derive(Debug)]
pub(super) struct Symbols {
    pub(super) names: Vec<String>,
    pub(super) indexes: HashMap<String, usize>,
    pub(super) has_default: bool,
}

impl Type {
    /// The full name, if it has one. It is unique in a union.
    pub(super) fn name(&self) -> &str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bytes(_) => "bytes",
            Self::String => "string",
            Self::Array(_) => "array",
            Self::Map(_) => "map",
            Self::Union(_) => "union",
            Self::Record(name, _) | Self::Enum(name, _) | Self::Fixed(name, ..) => &name.full,
        }
    }
}

/// Whether a union has several branches other than null, of which plain JSON may fit more than one.
pub(super) fn is_choice(types: &[Type], branches: &[usize]) -> bool {
    let mut others = branches
        .iter()
        .filter(|branch| !matches!(types[**branch], Type::Null));
    others.nth(1).is_some()
}
