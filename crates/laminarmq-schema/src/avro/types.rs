//! The types of a schema. They refer to each other by their indexes, so recursive ones need no special case.

use std::collections::HashMap;

use super::datum::Datum;
use super::decimal::Decimal;

#[derive(Debug, Default)]
pub(crate) struct Schema {
    pub(super) types: Vec<Type>,
    pub(super) root: usize,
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
        self.full.rsplit('.').next().unwrap_or_default()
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
