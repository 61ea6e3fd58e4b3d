//! A record of a request, before its topic is known to exist.

use std::borrow::Cow;

use laminarmq_query::field_path::FieldPath;
use laminarmq_query::json;

use crate::api::problem::Problem;

pub(super) type Headers = Vec<(String, Option<Vec<u8>>)>;

pub(crate) struct Draft<'a> {
    /// That of its line or event; `None` if it is the whole body.
    pub(crate) number: Option<Number>,
    pub(super) partition: Option<i32>,
    pub(super) timestamp: i64,
    pub(crate) key: Option<Cow<'a, [u8]>>,
    pub(crate) value: Option<Cow<'a, [u8]>>,
    pub(crate) headers: Headers,
}

/// Counted from 1.
#[derive(Clone, Copy)]
pub(crate) enum Number {
    Line(usize),
    Event(usize),
}

/// Says which part of the body has caused the rejection of all.
pub(crate) fn blame(number: Option<Number>, problem: Problem) -> Problem {
    let (noun, number) = match number {
        Some(Number::Line(number)) => ("line", number),
        Some(Number::Event(number)) => ("event", number),
        None => return problem,
    };
    problem.about(format_args!(
        "nothing was stored, because of {noun} {number}"
    ))
}

/// What the URL says about all records.
pub(super) struct Common {
    pub(super) partition: Option<i32>,
    pub(super) timestamp: i64,
    pub(super) key: Option<Vec<u8>>,
    pub(super) key_field: Option<FieldPath>,
    /// Otherwise the format is detected.
    pub(super) has_format: bool,
}

impl Common {
    pub(super) fn draft<'a>(
        &'a self,
        number: Option<Number>,
        value: Option<Cow<'a, [u8]>>,
    ) -> Draft<'a> {
        let own_key = self.key_in(value.as_deref()).map(Cow::Owned);
        Draft {
            number,
            partition: self.partition,
            timestamp: self.timestamp,
            key: own_key.or(self.key.as_deref().map(Cow::Borrowed)),
            value,
            headers: Vec::new(),
        }
    }

    /// A value without the field is no error, because a shipper would lose or repeat its whole batch.
    fn key_in(&self, value: Option<&[u8]>) -> Option<Vec<u8>> {
        let field = self.key_field.as_ref()?.get(value?)?;
        Some(json::plain(field).ok()??.into_owned())
    }
}
