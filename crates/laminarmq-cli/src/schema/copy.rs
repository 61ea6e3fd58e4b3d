//! Imports the schemas of another registry. Each step can be repeated, so an interrupted copy is completed by the next.

use std::collections::{BTreeSet, HashSet};

use laminarmq_text::failure::Failure;
use laminarmq_text::output;
use laminarmq_text::output::progress::{Progress, Unit};
use serde_json::{Value, json};

use crate::registry::{Registry, RegistryError, segment};

/// Longer chains of references than a registry accepts are not followed.
const DEPTH_MAX: usize = laminarmq_schema::limits::IMPORTS_MAX;

#[derive(Default)]
pub(super) struct Summary {
    pub(super) subjects: u64,
    pub(super) versions: u64,
    pub(super) failures: u64,
}

struct Copy<'a> {
    source: &'a Registry,
    target: &'a Registry,
    tried: HashSet<(String, i32)>,
    /// The copied versions, each after those that it refers to.
    copied: Vec<(String, i32)>,
    summary: Summary,
}

pub(super) fn run(source: &Registry, target: &Registry) -> Result<Summary, Failure> {
    let subjects: Vec<String> = source.get("subjects?deleted=true")?;
    let mode = target.get::<Value>("mode")?["mode"].clone();
    let set_mode = |mode: &Value| {
        target.send::<Value>("PUT", "mode?force=true", Some(&json!({ "mode": mode })))
    };
    // Meanwhile, no client gets an id that the source has.
    set_mode(&json!("IMPORT"))?;
    let mut copy = Copy {
        source,
        target,
        tried: HashSet::new(),
        copied: Vec::new(),
        summary: Summary::default(),
    };
    let result = copy.all(&subjects);
    let restored = set_mode(&if mode == "IMPORT" {
        json!("READWRITE")
    } else {
        mode
    });
    result
        .and(restored)
        .map_err(|error| Failure::from(error).hint("run the command again"))?;
    Ok(copy.summary)
}

impl Copy<'_> {
    fn all(&mut self, subjects: &[String]) -> Result<(), RegistryError> {
        let (mut deleted, progress) = (
            BTreeSet::new(),
            Progress::new("copying", Unit::Records, subjects.len() as u64),
        );
        for subject in subjects {
            let versions = |with_deleted: bool| match self.source.get::<BTreeSet<i32>>(&format!(
                "subjects/{}/versions?deleted={with_deleted}",
                segment(subject)
            )) {
                Err(error) if error.is_not_found() => Ok(BTreeSet::new()),
                found => found,
            };
            // In this order, a version that is registered meanwhile does not count as deleted.
            let (all, present) = (versions(true)?, versions(false)?);
            deleted.extend(all.difference(&present).map(|it| (subject.clone(), *it)));
            all.into_iter()
                .try_for_each(|it| self.version(subject, it, 0))?;
            self.config(&format!("config/{}", segment(subject)))?;
            self.summary.subjects += 1;
            progress.set(self.summary.subjects);
        }
        progress.finish();
        for (subject, number) in std::mem::take(&mut self.copied)
            .into_iter()
            .rev()
            .filter(|it| deleted.contains(it))
        {
            let result = self.target.send(
                "DELETE",
                &format!("subjects/{}/versions/{number}", segment(&subject)),
                None,
            );
            if !result.as_ref().is_err_and(RegistryError::is_not_found) {
                self.note(
                    result,
                    &format!("the deletion of version {number} of `{subject}`"),
                )?;
            }
        }
        self.config("config")
    }

    fn version(&mut self, subject: &str, number: i32, depth: usize) -> Result<(), RegistryError> {
        if depth > DEPTH_MAX || !self.tried.insert((subject.to_owned(), number)) {
            return Ok(());
        }
        let what = format!("version {number} of `{subject}`");
        let found = match self.source.version(subject, Some(number)) {
            Ok(found) => found,
            Err(error) => return self.note(Err(error), &what).map(drop),
        };
        found
            .definition
            .references
            .iter()
            .try_for_each(|it| self.version(&it.subject, it.version, depth + 1))?;
        let mut body = json!(found.definition);
        (body["id"], body["version"]) = (found.id.into(), number.into());
        if let Some(guid) = found.guid {
            body["guid"] = json!(guid);
        }
        if self.note(
            self.target.send(
                "POST",
                &format!("subjects/{}/versions", segment(subject)),
                Some(&body),
            ),
            &what,
        )? {
            self.summary.versions += 1;
            self.copied.push((subject.to_owned(), number));
        }
        Ok(())
    }

    fn config(&mut self, path: &str) -> Result<(), RegistryError> {
        let config: Value = match self.source.get(path) {
            Err(error) if error.is_not_found() => return Ok(()),
            found => found?,
        };
        let pairs = [
            ("compatibility", &config["compatibilityLevel"]),
            ("normalize", &config["normalize"]),
        ];
        let body = Value::from_iter(
            pairs
                .into_iter()
                .filter(|it| !it.1.is_null())
                .map(|(name, it)| (name, it.clone())),
        );
        if body != json!({}) {
            self.note(self.target.send("PUT", path, Some(&body)), path)?;
        }
        Ok(())
    }

    /// A rejection is reported, and the copy goes on. Returns whether there was none.
    fn note(
        &mut self,
        result: Result<Value, RegistryError>,
        what: &str,
    ) -> Result<bool, RegistryError> {
        match result {
            Err(error) if error.code.is_some_and(|it| it < 50000) => {
                output::warn(format_args!("cannot copy {what}: {error}"));
                self.summary.failures += 1;
                Ok(false)
            }
            other => other.map(|_| true),
        }
    }
}
