//! Follows the schema registry of the source. The target stays in the mode IMPORT until its last mirror is promoted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use clap::Args;
use laminarmq_admin::{Consent, Doubt};
use laminarmq_client::{Client, ClientError, Missing, clock};
use laminarmq_control::mirrors::{Remark, SCHEMAS_TOPIC};
use laminarmq_schema::limits::RECOVERED_IDS;
use laminarmq_text::failure::Failure;

use super::hold::Hold;
use crate::BrokerArgs;
use crate::registry::{
    Registry, RegistryArgs, RegistryError, TargetRegistryArgs, or_empty, segment,
};
use crate::schema::copy::{self, Mirrored, Scope};
use crate::transfer::schemas::{has_other_registry, may_have_own_schemas};

const IMPORT: &str = "IMPORT";
/// Of the ids that no subject has, this many are looked up. A restore skips far more.
const PROBED_IDS_MAX: usize = 200;
const WITHOUT_SCHEMAS: &str = "to mirror no schemas, add --no-schemas";

#[derive(Debug, Args)]
#[command(mut_arg("registry", |flag| flag.help("The schema registry of the source [env: LAMINARMQ_REGISTRY] [default: that of laminarmq; none for Kafka]")))]
pub(super) struct SchemaArgs {
    #[command(flatten)]
    source: RegistryArgs,
    #[command(flatten)]
    target: TargetRegistryArgs,
    /// Neither read nor change a schema registry
    #[arg(long, conflicts_with = "registry", help_heading = "Schema registry")]
    no_schemas: bool,
}

impl SchemaArgs {
    pub(super) async fn connect(
        &self,
        brokers: &BrokerArgs,
        source: &Client,
        target: &Client,
    ) -> Result<Option<Schemas>, Failure> {
        if self.no_schemas {
            return Ok(None);
        }
        if self.source.url().is_none() && source.feature_levels().await?.is_none() {
            return check_without_registry(source, target).await.map(|()| None);
        }
        let with_hint = |failure: Failure| failure.also(WITHOUT_SCHEMAS);
        let source = self.source.connect(brokers).await.map_err(with_hint)?;
        subjects(&source).map_err(|error| with_hint(error.into()))?;
        let registries = Registries {
            source: Mutex::new(source),
            target: Mutex::new(self.target.connect(target).await.map_err(with_hint)?),
            has_begun: AtomicBool::new(false),
        };
        Ok(Some(Schemas {
            registries: Arc::new(registries),
            latest: tokio::sync::Mutex::default(),
        }))
    }

    /// The registry of the target, if that is in the mode IMPORT.
    pub(super) async fn importing_target(
        &self,
        target: &Client,
    ) -> Result<Option<Registry>, Failure> {
        if self.no_schemas
            || matches!(
                target.topic(SCHEMAS_TOPIC, Missing::Refuse).await,
                Err(ClientError::NoSuchTopic(_))
            )
        {
            return Ok(None);
        }
        let registry =
            self.target.connect(target).await.map_err(|failure| {
                failure.also("to leave the registry as it is, add --no-schemas")
            })?;
        Ok((copy::mode(&registry)? == IMPORT).then_some(registry))
    }
}

/// Fails if the records of a Kafka may name schemas that the target lacks, or has under the same ids as others.
async fn check_without_registry(source: &Client, target: &Client) -> Result<(), Failure> {
    let what = if has_other_registry(source).await {
        "the source has a schema registry, without whose schemas its records cannot be read"
    } else if may_have_own_schemas(target).await? {
        "the destination has schemas, with which records that name one of the source would be misread"
    } else {
        return Ok(());
    };
    let doubt = Doubt::new(what, Consent::NoSchemas);
    Err(doubt
        .remedy("name the registry of the source with --registry URL")
        .into())
}

/// Their requests block, so they run on other threads.
struct Registries {
    source: Mutex<Registry>,
    target: Mutex<Registry>,
    /// The mode is set only once, so that a late pass does not undo a promotion.
    has_begun: AtomicBool,
}

#[derive(Default)]
struct Latest {
    mirrored: Arc<Mirrored>,
    /// The highest id of the source before the last complete pass.
    max_id: Option<u64>,
    /// When the last check began, and its result.
    check: Option<(Instant, Result<(), Hold>)>,
}

