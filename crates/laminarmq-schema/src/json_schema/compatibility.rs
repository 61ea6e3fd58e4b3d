//! A reader is compatible if it accepts every value that the writer accepts. Where that cannot be shown, it is not.

use super::documents::Schema;
use super::node::Node;
use super::objects::Patterns;
use super::scalars;
use super::writer::{ARRAY, OBJECT, Writer, select};
use crate::comparison::{Comparison, Step, TooComplex};

/// Keywords that count only if the writer has them unchanged, with the others of their group. The first decides whether the
/// reader has the group.
const OPAQUE: [&[&str]; 7] = [
    &["if", "then", "else"],
    &["contains", "minContains", "maxContains"],
    &["dependencies"],
    &["dependentRequired"],
    &["dependentSchemas"],
    &["propertyNames"],
    &["not"],
];
/// How deep a property that tells two branches apart is looked for.
const DISCRIMINATOR_DEPTH: usize = 2;

pub(crate) fn compare(it: &mut Comparison<'_>, reader: &Schema, writer: &Schema) -> Step {
    let writer = Writer::of(it, [Node::root(writer)])?;
    Checker::default().check(it, Node::root(reader), &writer)
}

#[derive(Default)]
struct Checker {
    patterns: Patterns,
}

impl Checker {
    fn check(&self, it: &mut Comparison<'_>, reader: Node<'_>, writer: &Writer<'_>) -> Step {
        if writer.types == 0 || reader.allows_all() {
            return Ok(());
        }
        it.once(
            [reader.address()].into_iter().chain(writer.key()).collect(),
            |it| {
                for node in &writer.nodes {
                    if reader.is_same(*node, it)? {
                        return Ok(());
                    }
                }
                reader
                    .target()
                    .into_iter()
                    .try_for_each(|target| self.check(it, target, writer))?;
                if reader.is_only_reference()
                    || writer.each_case(it, |it, case| self.check(it, reader, case))?
                {
                    return Ok(());
                }
                self.keywords(it, reader, writer)
            },
        )
    }

    fn keywords(&self, it: &mut Comparison<'_>, reader: Node<'_>, writer: &Writer<'_>) -> Step {
        scalars::check(it, reader, writer)?;
        reader
            .list("allOf")
            .into_iter()
            .try_for_each(|part| self.check(it, part, writer))?;
        for keyword in ["anyOf", "oneOf"]
            .into_iter()
            .filter(|it| reader.get(it).is_some())
        {
            self.alternatives(it, &reader.list(keyword), keyword == "oneOf", writer)?;
        }
        if writer.types & OBJECT != 0 {
            self.patterns
                .check(it, reader, writer, &|it, reader, writer| {
                    self.check(it, reader, writer)
                })?;
        }
        if writer.types & ARRAY != 0 {
            self.items(it, reader, writer)?;
        }
        opaque(it, reader, writer)
    }

    fn items(&self, it: &mut Comparison<'_>, reader: Node<'_>, writer: &Writer<'_>) -> Step {
        let prefix = writer
            .nodes
            .iter()
            .map(|it| it.prefix_length())
            .fold(reader.prefix_length(), usize::max);
        let count_max = writer
            .nodes
            .iter()
            .filter_map(|it| it.value["maxItems"].as_u64())
            .min()
            .unwrap_or(u64::MAX);
        for at in (0..=prefix).take_while(|at| (*at as u64) < count_max) {
            it.budget.charge(1 + writer.nodes.len())?;
            let Some(read) = reader.item(at) else {
                continue;
            };
            let written = Writer::of(it, writer.nodes.iter().filter_map(|it| it.item(at)))?;
            it.at(
                &if at < prefix {
                    format!("[{at}]")
                } else {
                    "[]".to_owned()
                },
                |it| self.check(it, read, &written),
            )?;
        }
        Ok(())
    }

