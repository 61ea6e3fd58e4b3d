//! Keywords of the reader that hold only if the writer has the same keyword, at least as strict.

use super::compatibility::Checker;
use super::node::Node;
use super::writer::{Writer, select};
use crate::comparison::{Comparison, Step, TooComplex};

const CONDITIONS: [&str; 7] = [
    "if",
    "contains",
    "dependencies",
    "dependentRequired",
    "dependentSchemas",
    "propertyNames",
    "not",
];

impl Checker {
    pub(super) fn conditions(
        &self,
        comparison: &mut Comparison<'_>,
        reader: Node<'_>,
        writer: &Writer<'_>,
    ) -> Step {
        for keyword in CONDITIONS {
            if reader.get(keyword).is_none() {
                continue;
            }
            let mut is_implied = false;
            for node in &writer.nodes {
                is_implied = is_implied || self.is_implied(comparison, keyword, reader, *node)?;
            }
            if !is_implied {
                comparison.fail(
                    "CONDITION_CHANGED",
                    format_args!("the writer has no {keyword:?} as strict as that of the reader"),
                );
            }
        }
        if reader.is_modern() {
            check_comparable(comparison, reader);
        }
        Ok(())
    }

    fn is_implied(
        &self,
        comparison: &mut Comparison<'_>,
        keyword: &str,
        reader: Node<'_>,
        writer: Node<'_>,
    ) -> Result<bool, TooComplex> {
        let (Some(read), Some(written)) = (reader.get(keyword), writer.get(keyword)) else {
            return Ok(false);
        };
        match keyword {
            "not" => self.accepts(comparison, written, read),
            // The others have no effect in some drafts.
            _ if reader.draft() != writer.draft() => Ok(false),
            "propertyNames" => self.accepts(comparison, read, written),
            "contains" => Ok(allows_counts(reader, writer) && read.is_same(written, comparison)?),
            "if" => has_same_branches(comparison, reader, writer),
            _ => {
                for (name, dependency) in reader.members(keyword) {
                    if !self.is_dependency_implied(comparison, dependency, written.get(name))? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
        }
    }

    /// A dependency is a list of required properties, or a schema.
    fn is_dependency_implied(
        &self,
        comparison: &mut Comparison<'_>,
        read: Node<'_>,
        written: Option<Node<'_>>,
    ) -> Result<bool, TooComplex> {
        let Some(written) = written else {
            return Ok(false);
        };
        match (read.value.as_array(), written.value.as_array()) {
            (Some(needed), Some(present)) => {
                Ok(select(comparison, &Vec::from_iter(needed), present, false)?.is_empty())
            }
            (None, None) => self.accepts(comparison, read, written),
            _ => Ok(false),
        }
    }

    /// Whether `wider` accepts all values of `narrower`.
    fn accepts(
        &self,
        comparison: &mut Comparison<'_>,
        wider: Node<'_>,
        narrower: Node<'_>,
    ) -> Result<bool, TooComplex> {
        if wider.is_same(narrower, comparison)? {
            return Ok(true);
        }
        let values = Writer::of(comparison, [narrower])?;
        comparison.holds(|comparison| self.check(comparison, wider, &values))
    }
}

/// Whether the reader allows each number of matches of `contains` that the writer allows.
fn allows_counts(reader: Node<'_>, writer: Node<'_>) -> bool {
    let least = |node: Node<'_>| node.value["minContains"].as_f64().unwrap_or(1.0);
    let most = |node: Node<'_>| node.value["maxContains"].as_f64().unwrap_or(f64::INFINITY);
    least(reader) <= least(writer) && most(reader) >= most(writer)
}

fn has_same_branches(
    comparison: &mut Comparison<'_>,
    reader: Node<'_>,
    writer: Node<'_>,
) -> Result<bool, TooComplex> {
    for keyword in ["if", "then", "else"] {
        match (reader.get(keyword), writer.get(keyword)) {
            (Some(read), Some(written)) if read.is_same(written, comparison)? => {}
            (None, None) => {}
            _ => return Ok(false),
        }
    }
    Ok(true)
}

/// Reports the keywords whose meaning depends on the schemas around them.
fn check_comparable(comparison: &mut Comparison<'_>, reader: Node<'_>) {
    let unevaluated = ["unevaluatedProperties", "unevaluatedItems"]
        .into_iter()
        .filter(|keyword| reader.unevaluated(keyword).is_none());
    for keyword in unevaluated.chain(["$dynamicRef", "$recursiveRef"]) {
        if reader
            .get(keyword)
            .is_some_and(|schema| !schema.allows_all())
        {
            comparison.fail(
                "NOT_COMPARABLE",
                format_args!(
                    "changes of a schema with {keyword} cannot be checked; use the level NONE"
                ),
            );
        }
    }
}
