//! A reader is compatible if it accepts every value that the writer accepts. Where that cannot be shown, it is not.

use super::documents::Schema;
use super::node::Node;
use super::objects::Patterns;
use super::scalars;
use super::writer::{ARRAY, OBJECT, Writer, select};
use crate::comparison::{Comparison, Step, TooComplex};

/// How deep a property that tells two branches apart is looked for.
const DISCRIMINATOR_DEPTH: usize = 2;

pub(crate) fn compare(comparison: &mut Comparison<'_>, reader: &Schema, writer: &Schema) -> Step {
    let writer = Writer::of(comparison, [Node::root(writer)])?;
    Checker::default().check(comparison, Node::root(reader), &writer)
}

#[derive(Default)]
pub(super) struct Checker {
    patterns: Patterns,
}

impl Checker {
    pub(super) fn check(
        &self,
        comparison: &mut Comparison<'_>,
        reader: Node<'_>,
        writer: &Writer<'_>,
    ) -> Step {
        if writer.types == 0 || reader.allows_all() {
            return Ok(());
        }
        comparison.once(
            [reader.address()].into_iter().chain(writer.key()).collect(),
            |comparison| {
                for node in &writer.nodes {
                    if reader.is_same(*node, comparison)? {
                        return Ok(());
                    }
                }
                reader
                    .target()
                    .into_iter()
                    .try_for_each(|target| self.check(comparison, target, writer))?;
                if reader.is_only_reference()
                    || writer.each_case(comparison, |comparison, case| {
                        self.check(comparison, reader, case)
                    })?
                {
                    return Ok(());
                }
                self.keywords(comparison, reader, writer)
            },
        )
    }

    fn keywords(
        &self,
        comparison: &mut Comparison<'_>,
        reader: Node<'_>,
        writer: &Writer<'_>,
    ) -> Step {
        scalars::check(comparison, reader, writer)?;
        reader
            .list("allOf")
            .into_iter()
            .try_for_each(|part| self.check(comparison, part, writer))?;
        for keyword in ["anyOf", "oneOf"]
            .into_iter()
            .filter(|keyword| reader.get(keyword).is_some())
        {
            self.alternatives(
                comparison,
                &reader.list(keyword),
                keyword == "oneOf",
                writer,
            )?;
        }
        if writer.types & OBJECT != 0 {
            self.patterns
                .check(comparison, reader, writer, &|comparison, reader, writer| {
                    self.check(comparison, reader, writer)
                })?;
        }
        if writer.types & ARRAY != 0 {
            self.items(comparison, reader, writer)?;
        }
        self.conditions(comparison, reader, writer)
    }

    fn items(
        &self,
        comparison: &mut Comparison<'_>,
        reader: Node<'_>,
        writer: &Writer<'_>,
    ) -> Step {
        // Without `items`, this keyword has no effect, but Confluent's registry compares it.
        if let (Some(read), None) = (reader.get("additionalItems"), reader.get("items")) {
            let written = writer
                .nodes
                .iter()
                .filter_map(|node| node.get("additionalItems"));
            let written = Writer::of(comparison, written)?;
            comparison.at("additionalItems", |comparison| {
                self.check(comparison, read, &written)
            })?;
        }
        let prefix = writer
            .nodes
            .iter()
            .map(|node| node.prefix_length())
            .fold(reader.prefix_length(), usize::max);
        let count_max = writer
            .nodes
            .iter()
            .filter_map(|node| node.value["maxItems"].as_u64())
            .min()
            .unwrap_or(u64::MAX);
        for at in (0..=prefix).take_while(|at| (*at as u64) < count_max) {
            comparison.budget.charge(1 + writer.nodes.len())?;
            let Some(read) = reader.item(at) else {
                continue;
            };
            let written = Writer::of(
                comparison,
                writer.nodes.iter().filter_map(|node| node.item(at)),
            )?;
            comparison.at(
                &if at < prefix {
                    format!("[{at}]")
                } else {
                    "[]".to_owned()
                },
                |comparison| self.check(comparison, read, &written),
            )?;
        }
        Ok(())
    }

    fn alternatives(
        &self,
        comparison: &mut Comparison<'_>,
        branches: &[Node<'_>],
        is_exclusive: bool,
        writer: &Writer<'_>,
    ) -> Step {
        let mut overlapping = Vec::new();
        for branch in branches {
            let other = Writer::of(comparison, [*branch])?;
            if !self.are_disjoint(comparison, writer, &other, DISCRIMINATOR_DEPTH)?
                && !self.is_excluded(comparison, writer, &other)?
            {
                overlapping.push(*branch);
            }
        }
        if let [only] = overlapping[..] {
            return self.check(comparison, only, writer);
        }
        if !is_exclusive
            && comparison.any(&overlapping, |comparison, branch| {
                self.check(comparison, *branch, writer)
            })?
            || writer.each_part(comparison, |comparison, part| {
                self.alternatives(comparison, branches, is_exclusive, part)
            })?
        {
            return Ok(());
        }
        if is_exclusive && !overlapping.is_empty() {
            comparison.fail(
                "ONE_OF_AMBIGUOUS",
                "a value of the writer may match several branches; \
                 use anyOf, or a required property with a const in each",
            );
        } else {
            comparison.fail(
                "SUM_TYPE_NARROWED",
                "no branch of the reader accepts all values of the writer",
            );
        }
        Ok(())
    }

    fn is_excluded(
        &self,
        comparison: &mut Comparison<'_>,
        writer: &Writer<'_>,
        other: &Writer<'_>,
    ) -> Result<bool, TooComplex> {
        comparison.any(&writer.excluded, |comparison, excluded| {
            self.check(comparison, *excluded, other)
        })
    }

    /// Whether no value satisfies both.
    fn are_disjoint(
        &self,
        comparison: &mut Comparison<'_>,
        own: &Writer<'_>,
        other: &Writer<'_>,
        depth: usize,
    ) -> Result<bool, TooComplex> {
        let common = own.types & other.types;
        if let (Some(values), Some(others)) = (&own.values, &other.values) {
            return Ok(select(
                comparison,
                values,
                &Vec::from_iter(others.iter().map(|value| (*value).clone())),
                true,
            )?
            .is_empty());
        }
        let required = own
            .nodes
            .iter()
            .flat_map(|node| node.required())
            .chain(other.nodes.iter().flat_map(|node| node.required()));
        for name in required.filter(|_| common == OBJECT && depth > 0) {
            let own = self.patterns.property(comparison, own, name)?;
            let other = self.patterns.property(comparison, other, name)?;
            if self.are_disjoint(comparison, &own, &other, depth - 1)? {
                return Ok(true);
            }
        }
        Ok(common == 0)
    }
}
