//! Chooses the format of a file for a user who sees the result before anything is written.

use std::path::Path;

use encoding_rs::UTF_8;

use super::File;
use crate::chunk::Chunks;
use crate::documents::Documents;
use crate::envelope::Envelope;
use crate::guess::{Shape, has_extension, shape};
use crate::json;
use crate::options::Origin;
use crate::record::Form;
use crate::splitter::Line;
use crate::warnings::Warnings;

/// `start` is the start of the content.
pub(super) fn form(origin: &Origin, file: &File, start: &[u8]) -> Form {
    let path = Path::new(&origin.name);
    let csv = &file.csv;
    let has_csv_option = csv.separator.is_some() || csv.spaces.is_some() || !csv.columns.is_empty();
    if has_csv_option || has_extension(path, &["csv", "tsv"]) {
        return Form::Csv;
    }
    // The reader reports malformed text.
    let (text, ..) = file.encoding.unwrap_or(UTF_8).decode(start);
    let text = text.as_bytes();
    let is_json = has_extension(path, &["json", "jsonl", "ndjson"])
        || shape(text.trim_ascii_start(), true, origin) != Some(Shape::Text);
    if !is_json {
        Form::Text
    } else if starts_with_record(text) {
        Form::Json
    } else {
        Form::JsonValues
    }
}

fn starts_with_record(text: &[u8]) -> bool {
    let warnings = Warnings::default();
    let mut chunks = Chunks::default();
    let mut documents = Documents::new("", &warnings);
    let steps = text.chunks(super::STEP_BYTES).chain([&b"\n"[..]]);
    for step in steps {
        if documents.push(step, &mut chunks).is_err() || chunks.last() > 0 {
            break;
        }
    }
    let first = chunks.take(0).flat_map(|chunk| chunk.lines).next();
    let Some(Line::Record(first)) = first else {
        return false;
    };
    let envelope = json::text(&first).and_then(Envelope::read);
    envelope.is_ok_and(|envelope| envelope.is_clearly_record())
}
