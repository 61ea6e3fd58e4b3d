//! Imports the schemas of another registry.
//!
//! - Each step can be repeated, so an interrupted copy is completed by the next.
//! - The target leaves the mode IMPORT only when it can give no id of the source to a new schema.

use std::collections::{BTreeSet, HashSet};
use std::fmt::Display;
use std::time::Duration;

use laminarmq_text::failure::Failure;
use laminarmq_text::output::progress::{Progress, Unit};
use laminarmq_text::output::{self, Harmless};
use serde_json::{Map, Value, json};

use super::config::path_of;
use crate::registry::{Registry, RegistryError, or_empty, segment, sleep};

/// Longer chains of references than a registry accepts are not followed.
const DEPTH_MAX: usize = laminarmq_schema::limits::IMPORTS_MAX;
/// The pauses before a failed read is repeated.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];
/// After this many failed reads in a row, the source counts as down.
const OUTAGES_MAX: u32 = 10;

const STAYS_IN_IMPORT: &str = "the registry stays in the mode IMPORT, so that no new schema gets an \
    id of the source; run the command again, or accept that risk with \
    `laminarmq schema config --mode READWRITE`";

#[derive(Default)]
pub(super) struct Summary {
    pub(super) subjects: u64,
    /// Including those that an earlier run has copied.
    pub(super) versions: u64,
    pub(super) failures: u64,
}

/// What a mirror has copied, and what its last pass could not.
#[derive(Debug, Default, Clone)]
pub(crate) struct Mirrored {
    /// They are not read again.
    pub(crate) versions: HashSet<(String, i32)>,
    pub(crate) highest_id: u32,
    /// Those of the versions that were read.
    pub(crate) ids: HashSet<u32>,
    /// Those for which the source has no schema.
    pub(crate) unused_ids: HashSet<u32>,
    /// The first failure that leaves records without their schema.
    pub(crate) missing_version: Option<String>,
    /// The first failure of a setting or a deletion.
    pub(crate) omission: Option<String>,
}

/// What a pass of a mirror copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Versions,
    /// Also settings and deletions.
    All,
}

/// What a request copies.
#[derive(Clone, Copy)]
enum Part<'a> {
    Version(&'a str),
    Other(&'a str),
}

struct Copy<'a> {
    /// A mirror collects the failures, which are printed otherwise.
    mirrored: Option<Mirrored>,
    source: &'a Registry,
    target: &'a Registry,
    tried: HashSet<(String, i32)>,
    /// The copied versions, each after those that it refers to.
    copied: Vec<(String, i32)>,
    /// The versions that the source has deleted softly.
    deleted: HashSet<(String, i32)>,
    ids: Ids,
    /// The number of failed reads since the source last worked.
    outages: u32,
    summary: Summary,
}

/// What is known about the ids of the source.
#[derive(Default)]
struct Ids {
    highest_seen: u32,
    highest_copied: u32,
    /// Whether a version could not be read.
    has_unknown: bool,
}

pub(super) fn run(source: &Registry, target: &Registry) -> Result<Summary, Failure> {
    let subjects = with_retries(|| source.list("subjects?deleted=true"))?;
    if subjects.is_empty() {
        let failure = Failure::failed("the source lists no subjects, so nothing is copied");
        return Err(failure.hint("check that its login may read them"));
    }
    let mode = mode(target)?;
    set_mode(target, "IMPORT")?;
    let mut copy = Copy::new(source, target, None);
    let interrupted = |error: RegistryError| Failure::from(error).hint(STAYS_IN_IMPORT);
    copy.all(&subjects).map_err(interrupted)?;
    if copy.reserve_ids().map_err(interrupted)? {
        set_mode(target, if mode == "IMPORT" { "READWRITE" } else { &mode })
            .map_err(interrupted)?;
    } else {
        output::warn(Harmless::Fails, STAYS_IN_IMPORT);
    }
    Ok(copy.summary)
}

/// One pass of a mirror, into a registry in the mode IMPORT.
pub(crate) fn mirror(
    source: &Registry,
    target: &Registry,
    before: Mirrored,
    scope: Scope,
) -> Result<Mirrored, RegistryError> {
    let highest_id = before.highest_id;
    let mut copy = Copy::new(
        source,
        target,
        Some(Mirrored {
            missing_version: None,
            omission: None,
            ..before
        }),
    );
    (copy.ids.highest_seen, copy.ids.highest_copied) = (highest_id, highest_id);
    for subject in source.list::<String>("subjects?deleted=true")? {
        match scope {
            Scope::Versions => copy.versions(&subject)?,
            Scope::All => copy.subject(&subject)?,
        }
    }
    let versions = copy.copied.iter().cloned().collect();
    if scope == Scope::All {
        copy.deletions()?;
        copy.config(None)?;
        copy.reserve_ids()?;
    }
    Ok(Mirrored {
        versions,
        highest_id: copy.ids.highest_copied,
        ..copy.mirrored.unwrap_or_default()
    })
}

