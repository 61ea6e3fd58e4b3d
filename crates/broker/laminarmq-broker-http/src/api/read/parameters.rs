//! The parameters of a read, with their defaults and limits.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use laminarmq_admin::Isolation;
use laminarmq_metadata::TopicImage;
use laminarmq_query::merge::Order;
use laminarmq_query::{Case, FieldCondition, Filter, Keys, Position, Search};
use schemars::JsonSchema;
use serde::Deserialize;

use super::cursor::Cursor;
use super::fetch::Source;
use super::reader::Beginning;
use crate::api::call::partitions;
use crate::api::parameters::either;
use crate::api::positions::GivenPosition;
use crate::api::problem::Problem;
use laminarmq_broker_node::limits::api::{
    LEADER_WAIT_MAX, PAGE_RECORDS_MAX, POLL_WAIT_MAX, READ_PARTITIONS_MAX,
};

const LIMIT_DEFAULT: usize = 100;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Parameters {
    pub(crate) topic: String,
    pub(crate) partition: Option<i32>,
    /// Where to begin: `start`, `end`, an offset, `-N` for the last N records, or `@` and a time. The default is `start`, and `end`
    /// with `order=newest`.
    offset: Option<GivenPosition>,
    /// Where to stop, in the same form.
    until: Option<GivenPosition>,
    /// Begins at the committed offsets of this group, in the partitions that have one. If some have one, the others begin at
    /// their start instead of their end. It commits nothing.
    group: Option<String>,
    /// Continues after an earlier page. It takes precedence over `offset` and `group`.
    cursor: Option<String>,
    order: Option<First>,
    /// The most records of a page: by default 100, and never more than 10,000.
    limit: Option<NonZeroU32>,
    /// Only records with this key.
    pub(crate) key: Option<String>,
    pub(crate) key_base64: Option<String>,
    /// Only records whose key may be written like this: as text with `\uXXXX` escapes, as JSON with any spacing, as a big-endian
    /// number (`42`, `int64 42`), or as bytes (`hex 00 2a`). With `…` at its end, it is the start of the key.
    key_text: Option<String>,
    /// Only records with this text in their key, value or headers, whatever the spacing and escapes of JSON, or whose key it names
    /// as `key_text` does.
    contains: Option<String>,
    /// Only records whose JSON value has this field: `PATH`, or `PATH=VALUE` as in `customer.id=7`.
    field: Option<String>,
    /// Only records with this header: `NAME`, or `NAME=VALUE`.
    header: Option<String>,
    /// For `contains`, and the value of `field`.
    ignore_case: Option<bool>,
    /// Seconds to wait for a missing leader before its partitions are left out: by default and at most 10.
    leader_wait: Option<u32>,
    /// Seconds to wait for a first record, up to 60.
    wait: Option<u32>,
    /// Adds the content of keys and values that have a registered schema, as JSON. `key` and `contains` then search that too.
    decode: Option<bool>,
    isolation: Option<Isolation>,
}

/// Merges the partitions by time. `newest` reads backwards from the position.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
enum First {
    Oldest,
    Newest,
}

impl Parameters {
    /// `None`: the partitions take turns, which needs fewer reads.
    pub(super) fn order(&self) -> Option<Order> {
        match (self.order, self.offset, self.until) {
            (Some(First::Newest), ..) => Some(Order::NewestFirst),
            (Some(First::Oldest), ..)
            | (_, Some(GivenPosition(Position::Time(_))), _)
            | (.., Some(_)) => Some(Order::OldestFirst),
            _ => None,
        }
    }

    pub(super) fn until(&self) -> Option<Position> {
        self.until.map(|until| until.0)
    }

    /// Whether new records belong to the read.
    pub(super) fn can_follow(&self) -> bool {
        self.order != Some(First::Newest) && self.until.is_none()
    }

    pub(super) fn limit(&self) -> usize {
        self.limit.map_or(LIMIT_DEFAULT, |limit| {
            PAGE_RECORDS_MAX.min(limit.get() as usize)
        })
    }

    pub(super) fn wait(&self) -> Duration {
        Duration::from_secs(self.wait.unwrap_or(0).into()).min(POLL_WAIT_MAX)
    }

    pub(super) fn leader_wait(&self) -> Duration {
        Duration::from_secs(self.leader_wait.unwrap_or(u32::MAX).into()).min(LEADER_WAIT_MAX)
    }

    pub(super) fn beginning(&self) -> Beginning {
        let position = match (self.offset, self.order) {
            (Some(GivenPosition(position)), _) => position,
            (None, Some(First::Newest)) => Position::End,
            (None, _) => Position::Start,
        };
        Beginning {
            position,
            group: self.group.clone(),
        }
    }

    pub(super) fn source(&self, topic: Arc<TopicImage>) -> Source {
        Source {
            decodes: self.decode == Some(true),
            ..Source::new(topic, self.isolation.unwrap_or_default())
        }
    }

    pub(super) fn given_cursor<'a>(&'a self, last_event: Option<&'a str>) -> Option<&'a str> {
        last_event.or(self.cursor.as_deref())
    }

    pub(super) fn cursor(
        &self,
        topic: &TopicImage,
        last_event: Option<&str>,
    ) -> Result<Cursor, Problem> {
        if partitions(topic, self.partition)?.len() > READ_PARTITIONS_MAX {
            return Err(Problem::invalid(format!(
                "the topic has more than {READ_PARTITIONS_MAX} partitions; read each by itself"
            )));
        }
        match self.given_cursor(last_event) {
            Some(text) => Cursor::parse(text, topic, self.partition),
            None => Ok(Cursor::new(topic, self.partition)),
        }
    }

    fn keys(&self) -> Result<Keys, Problem> {
        let key = self.key.clone().map(String::into_bytes);
        let exact = either("key", key, self.key_base64.as_deref()).map_err(Problem::invalid)?;
        match (exact, &self.key_text) {
            (exact, None) => Ok(Keys::from_iter(exact)),
            (None, Some(text)) => Ok(Keys::shown_as(text)),
            (Some(_), Some(_)) => Err(Problem::invalid(
                "send only one of key, key_base64 and key_text",
            )),
        }
    }

    pub(super) fn filter(&self) -> Result<Filter, Problem> {
        let case = if self.ignore_case == Some(true) {
            Case::Ignore
        } else {
            Case::Match
        };
        let [text, field, header] = [&self.contains, &self.field, &self.header]
            .map(|given| given.as_deref().filter(|text| !text.is_empty()));
        let field = field
            .map(|field| FieldCondition::parse(field, case))
            .transpose()
            .map_err(Problem::invalid)?;
        Ok(Filter {
            keys: self.keys()?,
            patterns: Vec::new(),
            headers: Vec::from_iter(header.map(Vec::from)),
            text: text.map(|text| Box::new(Search::new(text, case))),
            fields: Vec::from_iter(field),
        })
    }
}
