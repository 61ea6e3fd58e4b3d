//! What the flags mean for reading: how the input is split, and how a line becomes a record.

use clap::{Args, ValueEnum};
use laminarmq_client::ClientError;
use laminarmq_input::chunk::Chunk;
use laminarmq_input::csv::{CsvOptions, SEPARATORS};
use laminarmq_input::envelope;
use laminarmq_input::guess::{Expected, has_extension};
use laminarmq_input::options::{InputOptions, Syntax, Text};
use laminarmq_input::record::{Form, Key, Parsed, Parser};
use laminarmq_input::splitter::{Line, RECORD_BYTES_MAX};
use laminarmq_input::warnings::Warnings;
use laminarmq_query::field_path::FieldPath;
use laminarmq_query::json;
use laminarmq_query::quoting::shell_word;
use laminarmq_text::encoding::{self, Encoding};
use laminarmq_text::input::printed_warnings;

use super::conventions::Conventions;
use super::schemas::Encoders;
use super::{Delimiter, IdSource, ProduceArgs};

/// How `produce` reads its input.
#[derive(Debug)]
pub(super) struct Reading {
    pub(super) options: InputOptions,
    /// The lines before this one are skipped.
    pub(super) first_line: u64,
    /// The key of every record.
    pub(super) fixed_key: Option<Vec<u8>>,
    /// Whether no input means a tombstone for the fixed key.
    pub(super) deletes_key: bool,
    /// `None`: the first line decides.
    form: Option<Form>,
    key: Key,
    skips_blank: bool,
    conventions: Conventions,
    /// The format of lines that look like those of `consume --json`; `None`: other flags exclude them.
    form_of_exports: Option<Form>,
    /// The argument of `-k`, if it is taken literally.
    typed_key: Option<String>,
    /// `None` before the first line.
    parser: Option<Parser>,
    encoders: Option<Encoders>,
    empty_is_null: bool,
}

impl Reading {
    pub(super) fn new(args: &ProduceArgs) -> Self {
        Self::with_warnings(args, printed_warnings())
    }

    pub(super) fn with_warnings(args: &ProduceArgs, warnings: Warnings) -> Self {
        let path = args.key.as_deref().and_then(FieldPath::parse);
        let typed_key = args.key.clone().filter(|_| path.is_none());
        let fixed_key = typed_key.clone().or_else(|| args.literal_key.clone());
        let key = match (path, &args.key_delimiter) {
            (Some(path), _) => Key::Field(path),
            (None, Some(Delimiter(delimiter))) => Key::Before(delimiter.clone()),
            (None, None) => Key::None,
        };
        let form = form(args, &key, &warnings);
        let is_plain = key == Key::None && fixed_key.is_none() && !args.raw;
        let skipped = args.csv.skip_lines.filter(|_| form != Some(Form::Csv));
        Self {
            options: options(args, form, &key, warnings),
            first_line: args.from_line.max(skipped.unwrap_or(0).saturating_add(1)),
            deletes_key: args.tombstone
                && fixed_key.is_some()
                && args.file().is_none()
                && args.value.is_none(),
            fixed_key: fixed_key.map(String::into_bytes),
            form,
            key,
            skips_blank: args.skip_blank || args.has_id_field(),
            conventions: args.conventions,
            form_of_exports: is_plain.then_some(if args.json.json {
                Form::Json
            } else {
                Form::Text
            }),
            typed_key,
            parser: None,
            encoders: None,
            empty_is_null: args.null_empty || args.tombstone,
        }
    }

    pub(super) fn encode_with(&mut self, encoders: Encoders) -> Result<(), String> {
        if let Some(mut key) = self.fixed_key.take().map(Into::into) {
            encoders.encode_key(&mut key)?;
            self.fixed_key = Some(key.into_owned());
        }
        self.skips_blank |= !self.empty_is_null;
        self.encoders = Some(encoders);
        Ok(())
    }

