//! A schema and its imports, with the target of each `$ref`.

use super::tidy::{DATA_KEYWORDS, MAP_KEYWORDS, escape_fragment, tidy};
use crate::json_text;
use crate::notes::Notes;
use crate::schema::Texts;
use jsonschema::{Draft, ValidationError};
use percent_encoding::percent_decode_str;
use serde_json::Value;
use std::collections::{BTreeSet, HashMap};

#[derive(Debug, Clone)]
pub(crate) struct Schema {
    /// The last is the schema itself.
    pub(super) documents: Vec<Document>,
}

#[derive(Debug, Clone)]
pub(super) struct Document {
    /// That of its reference.
    name: String,
    pub(super) root: Value,
    pub(super) draft: Draft,
    /// The subschemas with an id or an anchor, as the steps to them.
    named: HashMap<String, Path>,
    /// The index of a document and a path in it, by the text of the `$ref`. Those to meta-schemas have none.
    pub(super) targets: HashMap<String, (usize, Path)>,
}

/// A JSON pointer.
type Path = String;

const META_SCHEMAS: [&str; 2] = ["http://json-schema.org/", "https://json-schema.org/"];
/// Bounds the memory of paths, which repeat the names of their ancestors.
const PATH_BYTES_MAX: usize = 2048;

impl Document {
    /// Finds a subschema by its anchor, or by a JSON pointer.
    pub(super) fn at_fragment(&self, fragment: &str) -> Option<&Value> {
        let named = self.named.get(&format!("#{fragment}"));
        self.root.pointer(named.map_or(fragment, String::as_str))
    }
}

impl Schema {
    pub(crate) fn parse(text: &str, imports: &[(&str, &str)]) -> Result<(Self, Texts), String> {
        let mut schema = Self {
            documents: Vec::new(),
        };
        for (name, text) in imports {
            schema
                .add(name, text)
                .map_err(|why| format!("the reference {name:?}: {why}"))?;
        }
        schema.add("", text)?;
        // Its keys are sorted.
        let normal = schema.own().root.to_string();
        let (own, imported) = schema.documents.split_last_mut().expect("it was added");
        for document in imported {
            // Its registry has accepted it, and the schema may use only its valid parts.
            let _ = tidy(&mut document.root, document.draft);
        }
        let notes = Notes {
            extension: tidy(&mut own.root, own.draft)?,
            defect: None,
        };
        let given = json_text::compact(text);
        Ok((
            schema,
            Texts {
                given,
                normal,
                notes,
            },
        ))
    }

    pub(super) fn own(&self) -> &Document {
        self.documents.last().expect("it was added")
    }

    fn add(&mut self, name: &str, text: &str) -> Result<(), String> {
        let root = json_text::parse(text)?;
        let mut found = Found::default();
        found.visit(&root, &mut String::new())?;
        let at = self.documents.len();
        self.documents.push(Document {
            name: name.to_owned(),
            draft: draft(&root),
            root,
            named: found.named,
            targets: HashMap::new(),
        });
        for text in found
            .references
            .into_iter()
            .filter(|text| !META_SCHEMAS.iter().any(|prefix| text.starts_with(prefix)))
        {
            let Some(target) = self.target(&text) else {
                return Err(format!(
                    "the $ref {text:?} is neither in the schema nor among its references; \
                     the registry opens no files or URLs"
                ));
            };
            self.documents[at]
                .targets
                .insert(escape_fragment(&text), target);
        }
        Ok(())
    }

    /// Resolves a `$ref` of the last document.
    fn target(&self, text: &str) -> Option<(usize, Path)> {
        let (base, fragment) = text.split_once('#').unwrap_or((text, ""));
        let (at, start) = if base.is_empty() {
            (self.documents.len() - 1, "")
        } else {
            self.resource(base)?
        };
        let document = &self.documents[at];
        let fragment = percent_decode_str(fragment).decode_utf8().ok()?;
        let path = if fragment.is_empty() || fragment.starts_with('/') {
            format!("{start}{fragment}")
        } else {
            document.named.get(&format!("#{fragment}"))?.clone()
        };
        document
            .root
            .pointer(&path)
            .filter(|target| target.is_object() || target.is_boolean())
            .map(|_| (at, path))
    }