pub(super) struct Schemas {
    registries: Arc<Registries>,
    latest: tokio::sync::Mutex<Latest>,
}

impl Schemas {
    /// Returns once the target has all schemas that the source has now. Lanes that wait together share one check.
    pub(super) async fn catch_up(&self) -> Result<(), Hold> {
        let asked = clock::now();
        let mut latest = self.latest.lock().await;
        if let Some((_, result)) = latest.check.as_ref().filter(|(began, _)| *began > asked) {
            return result.clone();
        }
        let began = clock::now();
        let mirrored = Arc::clone(&latest.mirrored);
        let max_id = latest.max_id;
        let result = self
            .blocking(move |registries| registries.copy_new(mirrored, max_id))
            .await
            .and_then(|(mirrored, max_id)| {
                latest.mirrored = mirrored;
                check_complete(&latest.mirrored)?;
                latest.max_id = max_id;
                Ok(())
            });
        latest.check = Some((began, result.clone()));
        result
    }

    /// Also copies settings, deletions, and the versions that have known ids.
    pub(super) async fn follow(&self) -> Result<Vec<Remark>, Hold> {
        self.catch_up().await?;
        let before = Mirrored::clone(&self.latest.lock().await.mirrored);
        let (after, hidden) = self
            .blocking(move |registries| registries.copy_all(before))
            .await?;
        let after = Arc::new(after);
        check_complete(&after)?;
        self.latest.lock().await.mirrored = Arc::clone(&after);
        let hidden = hidden.map(|id| {
            Remark::problem(format!(
                "schema {id} is not mirrored, because the login for the registry of the source may not read its subject; \
                 give it that right"
            ))
        });
        Ok(hidden
            .into_iter()
            .chain(after.omission.clone().map(Remark::note))
            .collect())
    }

    /// The versions of each subject in the source and in the target, without the deleted ones.
    pub(super) async fn versions(&self) -> Result<[BTreeMap<String, BTreeSet<i32>>; 2], Hold> {
        let read = |registry: &Registry| {
            let subjects = registry.list::<String>("subjects")?.into_iter();
            let versions = |subject: &String| {
                or_empty(registry.list(&format!("subjects/{}/versions", segment(subject))))
            };
            subjects
                .map(|subject| versions(&subject).map(|it| (subject, it)))
                .collect()
        };
        self.blocking(move |it| {
            Ok([
                on_any_node(&it.source, read)?.0,
                on_any_node(&it.target, read)?.0,
            ])
        })
        .await
    }

    pub(super) async fn is_importing(&self) -> Result<bool, Hold> {
        self.blocking(|registries| Ok(on_any_node(&registries.target, copy::mode)?.0 == IMPORT))
            .await
    }

    pub(super) async fn end_import(&self) -> Result<(), Hold> {
        self.blocking(
            |registries| match on_any_node(&registries.target, copy::mode)? {
                (mode, target) if mode == IMPORT => copy::set_mode(&target, "READWRITE"),
                _ => Ok(()),
            },
        )
        .await
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Registries) -> Result<T, RegistryError> + Send + 'static,
    ) -> Result<T, Hold> {
        let registries = Arc::clone(&self.registries);
        let result = tokio::task::spawn_blocking(move || work(&registries)).await;
        Ok(result.expect("the work neither panics nor is aborted")?)
    }
}

fn check_complete(mirrored: &Mirrored) -> Result<(), Hold> {
    match &mirrored.missing_version {
        Some(reason) => Err(Hold::Refused(format!(
            "records wait for their schemas: {reason}; if the source has deleted the subject permanently, do that in the \
             target too, with `laminarmq schema delete`; {WITHOUT_SCHEMAS}"
        ))),
        None => Ok(()),
    }
}

