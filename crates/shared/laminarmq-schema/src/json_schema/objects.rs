//! The properties of objects.

use super::node::Node;
use super::writer::Writer;
use crate::comparison::{Comparison, Step, TooComplex};
use regex::{Regex, RegexBuilder};
use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap, HashSet};

const PATTERN_BYTES_MAX: usize = 256 << 10;
/// Compiling a pattern takes about as long as this many steps.
const PATTERN_STEPS: usize = 50_000;

/// The compiled keys of `patternProperties`. `None`: it needs backtracking, or is too large.
#[derive(Default)]
pub(super) struct Patterns(RefCell<HashMap<String, Option<Regex>>>);

/// If it is unknown whether a pattern matches, it binds the reader, and not the writer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Reader,
    Writer,
}

impl Patterns {
    fn matches(
        &self,
        comparison: &mut Comparison<'_>,
        pattern: &str,
        name: &str,
    ) -> Result<Option<bool>, TooComplex> {
        let mut all = self.0.borrow_mut();
        comparison
            .budget
            .charge(1 + pattern.len() / 8 + name.len())?;
        if !all.contains_key(pattern) {
            comparison.budget.charge(PATTERN_STEPS)?;
            all.insert(
                pattern.to_owned(),
                RegexBuilder::new(pattern)
                    .size_limit(PATTERN_BYTES_MAX)
                    .dfa_size_limit(0)
                    .build()
                    .ok(),
            );
        }
        Ok(all[pattern].as_ref().map(|regex| regex.is_match(name)))
    }

    /// The subschemas that apply to a property.
    fn applying<'a>(
        &self,
        comparison: &mut Comparison<'_>,
        node: Node<'a>,
        name: &str,
        side: Side,
    ) -> Result<Vec<Node<'a>>, TooComplex> {
        comparison.budget.charge(1)?;
        let mut found = Vec::from_iter(node.get("properties").and_then(|all| all.get(name)));
        let mut is_additional = found.is_empty();
        for (pattern, schema) in node.members("patternProperties") {
            let matches = self.matches(comparison, pattern, name)?;
            found.extend(matches.unwrap_or(side == Side::Reader).then_some(schema));
            is_additional &= !matches.unwrap_or(side == Side::Writer);
        }
        found.extend(node.additional().filter(|_| is_additional));
        Ok(found)
    }

    pub(super) fn property<'a>(
        &self,
        comparison: &mut Comparison<'_>,
        writer: &Writer<'a>,
        name: &str,
    ) -> Result<Writer<'a>, TooComplex> {
        let nodes = writer
            .nodes
            .iter()
            .map(|node| self.applying(comparison, *node, name, Side::Writer))
            .collect::<Result<Vec<_>, _>>()?;
        Writer::of(comparison, nodes.into_iter().flatten())
    }

    /// `check` compares the subschemas.
    pub(super) fn check(
        &self,
        comparison: &mut Comparison<'_>,
        reader: Node<'_>,
        writer: &Writer<'_>,
        check: &impl Fn(&mut Comparison<'_>, Node<'_>, &Writer<'_>) -> Step,
    ) -> Step {
        let required =
            HashSet::<&str>::from_iter(writer.nodes.iter().flat_map(|node| node.required()));
        comparison.budget.charge(required.len())?;
        for name in reader.required().filter(|name| !required.contains(name)) {
            comparison.fail_at(
                name,
                "REQUIRED_PROPERTY_ADDED",
                "the reader requires this property, and the writer does not",
            )?;
        }
        let names = BTreeSet::from_iter(
            writer
                .nodes
                .iter()
                .flat_map(|node| node.members("properties"))
                .chain(reader.members("properties"))
                .map(|(name, _)| name),
        );
        names.into_iter().try_for_each(|name| {
            comparison.at(name, |comparison| {
                self.named(comparison, (reader, writer), name, check)
            })
        })?;
        for (pattern, schema) in reader.members("patternProperties") {
            if !others_fit(comparison, writer, schema, Some(pattern), |_| false, check)? {
                comparison.fail(
                    "PATTERN_PROPERTIES_NARROWED",
                    format_args!(
                        "the writer allows other values for the names that match {pattern}"
                    ),
                );
            }
        }
        if let Some(schema) = reader.additional()
            && !others_fit(
                comparison,
                writer,
                schema,
                None,
                |pattern| reader.value["patternProperties"].get(pattern).is_some(),
                check,
            )?
        {
            comparison.fail(
                "ADDITIONAL_PROPERTIES_NARROWED",
                "the writer allows additional properties that the reader does not",
            );
        }
        Ok(())
    }

    fn named(
        &self,
        comparison: &mut Comparison<'_>,
        (reader, writer): (Node<'_>, &Writer<'_>),
        name: &str,
        check: &impl Fn(&mut Comparison<'_>, Node<'_>, &Writer<'_>) -> Step,
    ) -> Step {
        let written = self.property(comparison, writer, name)?;
        let is_open = written.nodes.is_empty()
            && writer
                .nodes
                .iter()
                .all(|node| node.value["properties"].get(name).is_none());
        for read in self.applying(comparison, reader, name, Side::Reader)? {
            if is_open && !comparison.holds(|comparison| check(comparison, read, &written))? {
                comparison.fail(
                    "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
                    "the writer lacks \"additionalProperties\": false, \
                     so its records may have any value here",
                );
            } else if read.value == false && written.types != 0 {
                comparison.fail(
                    "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
                    "the writer has this property, and the reader forbids it",
                );
            } else {
                check(comparison, read, &written)?;
            }
        }
        Ok(())
    }
}

/// Whether the properties that the writer does not name satisfy `schema`: those that match `pattern`, or else all but those whose
/// pattern `is_exempt`.
fn others_fit(
    comparison: &mut Comparison<'_>,
    writer: &Writer<'_>,
    schema: Node<'_>,
    pattern: Option<&str>,
    is_exempt: impl Fn(&str) -> bool,
    check: &impl Fn(&mut Comparison<'_>, Node<'_>, &Writer<'_>) -> Step,
) -> Result<bool, TooComplex> {
    comparison.any(
        writer.nodes.iter().map(Some).chain([None]),
        |comparison, node| {
            let own = node
                .zip(pattern)
                .and_then(|(node, pattern)| node.get("patternProperties")?.get(pattern));
            let patterns = node
                .into_iter()
                .flat_map(|node| node.members("patternProperties"))
                .filter(|(pattern, _)| !is_exempt(pattern));
            let kinds = match own {
                Some(own) => vec![Some(own)],
                None => patterns
                    .map(|(_, schema)| Some(schema))
                    .chain([node.and_then(|node| node.additional())])
                    .collect(),
            };
            kinds.into_iter().try_for_each(|kind| {
                Writer::of(comparison, kind).and_then(|written| check(comparison, schema, &written))
            })
        },
    )
}
