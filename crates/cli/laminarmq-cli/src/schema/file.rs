//! Reads the schema that `schema register` and `schema check` send.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::{Args, ValueEnum};
use laminarmq_schema::{Definition, Format, Reference, Schema, Source, TooManyReferences};
use laminarmq_text::encoding::decode_file;
use laminarmq_text::failure::Failure;
use serde_json::{Value, json};

/// More than a registry accepts, in any encoding.
const FILE_BYTES_MAX: u64 = 4 << 20;

#[derive(Debug, Args)]
pub(crate) struct FileArgs {
    /// The subject, such as orders-value
    pub(super) subject: String,
    /// File with the schema; - is standard input
    file: PathBuf,
    /// Its format [default: by the name and the content of the file]
    #[arg(long, alias = "type", ignore_case = true)]
    format: Option<Named>,
    /// A registered schema that it uses, by the name of the type, the import or the $ref; may be repeated
    #[arg(long, value_name = "NAME=SUBJECT[:VERSION]", value_parser = parse_reference)]
    reference: Vec<Reference>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Named {
    Avro,
    Protobuf,
    Json,
}

fn parse_reference(text: &str) -> Result<Reference, String> {
    let (name, target) = text
        .rsplit_once('=')
        .ok_or_else(|| format!("`{text}` is not NAME=SUBJECT or NAME=SUBJECT:VERSION"))?;
    let (subject, version) = target
        .rsplit_once(':')
        .and_then(|(subject, it)| Some((subject, it.parse().ok()?)))
        .unwrap_or((target, -1));
    Ok(Reference {
        name: name.to_owned(),
        subject: subject.to_owned(),
        version,
    })
}

impl FileArgs {
    /// Returns the body of the request.
    pub(super) fn read(&self) -> Result<Value, Failure> {
        let text = read(&self.file).map_err(|why| {
            Failure::usage(format_args!(
                "cannot read the schema in {}: {why}",
                self.file.display()
            ))
        })?;
        let format = match self.format {
            Some(Named::Avro) => Format::Avro,
            Some(Named::Protobuf) => Format::Protobuf,
            Some(Named::Json) => Format::Json,
            None => guess(&self.file, &text),
        };
        Ok(json!(Definition {
            format,
            text,
            references: self.reference.clone(),
            ..Definition::default()
        }))
    }
}

/// Reads a schema without references, and checks it.
pub(crate) fn read_valid(path: &Path) -> Result<Definition, String> {
    let text = read(path)?;
    let definition = Definition {
        format: guess(path, &text),
        text,
        ..Definition::default()
    };
    normal_form(&definition).map(|_| definition)
}

/// The same for all spellings of a schema. It fails for one that needs its references.
pub(crate) fn normal_form(definition: &Definition) -> Result<String, String> {
    let source = Source::resolve(Arc::new(definition.clone()), |_| Err(TooManyReferences));
    Schema::normal_form(&source.map_err(|_| "it has references")?)
}

fn read(path: &Path) -> Result<String, String> {
    let input: Box<dyn Read> = if path == Path::new("-") {
        Box::new(io::stdin())
    } else {
        Box::new(File::open(path).map_err(|it| it.to_string())?)
    };
    let mut bytes = Vec::new();
    input
        .take(FILE_BYTES_MAX + 1)
        .read_to_end(&mut bytes)
        .map_err(|it| it.to_string())?;
    match bytes.len() as u64 {
        0..=FILE_BYTES_MAX => decode_file(&bytes),
        _ => Err("it is too large for a schema".to_owned()),
    }
}

/// Avro's schemas are often in files named `.json` too.
fn guess(path: &Path, text: &str) -> Format {
    let is_avro = |json: Value| {
        json.is_array()
            || json.is_string()
            || matches!(
                json["type"].as_str(),
                Some("record" | "enum" | "fixed" | "map" | "int" | "long" | "bytes")
            )
    };
    match path
        .extension()
        .map(|it| it.to_string_lossy().to_lowercase())
        .as_deref()
    {
        Some("avsc" | "avro") => Format::Avro,
        Some("proto") => Format::Protobuf,
        _ if serde_json::from_str(text).is_ok_and(is_avro) => Format::Avro,
        extension if extension == Some("json") || text.trim_start().starts_with('{') => {
            Format::Json
        }
        _ => Format::Protobuf,
    }
}
