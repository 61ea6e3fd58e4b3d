//! Records with a JSON Schema are JSON text.

use super::documents::{Schema, describe};
use super::tidy::escape_hyphens;
use crate::json_text;
use jsonschema::{PatternOptions, PatternSyntax, Retrieve, Uri, Validator};
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use std::error::Error;

/// By this, the validator retrieves the schema itself.
const OWN_URI: &str = "json-schema:///laminarmq-root";

pub(crate) fn decode(bytes: Vec<u8>) -> Result<String, String> {
    serde_json::from_slice::<IgnoredAny>(&bytes)
        .map_err(|error| format!("it is not JSON: {error}"))?;
    String::from_utf8(bytes)
        .map(|text| json_text::compact(&text))
        .map_err(|_| "it is not UTF-8".to_owned())
}

impl Schema {
    pub(crate) fn validator(self) -> Result<Validator, String> {
        self.validator_with(PatternOptions::fancy_regex)
    }

    pub(super) fn validator_with<E>(
        self,
        patterns: impl Fn() -> PatternOptions<E>,
    ) -> Result<Validator, String> {
        let root = self.own().root.clone();
        let options = jsonschema::options()
            .with_draft(self.own().draft)
            .should_validate_formats(false)
            .with_pattern_options(patterns())
            .with_retriever(self);
        // The library checks only the root against its meta-schema, which forbids some liberties.
        let wrapper = json!({ "$ref": OWN_URI });
        // The engine's own syntax is close to Java's, with flags such as `(?i)`.
        let like_java = patterns().syntax(PatternSyntax::Engine);
        options
            .build(&root)
            .or_else(|_| options.with_pattern_options(like_java).build(&wrapper))
            .map_err(|error| describe(&error))
    }
}

impl Retrieve for Schema {
    fn retrieve(&self, uri: &Uri<String>) -> Result<Value, Box<dyn Error + Send + Sync>> {
        if uri.as_str() == OWN_URI {
            let mut root = self.own().root.clone();
            escape_hyphens(&mut root);
            return Ok(root);
        }
        let found = self
            .resource(uri.as_str())
            .and_then(|(at, path)| self.documents[at].root.pointer(path));
        Ok(found.ok_or("it is not among the references")?.clone())
    }
}
