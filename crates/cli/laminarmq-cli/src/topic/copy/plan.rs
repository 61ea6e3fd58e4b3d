//! The copy of one topic: first all checks, and then the changes.

use std::collections::BTreeMap;

use laminarmq_admin::{Consent, Doubt};
use laminarmq_client::{Assignment, Client, ClientError, Isolation, Missing, Topic};
use laminarmq_control::queues::DEAD_LETTER_PREFIX;
use laminarmq_control::topic_parts::TopicPart;
use laminarmq_text::failure::Failure;
use laminarmq_text::output;
use laminarmq_text::output::progress::{Progress, Unit};

use super::CopyArgs;
use super::copier::{Copier, End};
use crate::interrupt::Interrupt;
use crate::isolation::await_open_transactions;
use crate::topic_config::TopicConfig;
use crate::transfer::finished_jobs::UnfinishedJobs;
use crate::transfer::schemas::{Locator, TargetSchemas};
use crate::transfer::{
    Continuation, Description, Losses, Origin, Outcome, PartArgs, Reading, Route, Source, Target,
    Transfer, copy_group, queue_parts,
};

/// The start and the end offset of each partition.
type Bounds = BTreeMap<i32, (i64, i64)>;

#[derive(Clone, Copy)]
pub(super) struct Clusters<'a> {
    pub(super) args: &'a CopyArgs,
    pub(super) source: &'a Client,
    pub(super) target: &'a Client,
}

/// A copy that has changed nothing yet.
pub(super) struct Plan<'a> {
    clusters: Clusters<'a>,
    parts: &'a PartArgs,
    from: Topic,
    to: &'a str,
    pub(super) description: Description,
    target: Target<'a>,
    bounds: Bounds,
    /// Whether the bounds are those of the unfinished jobs.
    skips_finished: bool,
    open_transactions: Vec<i32>,
}

/// What a copy has done.
pub(super) struct Copied {
    pub(super) outcome: Outcome,
    pub(super) end: End,
    pub(super) is_resumable: bool,
    pub(super) losses: Losses,
    pub(super) open_transactions: Vec<i32>,
}

impl Copied {
    pub(super) fn is_clean(&self) -> bool {
        matches!(self.end, End::Source) && self.outcome.is_clean()
    }
}

impl<'a> Plan<'a> {
    pub(super) async fn make(
        clusters: Clusters<'a>,
        from: &str,
        to: &'a str,
        parts: &'a PartArgs,
    ) -> Result<Self, Failure> {
        let Clusters { args, source, .. } = clusters;
        let from = source.topic(from, Missing::Refuse).await?;
        let description =
            Description::read(source, &from, (&args.registry, &args.brokers), parts).await?;
        let target = Target::find(clusters.target, to, parts).await?;
        target.check(&description.config).await?;
        let open_transactions = await_open_transactions(source, &from).await?;
        let mut bounds = source.bounds(&from.name, &from.numbers()).await?;
        let skips_finished = !args.all_jobs && description.config.is_queue() && target.takes_jobs;
        if skips_finished {
            bounds = unfinished_bounds(source, &from.name, &bounds).await?;
        }
        Ok(Self {
            clusters,
            parts,
            from,
            to,
            description,
            target,
            bounds,
            skips_finished,
            open_transactions,
        })
    }

    /// The topic whose dead letters must be copied too.
    pub(super) async fn dead_letters(&self) -> Result<Option<String>, Failure> {
        let Some(letters) = self.description.dead_letters.as_deref() else {
            return self.finished_dead_letters().await;
        };
        let queue = &self.from.name;
        let obstacle = if !self.target.takes_jobs {
            format!("`{}` is no queue", self.to)
        } else if letters.strip_prefix(DEAD_LETTER_PREFIX) != Some(queue) {
            String::from("other queues may have theirs there too")
        } else {
            return Ok(Some(letters.to_owned()));
        };
        let what = format_args!(
            "the dead letters of `{queue}` in `{letters}` cannot be copied, because {obstacle}"
        );
        Err(TopicPart::DeadLetters.doubt(what).into())
    }

