//! Reads a file as `laminarmq produce` does, one [part](laminarmq_input::part) in each request. The records of the response are
//! the lines of an [append](super::append), so a client can check all of a file before it stores any of it.

use crate::api::operation::Concurrency;
use std::collections::BTreeMap;

use axum::extract::Request;
use laminarmq_broker_node::limits::api::APPEND_BYTES_MAX;
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_input::csv::{self, CsvOptions, Heading};
use laminarmq_input::encoding;
use laminarmq_input::error::{Cause, ReadError};
use laminarmq_input::part::{Cursor, File, Limits};
use laminarmq_input::record::{Form, Key, Parsed};
use laminarmq_input::warnings::Warnings;
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord};
use laminarmq_query::field_path::FieldPath;
use laminarmq_query::json;
use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::body::{self, Received};
use super::call::Call;
use super::operation::{Input, Json};
use super::problem::Problem;
use super::read::{KeyField, ValueField};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Parameters {
    pub(crate) topic: String,
    /// The name of the file. Its extension helps to detect the format.
    name: Option<String>,
    /// The size of the file in bytes, if the body is only a part of it.
    size: Option<usize>,
    /// From `next` of the response for the previous part.
    cursor: Option<String>,
    pub(crate) format: Option<Format>,
    /// The encoding of text without a byte order mark, such as `windows-1252`.
    encoding: Option<String>,
    /// Takes the key from this column or field, which each record must have.
    pub(crate) key_field: Option<String>,
    /// Skips this many lines at the start. Without it, a title above the header of a CSV file is detected.
    skip_lines: Option<u32>,
    /// One ASCII character.
    csv_separator: Option<String>,
    csv_spaces: Option<Spaces>,
    /// The names of the columns of a CSV file without a header, with commas.
    columns: Option<String>,
}

/// As for an append. `csv`: each row becomes a JSON object of strings. Without it, the format is detected.
#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub(crate) enum Format {
    Records,
    Events,
    Csv,
    Lines,
}

/// What happens to spaces around the fields of a CSV file.
#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
enum Spaces {
    Keep,
    Trim,
}

impl From<Format> for Form {
    fn from(format: Format) -> Self {
        match format {
            Format::Records => Self::Json,
            Format::Events => Self::JsonValues,
            Format::Csv => Self::Csv,
            Format::Lines => Self::Text,
        }
    }
}

impl From<Form> for Format {
    fn from(form: Form) -> Self {
        match form {
            Form::Json => Self::Records,
            Form::JsonValues => Self::Events,
            Form::Csv => Self::Csv,
            Form::Text | Form::Whole => Self::Lines,
        }
    }
}

impl Parameters {
    fn file(&self, body_bytes: usize) -> Result<File, Problem> {
        let path = self.key_field.as_deref().map(|path| {
            FieldPath::parse_bare(path.trim()).ok_or_else(|| {
                Problem::invalid("key_field names no field; write it as in customer.id")
            })
        });
        let encoding = self.encoding.as_deref().map(encoding::parse);
        Ok(File {
            name: self.name.as_deref().unwrap_or("the file").to_owned(),
            size: self.size.unwrap_or(body_bytes),
            form: self.format.map(Form::from),
            encoding: encoding.transpose().map_err(Problem::invalid)?,
            csv: self.csv()?,
            key: path.transpose()?.map_or(Key::None, Key::Field),
            warnings: Warnings::default(),
        })
    }

    fn csv(&self) -> Result<CsvOptions, Problem> {
        let separator = self.csv_separator.as_deref().map(|text| {
            csv::separator(text.as_bytes()).ok_or_else(|| {
                Problem::invalid("csv_separator must be one ASCII character, such as a semicolon")
            })
        });
        let names = self.columns.iter().flat_map(|names| names.split(','));
        Ok(CsvOptions {
            separator: separator.transpose()?,
            spaces: self.csv_spaces.map(|spaces| match spaces {
                Spaces::Keep => csv::Spaces::Keep,
                Spaces::Trim => csv::Spaces::Trim,
            }),
            columns: names.map(str::to_owned).collect(),
            skip_lines: self.skip_lines.map(u64::from),
        })
    }

    fn cursor(&self) -> Result<Option<Cursor>, Problem> {
        let parse = |text| {
            Cursor::parse(text).ok_or_else(|| {
                Problem::invalid("invalid cursor; use that of the previous response")
            })
        };
        self.cursor.as_deref().map(parse).transpose()
    }
}

pub(super) struct Part(Received);

impl Input for Part {
    const CONCURRENCY: Concurrency = Concurrency::Budgeted;

    fn describe(operation: &mut Value, _: &mut SchemaGenerator) {
        operation["requestBody"] = json!({
            "description": "The file, its start, or the bytes that `next` of the previous response names.",
            "content": { "application/octet-stream": {} },
        });
    }

    async fn read(call: &Call, request: Request) -> Result<Self, Problem> {
        let (head, body) = request.into_parts();
        let received = body::receive_decoded(call, &head.headers, body, APPEND_BYTES_MAX).await;
        received.map(Self)
    }
}

#[derive(Serialize, JsonSchema)]
pub(super) struct FilePreview {
    format: Format,
    encoding: &'static str,
    csv: Option<CsvLayout>,
    /// By their kinds. They name the flags of `laminarmq produce`.
    warnings: BTreeMap<&'static str, String>,
    records: Vec<FileRecord>,
    /// Null if the topic does not exist.
    limits: Option<AppendLimits>,
    /// Null at the end of the file.
    next: Option<NextPart>,
}

