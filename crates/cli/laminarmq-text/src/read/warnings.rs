//! Warnings about the input. Each kind is printed once, however many lines it applies to, and also if a file is read
//! twice.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Arc, Mutex, PoisonError};

pub use laminarmq_query::quoting::{listed, quoted};

use crate::output;
use crate::output::shown::{self, Keep};

/// Clones share the warnings that were printed.
#[derive(Debug, Clone)]
pub struct Warnings {
    printed: Arc<Mutex<BTreeMap<&'static str, String>>>,
    print: fn(&str),
}

impl Default for Warnings {
    fn default() -> Self {
        Self {
            printed: Arc::default(),
            print: |text| output::warn(shown::text(text, Keep::Nothing)),
        }
    }
}

impl Warnings {
    pub fn once(&self, kind: &'static str, text: impl Display) {
        let mut printed = self.printed.lock().unwrap_or_else(PoisonError::into_inner);
        printed.entry(kind).or_insert_with(|| {
            let text = text.to_string();
            (self.print)(&text);
            text
        });
    }
}

#[cfg(any(test, feature = "test-util"))]
impl Warnings {
    pub fn unprinted() -> Self {
        Self {
            print: |_| {},
            ..Self::default()
        }
    }

    /// All warnings, one per line.
    pub fn text(&self) -> String {
        let printed = self.printed.lock().expect("no panic");
        printed.values().map(|text| format!("{text}\n")).collect()
    }
}
