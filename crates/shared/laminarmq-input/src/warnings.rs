//! Warnings about the input. Each kind is given once, however many lines it applies to, and also if a file is read
//! twice.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Arc, Mutex, PoisonError};

pub(crate) use laminarmq_query::quoting::{listed, quoted};

/// Clones share the warnings that were given. By default, none is printed.
#[derive(Debug, Clone, Default)]
pub struct Warnings {
    given: Arc<Mutex<BTreeMap<&'static str, String>>>,
    print: Option<fn(&str)>,
}

impl Warnings {
    pub fn printed_by(print: fn(&str)) -> Self {
        Self {
            print: Some(print),
            ..Self::default()
        }
    }

    pub fn once(&self, kind: &'static str, text: impl Display) {
        let mut given = self.given.lock().unwrap_or_else(PoisonError::into_inner);
        given.entry(kind).or_insert_with(|| {
            let text = text.to_string();
            if let Some(print) = self.print {
                print(&text);
            }
            text
        });
    }

    pub fn by_kind(&self) -> BTreeMap<&'static str, String> {
        let given = self.given.lock().unwrap_or_else(PoisonError::into_inner);
        given.clone()
    }

    /// All warnings, one per line.
    pub fn text(&self) -> String {
        self.by_kind()
            .into_values()
            .map(|text| text + "\n")
            .collect()
    }
}