    /// The topic whose dead letters are all redriven or purged, if the target may still have copies of them. Its copy then fails.
    async fn finished_dead_letters(&self) -> Result<Option<String>, Failure> {
        let Clusters { source, target, .. } = self.clusters;
        if !(self.skips_finished && self.target.exists() && self.parts.has(TopicPart::DeadLetters))
            || queue_parts::dead_letters(target, self.to).await?.is_none()
        {
            return Ok(None);
        }
        let letters = format!("{DEAD_LETTER_PREFIX}{}", self.from.name);
        let topic = match source.topic(&letters, Missing::Refuse).await {
            Err(ClientError::NoSuchTopic(_)) => return Ok(None),
            topic => topic?,
        };
        let bounds = source.bounds(&letters, &topic.numbers()).await?;
        Ok(bounds.values().any(|(_, end)| *end > 0).then_some(letters))
    }

    pub(super) async fn run(mut self, interrupt: &mut Interrupt) -> Result<Copied, Failure> {
        let Clusters {
            args,
            source,
            target,
        } = self.clusters;
        let target_schemas = self.carry_schemas().await?;
        let config = &self.description.config;
        let has_waiting_jobs =
            self.skips_finished && self.target.exists() && has_jobs(target, self.to).await?;
        let (to, suspension) = self.target.provide(Some(config)).await?;
        let route = Route {
            client: target,
            topic: &to,
            suspension,
            source: Source {
                group: copy_group(&self.from.name),
                id: crc_fast::crc32_iscsi(&self.from.id.0),
                starts: self
                    .bounds
                    .iter()
                    .map(|(partition, (start, _))| (*partition, *start))
                    .collect(),
                reading: reading(source, config),
            },
            origin: Origin::Topic,
            append: args.append,
        };
        let mut losses = Losses::new(&self.from.name, "copied", args.losses);
        let check = |since: &Continuation| {
            if has_waiting_jobs && !since.overtaken.is_empty() {
                return Err(finished_since(&self.from.name, self.to).into());
            }
            // Between queues, the gaps are finished jobs.
            let mut gaps = since.gaps.iter().filter(|_| !self.skips_finished);
            gaps.try_for_each(|(partition, offsets)| losses.gap(*partition, offsets.clone()))
        };
        let transfer = Transfer::open(route, check).await?;
        losses.continue_after(transfer.read_ms(), config.cleanup());
        let assignments = assign(&transfer, &self.bounds);
        let mut copier = Copier {
            topic: &self.from.name,
            transfer,
            losses,
            source_schemas: self.description.schemas,
            target_schemas,
            records: 0,
        };
        let progress = progress(&assignments);
        let end = copier
            .copy_all(source, &assignments, interrupt, &progress)
            .await;
        let copied = Copied {
            is_resumable: copier.transfer.is_resumable(),
            outcome: copier.transfer.finish(matches!(end, End::Source)).await,
            end,
            losses: copier.losses,
            open_transactions: self.open_transactions,
        };
        progress.finish();
        if copied.is_clean() && copier.records > 0 && !self.skips_finished {
            note_other_offsets(target, &to, &assignments).await;
        }
        Ok(copied)
    }

    /// Carries the schemas of the subjects of the topic. Returns what carries those that only its records name.
    async fn carry_schemas(&mut self) -> Result<TargetSchemas<'a>, Failure> {
        let Clusters {
            args,
            source,
            target,
        } = self.clusters;
        let is_one_cluster = !args.target.is_given()
            || (!args.to_registry.has_url()
                && source.cluster().await?.id == target.cluster().await?.id);
        let own = self.description.config.schemas.as_deref();
        let locator = if is_one_cluster {
            self.description.schemas.ignore_records();
            Locator::Own(&args.registry, &args.brokers)
        } else {
            self.description.schemas.check_reached()?;
            Locator::Other(&args.to_registry)
        };
        let is_undescribed = !is_one_cluster && own.is_none() && self.parts.has(TopicPart::Schemas);
        let mut schemas = TargetSchemas::new(target, locator, self.to, is_undescribed);
        schemas.carry(own.unwrap_or_default()).await?;
        Ok(schemas)
    }
}

