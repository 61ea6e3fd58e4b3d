//! Tracks which fields the generated values cover. A field that always has the same value would be compared
//! without proving anything.

use std::collections::{BTreeMap, BTreeSet};

use super::tree::Tree;

/// For each field, the first two different values.
#[derive(Debug, Default)]
pub(crate) struct Fields(BTreeMap<String, BTreeSet<String>>);

impl Fields {
    /// Records every field of the message and of its parts.
    pub(crate) fn note(&mut self, message: &str, tree: &Tree) {
        match tree {
            Tree::Struct(part, fields) => {
                for (field, value) in fields.iter().filter(|(_, value)| !value.is_secret()) {
                    let seen = self.0.entry(format!("{message}: {part}.{field}"));
                    let seen = seen.or_default();
                    if seen.len() < 2 {
                        seen.insert(format!("{value:?}"));
                    }
                    self.note(message, value);
                }
            }
            Tree::Tuple(_, values) | Tree::List(values) => {
                for value in values {
                    self.note(message, value);
                }
            }
            Tree::Atom(_) => {}
        }
    }

    /// Number of fields.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Fields that always had the same value.
    pub(crate) fn constant(&self) -> Vec<&str> {
        let constant = self.0.iter().filter(|(_, values)| values.len() < 2);
        constant.map(|(field, _)| field.as_str()).collect()
    }
}