    /// Whether the content of a line can be invalid.
    pub(super) fn can_reject(&self) -> bool {
        self.options.is_structured()
            || (self.form.is_none() && self.form_of_exports == Some(Form::Json))
            || self.encoders.is_some()
            || self.conventions.require_key
            || matches!(self.key, Key::Field(_))
            || matches!(self.options.text, Text::In(_))
    }

    /// Returns the record of line `number` of `chunk`, if it has one.
    #[inline]
    pub(super) fn parse<'a>(
        &mut self,
        chunk: &Chunk,
        number: u64,
        line: &'a Line,
    ) -> Result<Option<Parsed<'a>>, ClientError> {
        let line = match line {
            _ if number < self.first_line => return Ok(None),
            Line::Record(line) if self.skips_blank && line.trim_ascii().is_empty() => {
                return Ok(None);
            }
            Line::Record(line) if self.conventions.skip_zero_length && line.is_empty() => {
                return Ok(None);
            }
            Line::Record(line) => line,
            Line::TooLong => {
                return Err(ClientError::RecordTooLarge {
                    bytes: RECORD_BYTES_MAX,
                });
            }
            Line::Invalid(why) => return Err(ClientError::NoRecord(why.to_string())),
        };
        let parser = match &mut self.parser {
            Some(parser) => parser,
            None => self.parser.insert(self.parser_for(chunk.form, line)),
        };
        match parser.parse(line).map_err(ClientError::NoRecord)? {
            Some(parsed) if self.conventions.require_key && parsed.key.is_none() => Err(
                ClientError::NoRecord(String::from("it has no delimiter between key and value")),
            ),
            mut parsed => {
                if let Some((encoders, parsed)) = self.encoders.as_ref().zip(parsed.as_mut()) {
                    encoders
                        .encode(parsed, self.empty_is_null, chunk.separator)
                        .map_err(ClientError::NoRecord)?;
                }
                Ok(parsed)
            }
        }
    }

    fn parser_for(&self, detected: Option<Form>, first: &[u8]) -> Parser {
        let warnings = &self.options.warnings;
        let form = self.form.or(detected).or_else(|| {
            let form = self
                .form_of_exports
                .filter(|_| envelope::is_exported(first))?;
            if form == Form::Text {
                warnings.once(
                    "export",
                    "the lines look like records of `consume --json`, and are written as text: \
                     --input json restores their keys, headers, times and partitions",
                );
            }
            Some(form)
        });
        if let Some(key) = &self.typed_key {
            let name = key.strip_prefix("$.");
            let field = json::text(first).and_then(|text| json::field(text, key));
            if key.starts_with('.') || name.is_some() || matches!(field, Ok(Some(_))) {
                let name = if key.starts_with('.') {
                    "NAME"
                } else {
                    name.unwrap_or(key)
                };
                let field = shell_word(format_args!(".{name}"));
                warnings.once(
                    "key",
                    format_args!(
                        "every record gets the key `{key}`: -k {field} takes it from that field, \
                     --literal-key disables this warning"
                    ),
                );
            }
        }
        Parser::new(
            form.unwrap_or(Form::Text),
            self.key.clone(),
            warnings.clone(),
        )
    }
}

/// The format, if the flags or the name of the file determine it.
fn form(args: &ProduceArgs, key: &Key, warnings: &Warnings) -> Option<Form> {
    if args.csv.implies_csv() && args.input.is_some_and(|form| form != Form::Csv) {
        warnings.once(
            "csv",
            "--csv-separator, --csv-spaces and --columns only apply to --input csv",
        );
    }
    if args.input.is_some() {
        return args.input;
    }
    let is_table = args
        .file()
        .is_some_and(|file| has_extension(file, &["csv", "tsv"]));
    // Rows as text have no fields.
    if args.csv.implies_csv() || (is_table && (matches!(key, Key::Field(_)) || args.has_id_field()))
    {
        return Some(Form::Csv);
    }
    is_table.then(|| {
        warnings.once(
            "csv",
            "the rows are written as text, the first line too: --input csv makes JSON of them, \
             --input text disables this warning",
        );
        Form::Text
    })
}

