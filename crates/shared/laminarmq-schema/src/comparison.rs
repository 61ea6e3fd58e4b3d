//! What the compatibility checks of all formats share: the path to a field, the findings, recursion, and the bound of the work.

use crate::limits::{DEPTH_MAX, FINDINGS_MAX, STEPS_MAX};
use std::collections::HashSet;
use std::fmt::Display;

/// Parts of a finding come from the schemas, and may be long.
const PART_CHARS_MAX: usize = 200;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the schemas are too complex to compare; delete old versions, use a level that is not transitive, or NONE"
)]
pub struct TooComplex;

pub(crate) type Step = Result<(), TooComplex>;

/// The steps that are left.
#[derive(Debug)]
pub struct Budget(usize);

impl Default for Budget {
    fn default() -> Self {
        Self(STEPS_MAX)
    }
}

impl Budget {
    pub fn charge(&mut self, steps: usize) -> Result<(), TooComplex> {
        self.0 = self.0.checked_sub(steps).ok_or(TooComplex)?;
        Ok(())
    }
}

/// Identifies a pair of types.
pub(crate) type Pair = Vec<usize>;

/// Whether one schema, the reader, can read the records of another, the writer.
pub(crate) struct Comparison<'a> {
    pub(crate) budget: &'a mut Budget,
    path: Vec<String>,
    findings: Vec<String>,
    failures: usize,
    /// The pairs that are being compared or have been.
    entered: HashSet<Pair>,
    /// The same pairs, the oldest first.
    entry_order: Vec<Pair>,
    depth: usize,
    /// The number of alternatives that are being tried. Their failures are no findings.
    trials: usize,
}

impl<'a> Comparison<'a> {
    /// Returns the incompatibilities.
    pub(crate) fn run(
        budget: &'a mut Budget,
        check: impl FnOnce(&mut Self) -> Step,
    ) -> Result<Vec<String>, TooComplex> {
        let mut comparison = Self {
            budget,
            path: Vec::new(),
            findings: Vec::new(),
            failures: 0,
            entered: HashSet::new(),
            entry_order: Vec::new(),
            depth: 0,
            trials: 0,
        };
        check(&mut comparison).map(|()| comparison.findings)
    }

    pub(crate) fn fail(&mut self, rule: &str, why: impl Display) {
        self.failures += 1;
        if self.trials == 0 && self.findings.len() < FINDINGS_MAX {
            let place = if self.path.is_empty() {
                "top level".to_owned()
            } else {
                self.path.join(".")
            };
            self.findings.push(format!(
                "{}: {} ({rule})",
                shorten(&place),
                shorten(&why.to_string())
            ));
        }
    }

    /// Reports an incompatibility of the field with this name.
    pub(crate) fn fail_at(&mut self, name: &str, rule: &str, why: &str) -> Step {
        self.at(name, |comparison| {
            comparison.fail(rule, why);
            Ok(())
        })
    }

    /// Runs a check of the field with this name.
    pub(crate) fn at(&mut self, name: &str, check: impl FnOnce(&mut Self) -> Step) -> Step {
        self.budget.charge(1 + name.len() / 16)?;
        self.path.push(name.to_owned());
        check(self)?;
        self.path.pop();
        Ok(())
    }

    /// Skips a pair that was entered before: it is compatible unless that visit finds otherwise.
    pub(crate) fn once(&mut self, pair: Pair, check: impl FnOnce(&mut Self) -> Step) -> Step {
        // The pair stays in memory.
        self.budget.charge(16 + 2 * pair.len())?;
        if !self.entered.insert(pair.clone()) {
            return Ok(());
        }
        self.entry_order.push(pair);
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(TooComplex);
        }
        check(self)?;
        self.depth -= 1;
        Ok(())
    }

    /// Tries an alternative. If it fails, it leaves neither findings nor pairs that count as compatible.
    pub(crate) fn holds(
        &mut self,
        check: impl FnOnce(&mut Self) -> Step,
    ) -> Result<bool, TooComplex> {
        self.budget.charge(1)?;
        let failures = self.failures;
        let entered = self.entry_order.len();
        self.trials += 1;
        check(self)?;
        self.trials -= 1;
        if std::mem::replace(&mut self.failures, failures) == failures {
            return Ok(true);
        }
        for pair in self.entry_order.drain(entered..) {
            self.entered.remove(&pair);
        }
        Ok(false)
    }

    /// Whether the check holds for one of the candidates.
    pub(crate) fn any<T>(
        &mut self,
        candidates: impl IntoIterator<Item = T>,
        mut check: impl FnMut(&mut Self, T) -> Step,
    ) -> Result<bool, TooComplex> {
        for candidate in candidates {
            if self.holds(|comparison| check(comparison, candidate))? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn shorten(text: &str) -> String {
    match text.char_indices().nth(PART_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
