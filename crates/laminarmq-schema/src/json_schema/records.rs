//! Records with a JSON Schema are JSON text.

use super::documents::{Schema, describe};
use crate::json_text;
use jsonschema::{Retrieve, Uri, Validator};
use serde::de::IgnoredAny;
use serde_json::Value;
use std::error::Error;

pub(crate) fn decode(bytes: Vec<u8>) -> Result<String, String> {
    serde_json::from_slice::<IgnoredAny>(&bytes)
        .map_err(|error| format!("it is not JSON: {error}"))?;
    String::from_utf8(bytes)
        .map(|it| json_text::compact(&it))
        .map_err(|_| "it is not UTF-8".to_owned())
}

impl Schema {
    pub(crate) fn validator(self) -> Result<Validator, String> {
        let (root, draft) = (self.own().root.clone(), self.own().draft);
        jsonschema::options()
            .with_draft(draft)
            .should_validate_formats(false)
            .with_retriever(self)
            .build(&root)
            .map_err(|it| describe(&it))
    }
}

impl Retrieve for Schema {
    fn retrieve(&self, uri: &Uri<String>) -> Result<Value, Box<dyn Error + Send + Sync>> {
        let found = self
            .resource(uri.as_str())
            .and_then(|(at, path)| self.documents[at].root.pointer(path));
        Ok(found.ok_or("it is not among the references")?.clone())
    }
}