impl Registries {
    /// Returns what is copied, and the highest id of the source. If that is still `known_max_id`, it takes one request to each registry.
    fn copy_new(
        &self,
        before: Arc<Mirrored>,
        known_max_id: Option<u64>,
    ) -> Result<(Arc<Mirrored>, Option<u64>), RegistryError> {
        let probe =
            |registry: &Registry| or_empty(copy::max_id(registry, before.highest_id).map(Some));
        let probed = if before.versions.is_empty() {
            None
        } else if on_any_node(&self.target, probe)?.0.is_none() {
            // The target was rebuilt or restored.
            self.has_begun.store(false, Ordering::Relaxed);
            None
        } else {
            on_any_node(&self.source, probe)?.0
        };
        let Some(max_id) = probed else {
            // One of the registries lacks the newest schema, so what is known of the others may be wrong too.
            return Ok((
                Arc::new(self.pass(Mirrored::default(), Scope::Versions)?),
                None,
            ));
        };
        if max_id.is_some() && max_id == known_max_id {
            return Ok((before, max_id));
        }
        let mut after = self.pass(Mirrored::clone(&before), Scope::Versions)?;
        let new_versions = after.versions.difference(&before.versions).count() as u64;
        let new_ids = max_id
            .unwrap_or(0)
            .saturating_sub(known_max_id.unwrap_or(0).max(before.highest_id.into()));
        if new_ids > new_versions {
            // A version that was deleted permanently may have been registered again.
            after = self.pass(Mirrored::default(), Scope::Versions)?;
        }
        Ok((Arc::new(after), max_id))
    }

    /// Also returns the id of a schema that the source has, but lists under no subject.
    fn copy_all(&self, before: Mirrored) -> Result<(Mirrored, Option<u32>), RegistryError> {
        let (max_id, source) = on_any_node(&self.source, |source| {
            or_empty(copy::max_id(source, before.highest_id))
        })?;
        let mut after = self.pass(before, Scope::All)?;
        let last = max_id
            .and_then(|id| u32::try_from(id).ok())
            .unwrap_or(after.highest_id);
        let unseen = (1..=last)
            .rev()
            .filter(|id| !after.ids.contains(id))
            .take(PROBED_IDS_MAX);
        for id in Vec::from_iter(unseen.filter(|id| !after.unused_ids.contains(id))) {
            match copy::max_id(&source, id) {
                Err(error) if error.is_not_found() => drop(after.unused_ids.insert(id)),
                Err(error) if error.status != Some(403) => return Err(error),
                _ => return Ok((after, Some(id))),
            }
        }
        Ok((after, None))
    }

    fn pass(&self, before: Mirrored, scope: Scope) -> Result<Mirrored, RegistryError> {
        let (subjects, source) = on_any_node(&self.source, subjects)?;
        if subjects.is_empty() {
            return Ok(Mirrored::default());
        }
        let (mode, target) = on_any_node(&self.target, copy::mode)?;
        if mode != IMPORT && !self.has_begun.load(Ordering::Relaxed) {
            copy::set_mode(&target, IMPORT)?;
        }
        self.has_begun.store(true, Ordering::Relaxed);
        copy::mirror(&source, &target, before, scope)
    }
}

/// Also returns a handle for the node that has responded.
fn on_any_node<T>(
    registry: &Mutex<Registry>,
    read: impl Fn(&Registry) -> Result<T, RegistryError>,
) -> Result<(T, Registry), RegistryError> {
    let mut registry = registry.lock().unwrap_or_else(PoisonError::into_inner);
    Ok((registry.on_any_node(read)?, registry.pinned()))
}

fn subjects(registry: &Registry) -> Result<BTreeSet<String>, RegistryError> {
    registry.list("subjects?deleted=true")
}

/// Ends the mode IMPORT, after it has skipped the ids that a lost source may have given to its clients.
pub(super) fn abandon_source(target: &Registry) -> Result<(), RegistryError> {
    let mut max_id = None;
    if let Some(subject) = subjects(target)?.first() {
        let versions: BTreeSet<i32> = target.list(&format!(
            "subjects/{}/versions?deleted=true",
            segment(subject)
        ))?;
        max_id = copy::max_id(
            target,
            target.version(subject, versions.first().copied())?.id,
        )?;
    }
    copy::reserve_up_to(target, max_id.unwrap_or(0) + u64::from(RECOVERED_IDS))?;
    copy::set_mode(target, "READWRITE")
}