/// What an append to the topic accepts. Its errors tell a writer the same.
#[derive(Clone, Copy, Serialize, JsonSchema)]
struct AppendLimits {
    /// The config `max.message.bytes`, which limits the records of a request for one partition.
    batch_bytes: usize,
    request_bytes: usize,
    /// Whether the topic is compacted.
    needs_keys: bool,
}

impl AppendLimits {
    fn of(call: &Call, topic: &str) -> Option<Self> {
        let image = call.node().image();
        let settings = &image.topic(topic)?.settings;
        Some(Self {
            batch_bytes: settings.max_message_bytes as usize,
            request_bytes: APPEND_BYTES_MAX,
            needs_keys: settings.cleanup.compacts(),
        })
    }
}

#[derive(Serialize, JsonSchema)]
struct CsvLayout {
    separator: char,
    /// The line with the names of the columns; those before it are skipped. Null with the parameter `columns`.
    header_line: Option<u64>,
    columns: Vec<String>,
}

/// The next body has the first `head` bytes of the file, followed by any number of its bytes from `position` on.
#[derive(Serialize, JsonSchema)]
struct NextPart {
    cursor: String,
    head: usize,
    position: usize,
}

#[derive(Serialize, JsonSchema)]
struct FileRecord {
    /// The line in which it starts. Records that share a line have consecutive numbers.
    line: u64,
    /// The size of a batch with only this record, before a schema encodes it.
    batch_bytes: usize,
    /// A line for an append with `format=records`.
    #[schemars(with = "Value")]
    record: Box<RawValue>,
}

#[derive(Serialize)]
struct AppendLine<'a> {
    #[serde(flatten)]
    key: KeyField<'a>,
    #[serde(flatten)]
    value: ValueField<'a>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    headers: Vec<Header<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    partition: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timestamp: Option<i64>,
    /// With these, a client can encode an exported record for a topic with another schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_decoded: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_decoded: Option<&'a RawValue>,
}

#[derive(Serialize)]
struct Header<'a> {
    key: &'a str,
    #[serde(flatten)]
    value: ValueField<'a>,
}

fn batch_bytes(parsed: &Parsed<'_>) -> usize {
    let headers = parsed.headers.iter();
    let headers = Vec::from_iter(headers.map(|(name, value)| (&**name, value.as_deref())));
    BatchBuilder::new(Compression::None).estimated_size_with(&NewRecord {
        timestamp: 0,
        key: parsed.key.as_deref(),
        value: parsed.value.as_deref(),
        headers: &headers,
    })
}

impl FileRecord {
    /// `source` is the text from which the record was parsed.
    fn new(parsed: &Parsed<'_>, line: u64, source: &[u8]) -> Self {
        // Only an exported record has a partition.
        let decoded = |name| {
            parsed.partition?;
            serde_json::from_str(json::field(json::text(source).ok()?, name).ok()??).ok()
        };
        let headers = parsed.headers.iter().map(|(key, value)| Header {
            key,
            value: ValueField::of(value.as_deref()),
        });
        let record = AppendLine {
            key: KeyField::of(parsed.key.as_deref()),
            value: ValueField::of(parsed.value.as_deref()),
            headers: headers.collect(),
            partition: parsed.partition,
            timestamp: parsed.timestamp.filter(|timestamp| *timestamp >= 0),
            key_decoded: decoded("key_decoded"),
            value_decoded: decoded("value_decoded"),
        };
        Self {
            line,
            batch_bytes: batch_bytes(parsed),
            record: serde_json::value::to_raw_value(&record).expect("plain fields"),
        }
    }
}

pub(super) async fn preview(
    call: Call,
    parameters: Parameters,
    Part(mut part): Part,
) -> Result<Json<FilePreview>, Problem> {
    call.context().permit(op::Write, Topic(&parameters.topic))?;
    let file = parameters.file(part.bytes.len())?;
    let cursor = parameters.cursor()?;
    let usual = Limits::usual(&part.bytes);
    part.reserve(usual.memory_for(&part.bytes)).await?;
    let reading = body::unpack(&call, move || {
        let mut read_within = |limits: Limits| {
            if !part.try_reserve(limits.memory_for(&part.bytes)) {
                return Err(Problem::busy());
            }
            Ok(read(&file, &part.bytes, cursor, limits))
        };
        // The memory for the largest rows is all that a small node has for requests.
        let result = match read_within(usual)? {
            Err(error) if error.cause == Cause::Size => read_within(Limits::MAX)?,
            result => result,
        };
        result.map_err(|error| match error.cause {
            Cause::Size => Problem::too_large(error.to_string()),
            Cause::Input | Cause::Options => Problem::invalid(error.to_string()),
        })
    });
    let found = reading.await?;
    Ok(Json(FilePreview {
        limits: AppendLimits::of(&call, &parameters.topic),
        ..found
    }))
}

fn read(
    file: &File,
    bytes: &[u8],
    cursor: Option<Cursor>,
    limits: Limits,
) -> Result<FilePreview, ReadError> {
    let mut records = Vec::new();
    let mut add = |parsed: Parsed<'_>, line, source: &[u8]| {
        records.push(FileRecord::new(&parsed, line, source));
    };
    let summary = file.read(bytes, cursor, limits, &mut add)?;
    let layout = |heading: Heading| CsvLayout {
        separator: heading.separator.into(),
        header_line: heading.line,
        columns: heading.columns,
    };
    Ok(FilePreview {
        format: summary.form.into(),
        encoding: summary.encoding.name(),
        csv: summary.heading.map(layout),
        warnings: file.warnings.by_kind(),
        records,
        limits: None,
        next: summary.next.map(|next| NextPart {
            cursor: next.cursor.to_text(),
            head: next.head,
            position: next.position,
        }),
    })
}