pub(crate) fn mode(registry: &Registry) -> Result<String, RegistryError> {
    let response: Value = registry.get("mode")?;
    Ok(response["mode"].as_str().unwrap_or("READWRITE").to_owned())
}

pub(crate) fn set_mode(registry: &Registry, mode: &str) -> Result<(), RegistryError> {
    registry
        .send::<Value>("PUT", "mode?force=true", Some(&json!({ "mode": mode })))
        .map(drop)
}

/// The highest id that a registry has given to a schema, if it says so. It must have the schema `known_id`.
pub(crate) fn max_id(registry: &Registry, known_id: u32) -> Result<Option<u64>, RegistryError> {
    let response: Value = registry.get(&format!("schemas/ids/{known_id}?fetchMaxId=true"))?;
    Ok(response["maxId"].as_u64())
}

pub(crate) fn reserve_up_to(registry: &Registry, id: u64) -> Result<Value, RegistryError> {
    registry.send("PUT", "schemas/reserved-ids", Some(&json!({ "maxId": id })))
}

/// An error of these functions ends the copy. Other failures are reported and counted.
impl<'a> Copy<'a> {
    fn new(source: &'a Registry, target: &'a Registry, mirrored: Option<Mirrored>) -> Self {
        Self {
            mirrored,
            source,
            target,
            tried: HashSet::new(),
            copied: Vec::new(),
            deleted: HashSet::new(),
            ids: Ids::default(),
            outages: 0,
            summary: Summary::default(),
        }
    }

    fn all(&mut self, subjects: &BTreeSet<String>) -> Result<(), RegistryError> {
        let progress = Progress::new("copying", Unit::Records, subjects.len() as u64);
        for subject in subjects {
            self.subject(subject)?;
            self.summary.subjects += 1;
            progress.set(self.summary.subjects);
        }
        progress.finish();
        self.deletions()?;
        self.config(None).map(drop)
    }

    fn subject(&mut self, subject: &str) -> Result<(), RegistryError> {
        let what = format!("the versions of `{subject}`");
        let config = self.config(Some(subject))?;
        let alias = config.get("alias").and_then(Value::as_str);
        if alias.is_some_and(|alias| !alias.is_empty()) {
            self.ids.has_unknown = true;
            self.report(
                Part::Version(&what),
                "its alias hides them; remove it from both registries during the copy",
            );
            return Ok(());
        }
        self.versions(subject)
    }

    fn versions(&mut self, subject: &str) -> Result<(), RegistryError> {
        let what = format!("the versions of `{subject}`");
        let Some(Versions { all, present }) =
            self.read(Part::Version(&what), |source| Versions::of(source, subject))?
        else {
            self.ids.has_unknown = true;
            return Ok(());
        };
        self.deleted.extend(
            all.difference(&present)
                .map(|number| (subject.to_owned(), *number)),
        );
        all.into_iter()
            .try_for_each(|number| self.version(subject, number, 0))
    }

    fn version(&mut self, subject: &str, number: i32, depth: usize) -> Result<(), RegistryError> {
        if depth > DEPTH_MAX || !self.tried.insert((subject.to_owned(), number)) {
            return Ok(());
        }
        let version = (subject.to_owned(), number);
        if self
            .mirrored
            .as_ref()
            .is_some_and(|mirrored| mirrored.versions.contains(&version))
        {
            self.copied.push(version);
            return Ok(());
        }
        let what = format!("version {number} of `{subject}`");
        let Some(found) = self.read(Part::Version(&what), |source| {
            source.version(subject, Some(number))
        })?
        else {
            self.ids.has_unknown = true;
            return Ok(());
        };
        self.ids.highest_seen = self.ids.highest_seen.max(found.id);
        if let Some(mirrored) = &mut self.mirrored {
            mirrored.ids.insert(found.id);
        }
        for reference in &found.definition.references {
            self.version(&reference.subject, reference.version, depth + 1)?;
        }
        let mut body = json!(found.definition);
        body["id"] = found.id.into();
        body["version"] = number.into();
        if let Some(guid) = found.guid {
            body["guid"] = json!(guid);
        }
        let path = format!("subjects/{}/versions", segment(subject));
        if self.is_accepted(
            Part::Version(&what),
            self.target.send("POST", &path, Some(&body)),
        )? {
            self.summary.versions += 1;
            self.ids.highest_copied = self.ids.highest_copied.max(found.id);
            self.copied.push(version);
        }
        Ok(())
    }

    /// A version is deleted after those that refer to it.
    fn deletions(&mut self) -> Result<(), RegistryError> {
        let mut versions = std::mem::take(&mut self.copied);
        versions.retain(|version| self.deleted.contains(version));
        for (subject, number) in versions.into_iter().rev() {
            let path = format!("subjects/{}/versions/{number}", segment(&subject));
            let result = or_empty(self.target.send("DELETE", &path, None));
            self.is_accepted(
                Part::Other(&format!("the deletion of version {number} of `{subject}`")),
                result,
            )?;
        }
        Ok(())
    }