    /// Finds a document by its name, or a schema by its id. One of the two URLs may be relative.
    pub(super) fn resource(&self, url: &str) -> Option<(usize, &str)> {
        let all = || self.documents.iter().enumerate().rev();
        let exact = all().find_map(|(at, document)| {
            if document.name == url {
                Some((at, ""))
            } else {
                Some((at, document.named.get(url)?.as_str()))
            }
        });
        let is_end = |long: &str, short: &str| {
            !short.is_empty()
                && long
                    .strip_suffix(short.trim_start_matches(['.', '/']))
                    .is_some_and(|head| head.is_empty() || head.ends_with('/'))
        };
        let is_alike = |name: &str| is_end(name, url) || is_end(url, name);
        exact.or_else(|| {
            all()
                .find(|(_, document)| {
                    is_alike(&document.name) || document.root["$id"].as_str().is_some_and(is_alike)
                })
                .map(|(at, _)| (at, ""))
        })
    }
}

fn draft(root: &Value) -> Draft {
    let drafts = [
        ("draft-04", Draft::Draft4),
        ("draft-06", Draft::Draft6),
        ("2019-09", Draft::Draft201909),
        ("2020-12", Draft::Draft202012),
    ];
    let named = root["$schema"].as_str().unwrap_or_default();
    drafts
        .into_iter()
        .find(|(mark, _)| named.contains(mark))
        .map_or(Draft::Draft7, |(_, draft)| draft)
}

pub(crate) fn describe(error: &ValidationError<'_>) -> String {
    match error.instance_path().as_str() {
        "" => error.masked().to_string(),
        path => format!("{path}: {}", error.masked()),
    }
}

#[derive(Default)]
struct Found {
    named: HashMap<String, Path>,
    references: BTreeSet<String>,
}

impl Found {
    fn visit(&mut self, schema: &Value, path: &mut Path) -> Result<(), String> {
        for (keyword, value) in schema.as_object().into_iter().flatten() {
            match (keyword.as_str(), value) {
                ("$ref", Value::String(text)) => _ = self.references.insert(text.clone()),
                ("$id" | "id", Value::String(id)) => {
                    _ = self
                        .named
                        .insert(id.trim_end_matches('#').to_owned(), path.clone());
                }
                ("$anchor" | "$dynamicAnchor", Value::String(name)) => {
                    _ = self.named.insert(format!("#{name}"), path.clone());
                }
                (name, _) if DATA_KEYWORDS.contains(&name) => {}
                (name, Value::Object(members)) if MAP_KEYWORDS.contains(&name) => {
                    members.iter().try_for_each(|(name, member)| {
                        self.descend(member, path, &[keyword, name])
                    })?;
                }
                (_, Value::Array(items)) => {
                    items.iter().enumerate().try_for_each(|(at, item)| {
                        self.descend(item, path, &[keyword, &at.to_string()])
                    })?;
                }
                _ => self.descend(value, path, &[keyword])?,
            }
        }
        Ok(())
    }

    fn descend(&mut self, schema: &Value, path: &mut Path, steps: &[&str]) -> Result<(), String> {
        let length = path.len();
        steps
            .iter()
            .for_each(|step| path.extend(["/", &step.replace('~', "~0").replace('/', "~1")]));
        if path.len() > PATH_BYTES_MAX {
            return Err(format!(
                "the path to one of its parts has more than {PATH_BYTES_MAX} bytes"
            ));
        }
        self.visit(schema, path)?;
        path.truncate(length);
        Ok(())
    }
}