fn options(args: &ProduceArgs, form: Option<Form>, key: &Key, warnings: Warnings) -> InputOptions {
    let is_whole = form == Some(Form::Whole);
    let syntax = match form {
        Some(Form::Json | Form::JsonValues) => Syntax::Json,
        Some(Form::Csv) => Syntax::Csv(csv_options(args, &warnings)),
        None if !args.raw && args.delimiter.0 == b"\n" => Syntax::Unspecified(Expected {
            has_objects: matches!(key, Key::Field(path) if !path.starts_with_index())
                || matches!(&args.job_id, Some(IdSource::Field(path)) if !path.starts_with_index()),
            has_blank_lines: args.null_empty
                || args.tombstone
                || args.skip_blank
                || args.has_id_field()
                || matches!(key, Key::Field(_)),
        }),
        Some(Form::Text | Form::Whole) | None => Syntax::Delimited,
    };
    if matches!((&syntax, key), (Syntax::Json, Key::Before(_))) {
        warnings.once(
            "key",
            "-K has no effect on JSON: -k .NAME takes the key from a field",
        );
    }
    InputOptions {
        delimiter: if is_whole {
            Vec::new()
        } else {
            args.delimiter.0.clone()
        },
        has_zero_delimiter: args.delimiter.0.contains(&0)
            || matches!(key, Key::Before(delimiter) if delimiter.contains(&0)),
        text: match args.encoding {
            Some(encoding) => Text::In(encoding),
            None if args.raw || is_whole => Text::Raw,
            None => Text::Marked,
        },
        syntax,
        decompress: args.decompress,
        warnings,
    }
}

fn csv_options(args: &ProduceArgs, warnings: &Warnings) -> CsvOptions {
    let separator = |Delimiter(delimiter): &Delimiter| match delimiter[..] {
        [byte] if SEPARATORS.contains(&byte) => Some(byte),
        _ => None,
    };
    if separator(&args.delimiter).is_some() {
        warnings.once(
            "delimiter",
            "-D separates the rows: --csv-separator names the separator of fields",
        );
    }
    // `--separator` is another name of -K.
    let meant = args.key_delimiter.as_ref().and_then(separator);
    if args.key_delimiter.is_some() && meant.is_none() {
        warnings.once(
            "key",
            "-K has no effect on CSV: --csv-separator names the separator of fields, -k .NAME the column of the key",
        );
    }
    CsvOptions {
        separator: args.csv.separator.or(meant),
        spaces: args.csv.spaces,
        columns: args.csv.columns.clone(),
        skip_lines: args.csv.skip_lines,
    }
}

/// How `topic import` reads its input: like `produce` with the same flags.
#[derive(Debug, Args)]
pub(super) struct JsonInputArgs {
    /// Input format: `json` (records as written by `topic export`) or `json-values` (each JSON document or array
    /// element is a value)
    #[arg(
        long,
        value_name = "json|json-values",
        default_value = "json",
        hide_possible_values = true
    )]
    input: JsonForm,
    /// Encoding of text without a byte-order mark, e.g. windows-1252 [default: utf-8]
    #[arg(long, value_name = "NAME", value_parser = encoding::parse)]
    encoding: Option<Encoding>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum JsonForm {
    Json,
    JsonValues,
}

impl JsonInputArgs {
    pub(super) fn options(&self) -> InputOptions {
        InputOptions {
            delimiter: b"\n".to_vec(),
            has_zero_delimiter: false,
            text: self.encoding.map_or(Text::Marked, Text::In),
            syntax: Syntax::Json,
            decompress: true,
            warnings: printed_warnings(),
        }
    }

    pub(super) fn parser(&self) -> Parser {
        let form = match self.input {
            JsonForm::Json => Form::Json,
            JsonForm::JsonValues => Form::JsonValues,
        };
        Parser::new(form, Key::None, printed_warnings())
    }

    /// Identifies an import by its first document. Another format gives other records, so it does not continue it.
    pub(super) fn checksum(&self, first: &[u8]) -> u32 {
        crc_fast::crc32_iscsi(first) ^ u32::from(self.input == JsonForm::JsonValues)
    }
}