    /// Sends each setting alone, so that a rejected one leaves the others. Returns those of the source.
    fn config(&mut self, subject: Option<&str>) -> Result<Map<String, Value>, RegistryError> {
        let path = path_of("config", subject);
        let owner = subject.map_or("the registry".to_owned(), |name| format!("`{name}`"));
        let config = self.read(Part::Other(&format!("the settings of {owner}")), |source| {
            or_empty(source.get(&path))
        })?;
        if self.mirrored.is_some()
            && subject.is_some()
            && config.as_ref().is_some_and(Map::is_empty)
        {
            self.remove_config(&path, &owner)?;
        }
        let config: Map<String, Value> = config.unwrap_or_default();
        for (name, value) in config.iter().filter(|(_, value)| !value.is_null()) {
            let name = if name == "compatibilityLevel" {
                "compatibility"
            } else {
                name
            };
            let result = self
                .target
                .send("PUT", &path, Some(&json!({ name: value })));
            self.is_accepted(
                Part::Other(&format!("the setting {name} of {owner}")),
                result,
            )?;
        }
        if self.mirrored.is_some() {
            return Ok(config);
        }
        // A mode is not copied, because it would stop the next copy. Not all registries have modes.
        let mode: Value = self
            .source
            .get(&path_of("mode", subject))
            .unwrap_or_default();
        if let Some(mode) = mode["mode"].as_str().filter(|mode| *mode != "READWRITE") {
            output::note(format_args!(
                "the mode {mode} of {owner} is not copied; see `laminarmq schema config`"
            ));
        }
        Ok(config)
    }

    fn remove_config(&mut self, path: &str, owner: &str) -> Result<(), RegistryError> {
        let present: Map<String, Value> = or_empty(self.target.get(path))?;
        if !present.is_empty() {
            let result = or_empty(self.target.send("DELETE", path, None));
            self.is_accepted(
                Part::Other(&format!("the removal of the settings of {owner}")),
                result,
            )?;
        }
        Ok(())
    }

    /// Returns whether new schemas now get ids above all of the source.
    fn reserve_ids(&mut self) -> Result<bool, RegistryError> {
        // This also covers schemas that are deleted permanently, or hidden from the login.
        let reported =
            with_retries(|| max_id(self.source, self.ids.highest_seen)).unwrap_or_default();
        let last = reported.unwrap_or(0).max(self.ids.highest_seen.into());
        let is_known = reported.is_some() || !self.ids.has_unknown;
        if last <= self.ids.highest_copied.into() {
            return Ok(is_known);
        }
        let result = reserve_up_to(self.target, last);
        Ok(self.is_accepted(Part::Other(&format!("the highest id, {last}")), result)? && is_known)
    }

    fn read<T>(
        &mut self,
        what: Part<'_>,
        request: impl Fn(&Registry) -> Result<T, RegistryError>,
    ) -> Result<Option<T>, RegistryError> {
        let result = with_retries(|| request(self.source));
        self.outages = if result.as_ref().is_err_and(RegistryError::is_outage) {
            self.outages + 1
        } else {
            0
        };
        match result {
            Ok(found) => Ok(Some(found)),
            Err(error)
                if self.outages >= OUTAGES_MAX || matches!(error.status, Some(401 | 429)) =>
            {
                Err(error)
            }
            Err(error) => {
                self.report(what, error);
                Ok(None)
            }
        }
    }

    /// Takes a response of the target.
    fn is_accepted(
        &mut self,
        what: Part<'_>,
        result: Result<Value, RegistryError>,
    ) -> Result<bool, RegistryError> {
        match result {
            Ok(_) => Ok(true),
            Err(error) if error.code.is_none() || error.is_outage() => Err(error),
            Err(error) => {
                self.report(what, error);
                Ok(false)
            }
        }
    }

    fn report(&mut self, what: Part<'_>, why: impl Display) {
        let (Part::Version(name) | Part::Other(name)) = what;
        let text = format!("cannot copy {name}: {why}");
        match (&mut self.mirrored, what) {
            (Some(mirrored), Part::Version(_)) => {
                mirrored.missing_version.get_or_insert(text);
            }
            (Some(mirrored), Part::Other(_)) => {
                mirrored.omission.get_or_insert(text);
            }
            (None, _) => output::warn(Harmless::Fails, text),
        }
        self.summary.failures += 1;
    }
}

struct Versions {
    all: BTreeSet<i32>,
    /// Those that are not deleted.
    present: BTreeSet<i32>,
}

impl Versions {
    fn of(registry: &Registry, subject: &str) -> Result<Self, RegistryError> {
        let path = format!("subjects/{}/versions", segment(subject));
        // In this order, a version that is registered meanwhile does not count as deleted.
        let all = registry.list(&format!("{path}?deleted=true"))?;
        let present = or_empty(registry.list(&format!("{path}?deleted=false")))?;
        Ok(Self { all, present })
    }
}

fn with_retries<T>(request: impl Fn() -> Result<T, RegistryError>) -> Result<T, RegistryError> {
    for pause in RETRY_PAUSES {
        match request() {
            Err(error) if error.is_outage() => {
                output::note(format_args!("trying again: {error}"));
                sleep(pause);
            }
            other => return other,
        }
    }
    request()
}