    fn alternatives(
        &self,
        it: &mut Comparison<'_>,
        branches: &[Node<'_>],
        is_exclusive: bool,
        writer: &Writer<'_>,
    ) -> Step {
        let mut overlapping = Vec::new();
        for branch in branches {
            let other = Writer::of(it, [*branch])?;
            if !self.are_disjoint(it, writer, &other, DISCRIMINATOR_DEPTH)?
                && !self.is_excluded(it, writer, &other)?
            {
                overlapping.push(*branch);
            }
        }
        if let [only] = overlapping[..] {
            return self.check(it, only, writer);
        }
        if !is_exclusive && it.any(&overlapping, |it, branch| self.check(it, *branch, writer))?
            || writer.each_part(it, |it, part| {
                self.alternatives(it, branches, is_exclusive, part)
            })?
        {
            return Ok(());
        }
        match is_exclusive && !overlapping.is_empty() {
            true => it.fail("ONE_OF_AMBIGUOUS", "a value of the writer may match several branches; use anyOf, or a required property with a const in each"),
            false => it.fail("SUM_TYPE_NARROWED", "no branch of the reader accepts all values of the writer"),
        }
        Ok(())
    }

    fn is_excluded(
        &self,
        it: &mut Comparison<'_>,
        writer: &Writer<'_>,
        other: &Writer<'_>,
    ) -> Result<bool, TooComplex> {
        it.any(&writer.excluded, |it, excluded| {
            self.check(it, *excluded, other)
        })
    }

    /// Whether no value satisfies both.
    fn are_disjoint(
        &self,
        it: &mut Comparison<'_>,
        own: &Writer<'_>,
        other: &Writer<'_>,
        depth: usize,
    ) -> Result<bool, TooComplex> {
        let common = own.types & other.types;
        if let (Some(values), Some(others)) = (&own.values, &other.values) {
            return Ok(select(
                it,
                values,
                &Vec::from_iter(others.iter().map(|it| (*it).clone())),
                true,
            )?
            .is_empty());
        }
        let required = own
            .nodes
            .iter()
            .flat_map(|it| it.required())
            .chain(other.nodes.iter().flat_map(|it| it.required()));
        for name in required.filter(|_| common == OBJECT && depth > 0) {
            let (own, other) = (
                self.patterns.property(it, own, name)?,
                self.patterns.property(it, other, name)?,
            );
            if self.are_disjoint(it, &own, &other, depth - 1)? {
                return Ok(true);
            }
        }
        Ok(common == 0)
    }
}

fn opaque(it: &mut Comparison<'_>, reader: Node<'_>, writer: &Writer<'_>) -> Step {
    for group in OPAQUE.into_iter().filter(|it| reader.get(it[0]).is_some()) {
        let mut is_unchanged = false;
        for node in &writer.nodes {
            is_unchanged |= group.iter().try_fold(true, |all, keyword| {
                match (reader.get(keyword), node.get(keyword)) {
                    (Some(own), Some(other)) => Ok(all && own.is_same(other, it)?),
                    (own, other) => Ok(all && own.is_none() && other.is_none()),
                }
            })?;
        }
        if !is_unchanged {
            it.fail(
                "CONDITION_CHANGED",
                format_args!(
                    "the writer does not have the same {:?} as the reader",
                    group[0]
                ),
            );
        }
    }
    // Their meaning depends on the schemas around them.
    let is_open_ended = |keyword: &&str| {
        reader.get(keyword).is_some_and(|it| !it.allows_all())
            && (*keyword != "unevaluatedProperties" || reader.has_applicators())
    };
    for keyword in [
        "unevaluatedProperties",
        "unevaluatedItems",
        "$dynamicRef",
        "$recursiveRef",
    ]
    .into_iter()
    .filter(|_| reader.is_modern())
    .filter(is_open_ended)
    {
        it.fail(
            "NOT_COMPARABLE",
            format_args!(
                "changes of a schema with {keyword} cannot be checked; use the level NONE"
            ),
        );
    }
    Ok(())
}
