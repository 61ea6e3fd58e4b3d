//! The topics and groups that a command applies to.

use clap::Args;
use laminarmq_text::failure::Failure;

use crate::pattern::Patterns;

const RESERVED_PREFIX: &str = "__";

#[derive(Debug, Args)]
pub(super) struct TopicArgs {
    /// Only the topics whose whole name matches this regular expression; can be repeated [default: all]
    #[arg(long, alias = "topic", value_name = "REGEX")]
    topics: Vec<String>,
    /// Leave out these topics; can be repeated
    #[arg(long, value_name = "REGEX")]
    exclude_topics: Vec<String>,
}

#[derive(Debug, Args)]
pub(super) struct GroupArgs {
    /// Only these consumer groups and share groups; can be repeated [default: all]
    #[arg(long, alias = "group", value_name = "REGEX")]
    groups: Vec<String>,
    /// Leave out these groups; can be repeated
    #[arg(long, value_name = "REGEX")]
    exclude_groups: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Selection {
    /// `None`: all names.
    included: Option<Patterns>,
    excluded: Patterns,
    /// Those of `included` that have two underscores.
    reserved: Patterns,
}

impl TopicArgs {
    pub(super) fn parse(&self) -> Result<Selection, Failure> {
        let reserved = self
            .topics
            .iter()
            .filter(|text| text.contains(RESERVED_PREFIX));
        Ok(Selection {
            reserved: topic_patterns(&Vec::from_iter(reserved.cloned()))?,
            included: (!self.topics.is_empty())
                .then(|| topic_patterns(&self.topics))
                .transpose()?,
            excluded: topic_patterns(&self.exclude_topics)?,
        })
    }
}

impl GroupArgs {
    pub(super) fn parse(&self) -> Result<Selection, Failure> {
        Ok(Selection {
            included: (!self.groups.is_empty())
                .then(|| Patterns::parse(&self.groups))
                .transpose()?,
            excluded: Patterns::parse(&self.exclude_groups)?,
            reserved: Patterns::parse(&[])?,
        })
    }
}

impl Selection {
    /// Whether a topic seems to belong to the service that runs the source, and no pattern asks for such topics.
    pub(super) fn passes_over(&self, name: &str) -> bool {
        name.starts_with(RESERVED_PREFIX) && !self.reserved.matches(name)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.included
            .as_ref()
            .is_none_or(|patterns| patterns.matches(name))
            && !self.excluded.matches(name)
    }
}

pub(super) fn no_mirrors() -> Failure {
    Failure::failed("the destination has no such mirrors")
        .hint("check the addresses and the selection; `laminarmq mirror status` lists the mirrors of a cluster")
}

/// No name of a topic has a comma, so commas separate patterns, except in a pattern with a repetition such as `{1,3}`.
pub(super) fn topic_patterns(texts: &[String]) -> Result<Patterns, Failure> {
    let parts = texts.iter().flat_map(|text| {
        let is_list = !text.contains('{');
        text.split(move |character| is_list && character == ',')
    });
    Patterns::parse(&Vec::from_iter(parts.map(|part| part.trim().to_owned())))
}
