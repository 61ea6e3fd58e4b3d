//! A schema as clients send it, and its identity. The names in JSON are those of Confluent's API.

use crate::limits::{IMPORT_BYTES_MAX, IMPORTS_MAX};
use aws_lc_rs::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Format {
    #[default]
    Avro,
    Protobuf,
    Json,
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Avro => "Avro",
            Self::Protobuf => "Protobuf",
            Self::Json => "JSON Schema",
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Reference {
    /// The name of the type, the file or the URL in the schema that refers to it.
    pub name: String,
    pub subject: String,
    /// In a request, -1 is the latest.
    pub version: i32,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Definition {
    #[serde(rename = "schemaType", default)]
    pub format: Format,
    #[serde(rename = "schema")]
    pub text: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<Reference>,
    /// This and the rule set are the annexes of a schema. Only clients apply them to records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Box<Value>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<Box<Value>>,
}

impl Definition {
    /// The same for all spellings of a schema that have this normal form.
    pub(crate) fn fingerprint(&self, normal_form: &str) -> Fingerprint {
        let mut references = Vec::from_iter(&self.references);
        references.sort();
        let identity = serde_json::to_vec(&(
            self.format,
            normal_form,
            references,
            &self.metadata,
            &self.rule_set,
        ))
        .expect("plain fields");
        Fingerprint(
            *digest(&SHA256, &identity)
                .as_ref()
                .first_chunk()
                .expect("32 bytes"),
        )
    }
}

/// Its text is that of a UUID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Fingerprint(pub [u8; 16]);

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hex = format!("{:032x}", u128::from_be_bytes(self.0));
        write!(
            f,
            "{}-{}-{}-{}-{}",
            &hex[..8],
            &hex[8..12],
            &hex[12..16],
            &hex[16..20],
            &hex[20..]
        )
    }
}

impl FromStr for Fingerprint {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let hex = text.replace('-', "");
        let number = u128::from_str_radix(&hex, 16)
            .ok()
            .filter(|_| hex.len() == 32);
        number
            .map(|number| Self(number.to_be_bytes()))
            .ok_or("a GUID has 32 hexadecimal digits")
    }
}

impl From<Fingerprint> for String {
    fn from(fingerprint: Fingerprint) -> Self {
        fingerprint.to_string()
    }
}

impl TryFrom<String> for Fingerprint {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

/// A definition with all that it refers to.
#[derive(Debug, Clone)]
pub struct Source {
    pub definition: Arc<Definition>,
    /// By the names of their references. Each follows those that it refers to.
    pub(crate) imports: Vec<(String, Arc<Definition>)>,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "a schema can refer to at most {IMPORTS_MAX} others, with {IMPORT_BYTES_MAX} bytes in total"
)]
pub struct TooManyReferences;

impl Source {
    /// Of several references with one name, the first counts.
    pub fn resolve<E: From<TooManyReferences>>(
        definition: Arc<Definition>,
        mut look_up: impl FnMut(&Reference) -> Result<Arc<Definition>, E>,
    ) -> Result<Self, E> {
        let mut source = Self {
            definition,
            imports: Vec::new(),
        };
        source.import(
            &Arc::clone(&source.definition),
            &mut Vec::new(),
            &mut look_up,
        )?;
        Ok(source)
    }

    fn import<E: From<TooManyReferences>>(
        &mut self,
        of: &Definition,
        names: &mut Vec<String>,
        look_up: &mut impl FnMut(&Reference) -> Result<Arc<Definition>, E>,
    ) -> Result<(), E> {
        for reference in &of.references {
            if names.contains(&reference.name) {
                continue;
            }
            names.push(reference.name.clone());
            if names.len() > IMPORTS_MAX {
                return Err(TooManyReferences.into());
            }
            let found = look_up(reference)?;
            self.import(&found, names, look_up)?;
            self.imports.push((reference.name.clone(), found));
            if self.bytes() - self.definition.text.len() > IMPORT_BYTES_MAX {
                return Err(TooManyReferences.into());
            }
        }
        Ok(())
    }

    /// The names and texts of the imports. Fails if one has another format.
    pub(crate) fn import_texts(&self) -> Result<Vec<(&str, &str)>, String> {
        let format = self.definition.format;
        let mut texts = Vec::new();
        for (name, import) in &self.imports {
            if import.format != format {
                return Err(format!(
                    "the reference {name:?} has the format {}, not {format}",
                    import.format
                ));
            }
            texts.push((name.as_str(), import.text.as_str()));
        }
        Ok(texts)
    }

    /// The size of all texts.
    pub fn bytes(&self) -> usize {
        self.definition.text.len()
            + self
                .imports
                .iter()
                .map(|(_, import)| import.text.len())
                .sum::<usize>()
    }
}
