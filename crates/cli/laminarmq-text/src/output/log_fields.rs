//! Formats the fields of a log line so that each value has a visible end.
//!
//! Strings are quoted and escaped. So is any other value unless it is one word without `=`, quotes, backslashes or hidden
//! characters, so that text from a client cannot pass for a further field.

use std::fmt::{self, Debug};

use tracing::field::{Field, Visit};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::Writer;

use super::shown::{self, Keep};

/// The message of an event, then its fields as `name=value`.
#[derive(Debug, Clone, Copy)]
pub struct LogFields;

impl<'writer> FormatFields<'writer> for LogFields {
    fn format_fields<R: RecordFields>(
        &self,
        mut writer: Writer<'writer>,
        fields: R,
    ) -> fmt::Result {
        let mut parts = Parts::default();
        fields.record(&mut parts);
        writer.write_str(&parts.0.join(" "))
    }
}

#[derive(Default)]
struct Parts(Vec<String>);

impl Parts {
    fn push(&mut self, field: &Field, value: &str, is_bare: bool) {
        self.0.push(match field.name() {
            "message" => shown::text(value, Keep::Nothing).into_owned(),
            name if is_bare => format!("{name}={value}"),
            name => format!("{name}={value:?}"),
        });
    }
}

impl Visit for Parts {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.push(field, value, false);
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let value = format!("{value:?}");
        self.push(field, &value, is_word(&value));
    }
}

fn is_word(value: &str) -> bool {
    let ends_word = |c: char| c.is_whitespace() || shown::acts(c) || "=\"'\\".contains(c);
    !value.is_empty() && !value.contains(ends_word)
}