fn finished_since(from: &str, to: &str) -> Doubt {
    let what = format_args!(
        "`{from}` has finished jobs that an earlier run has copied, so the workers of `{to}` may run them again"
    );
    Doubt::new(what, Consent::AllJobs).remedy("delete the copy, and run the same command again")
}

async fn has_jobs(client: &Client, queue: &str) -> Result<bool, Failure> {
    let topic = client.topic(queue, Missing::Refuse).await?;
    let bounds = client.bounds(queue, &topic.numbers()).await?;
    let unfinished = UnfinishedJobs::find(client, queue, &bounds).await;
    Ok(!unfinished.is_ok_and(|jobs| jobs.bounds.values().all(|(start, end)| start == end)))
}

/// Narrows the bounds of a queue to its unfinished jobs.
async fn unfinished_bounds(source: &Client, queue: &str, bounds: &Bounds) -> Result<Bounds, Doubt> {
    let jobs = UnfinishedJobs::find(source, queue, bounds).await.map_err(|error| {
        let what = format_args!("cannot tell which jobs of `{queue}` are finished, so workers may run them again: {error}");
        Doubt::new(what, Consent::AllJobs)
    })?;
    if let Some(partition) = jobs.mixed_partition {
        let what = format_args!(
            "partition {partition} of queue `{queue}` has finished jobs between its unfinished ones, which workers would run again"
        );
        let remedy = "let the older jobs finish, or use `laminarmq topic restore --as`, which keeps all outcomes";
        return Err(Doubt::new(what, Consent::AllJobs).remedy(remedy));
    }
    if jobs.bounds != *bounds {
        output::note(format_args!(
            "the finished jobs of `{queue}` are left out; --all-jobs takes them too, and workers then run them again"
        ));
    }
    Ok(jobs.bounds)
}

fn progress(assignments: &[Assignment]) -> Progress {
    let counts = assignments
        .iter()
        .map(|range| range.to.unwrap_or(range.from) - range.from);
    let total: i64 = counts.filter(|count| *count > 0).sum();
    Progress::new("copying", Unit::Records, total.unsigned_abs())
}

/// The records within these bounds that are not copied yet.
fn assign(transfer: &Transfer, bounds: &Bounds) -> Vec<Assignment> {
    let assignments = bounds.iter().map(|(&partition, &(start, end))| Assignment {
        partition,
        from: transfer.position(partition).unwrap_or(start),
        to: Some(end),
    });
    assignments.collect()
}

/// Says so if the partitions of a complete copy do not end where those of the source did.
async fn note_other_offsets(target: &Client, copy: &Topic, copied: &[Assignment]) {
    let Ok(bounds) = target.bounds(&copy.name, &copy.numbers()).await else {
        return;
    };
    let ends = bounds.values().map(|(_, end)| Some(*end));
    if !ends.eq(copied.iter().map(|assignment| assignment.to)) {
        output::note(format_args!(
            "the offsets of the copy `{}` differ from those of the source, so stored offsets do not apply to it; \
             for the same name and partitions in another cluster, `laminarmq group copy` translates those of groups, \
             and `laminarmq mirror run` keeps all offsets",
            copy.name
        ));
    }
}

fn reading(source: &Client, config: &TopicConfig) -> Reading {
    match source.options().isolation {
        _ if config.cleanup().compacts => Reading::Compacted,
        Isolation::ReadCommitted => Reading::Committed,
        Isolation::ReadUncommitted => Reading::Uncommitted,
    }
}
