//! One round of a lane, which copies partitions from one leader of the source to one of the target.

use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::{StreamExt, stream};
use laminarmq_admin::Channel;
use laminarmq_client::{Evidence, clock};
use laminarmq_control::mirrors::{
    AWAITS_TIER, Direction, ITEMS_MAX, PartitionId, PartitionState, Step,
};
use laminarmq_text::output::{self, Harmless};

use super::bookmark::{Bookmark, History};
use super::context::Mirror;
use super::fetch::{self, Fetched, Wanted};
use super::hold::Hold;
use super::limits::{QUERIES_AT_ONCE, ROUND_TIME_MIN};
use super::partition::{Partition, Position, Proof, Stage};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Lane {
    pub(super) source: i32,
    pub(super) target: i32,
    pub(super) number: usize,
}

/// A connection to the source. While it lasts, its broker has not restarted.
pub(super) struct Link {
    id: u64,
    connection: Channel,
}

/// A step that is to be appended.
struct Planned {
    wanted: Wanted,
    fetched: Fetched,
    next: Position,
}

impl Lane {
    /// Returns the link for the next round.
    pub(super) async fn run(
        self,
        mirror: &Mirror,
        link: Option<Link>,
        partitions: &[Rc<Partition>],
        bytes_max: u64,
    ) -> Option<Link> {
        let round = async {
            let link = match link {
                Some(link) => link,
                None => self.connect(mirror).await?,
            };
            let wanted = self.prepare(mirror, &link, partitions).await?;
            if !wanted.is_empty() {
                self.copy(mirror, &link, wanted, bytes_max).await?;
            }
            Ok::<_, Hold>(link)
        };
        let fail_all = |hold: Hold| {
            partitions
                .iter()
                .for_each(|partition| fail(mirror, partition, hold.clone()));
        };
        round.await.map_err(fail_all).ok()
    }

    async fn connect(self, mirror: &Mirror) -> Result<Link, Hold> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let address = mirror.source.address(self.source)?;
        Ok(Link {
            connection: mirror.source.client.open_connection(&address).await?,
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
        })
    }

    /// Reads the positions and checks the histories of the partitions that are new on this link.
    async fn prepare(
        self,
        mirror: &Mirror,
        link: &Link,
        partitions: &[Rc<Partition>],
    ) -> Result<Vec<Wanted>, Hold> {
        let ready = |partition: &Rc<Partition>| {
            let progress = partition.progress.borrow();
            let proof = progress.proof.filter(|proof| proof.connection == link.id)?;
            Some(Wanted {
                partition: Rc::clone(partition),
                position: progress.position?,
                proof,
            })
        };
        let new = Vec::from_iter(
            partitions
                .iter()
                .filter(|partition| ready(partition).is_none()),
        );
        for some in new.chunks(ITEMS_MAX) {
            let ids = Vec::from_iter(some.iter().map(|partition| partition.id()));
            let states = mirror.target.describe(self.target, &ids).await?;
            let checks = stream::iter(some.iter().zip(states)).for_each_concurrent(
                QUERIES_AT_ONCE,
                |(partition, state)| async move {
                    if let Err(hold) =
                        async { self.resume(mirror, link, partition, &state?).await }.await
                    {
                        fail(mirror, partition, hold);
                    }
                },
            );
            checks.await;
        }
        Ok(partitions.iter().filter_map(ready).collect())
    }

    async fn resume(
        self,
        mirror: &Mirror,
        link: &Link,
        partition: &Partition,
        state: &PartitionState,
    ) -> Result<(), Hold> {
        let position = position_of(mirror, partition, state).await?;
        let before = partition.progress.borrow_mut().position.replace(position);
        let asked_ms = mirror.now_ms();
        let route = partition.progress.borrow().route;
        let Some(route) = route.filter(|_| position.stage != Stage::Finished) else {
            return Ok(());
        };
        let source_start = match check_history(mirror, partition, &position).await {
            Err(Hold::Diverged) if position.bookmark.history == History::Shared => {
                let bookmark = Bookmark {
                    history: History::Diverged,
                    ..position.bookmark
                };
                let step = partition.step(
                    &position,
                    &Position {
                        bookmark,
                        ..position
                    },
                    &[],
                );
                // If this fails, the next check writes it.
                drop(mirror.target.append(self.target, vec![step], &[]).await);
                Err(Hold::Diverged)
            }
            other => other,
        }?;
        if partition.check_start(&position, source_start)? {
            output::warn(
                Harmless::Decided,
                format_args!(
                    "{partition} continues at offset {source_start}; the source has deleted the records from {} up to there",
                    position.end
                ),
            );
        }
        let mut progress = partition.progress.borrow_mut();
        // Another runner may win every step. Its progress counts too.
        if let Some(source_end) = progress
            .source_end
            .filter(|_| before.is_some_and(|before| before.end < position.end))
        {
            progress
                .freshness
                .observe(asked_ms, source_end, position.end);
            progress.trouble = None;
        }
        progress.proof = Some(Proof {
            connection: link.id,
            epoch: route.source_epoch,
            source_start,
        });
        Ok(())
    }

    async fn copy(
        self,
        mirror: &Mirror,
        link: &Link,
        wanted: Vec<Wanted>,
        bytes_max: u64,
    ) -> Result<(), Hold> {
        let began = clock::now();
        let asked_ms = mirror.now_ms();
        let response =
            fetch::fetch(&mirror.source.client, &link.connection, &wanted, bytes_max).await?;
        let mut resume_at = began + ROUND_TIME_MIN;
        let mut steps = Vec::new();
        for (wanted, result) in wanted.into_iter().zip(response.partitions) {
            let plan = |fetched| {
                Ok((
                    wanted
                        .partition
                        .plan(&wanted.position, &fetched, mirror.now_ms())?,
                    fetched,
                ))
            };
            match result.map(|result| result.and_then(plan)) {
                Some(Ok((Some(next), fetched))) => steps.push(Planned {
                    wanted,
                    fetched,
                    next,
                }),
                Some(Ok((None, fetched))) => {
                    wanted
                        .partition
                        .advance(wanted.position, &fetched, asked_ms);
                }
                Some(Err(hold)) => fail(mirror, &wanted.partition, hold),
                None => {}
            }
        }
        if response.bytes > bytes_max / 2
            || steps
                .iter()
                .any(|step| step.fetched.next < step.fetched.stable_end)
        {
            resume_at = began;
        }
        if let Some(rate) = mirror.rate.filter(|_| response.bytes > 0) {
            let until = mirror.throttled_until.get().max(began)
                + Duration::from_micros(response.bytes * 1_000_000 / rate);
            mirror.throttled_until.set(until);
            resume_at = resume_at.max(until);
        }
        let appended = self.append(mirror, steps, asked_ms).await;
        clock::pause(resume_at.saturating_duration_since(clock::now())).await;
        appended
    }

    async fn append(self, mirror: &Mirror, steps: Vec<Planned>, asked_ms: i64) -> Result<(), Hold> {
        if let Some(schemas) = &mirror.schemas
            && steps.iter().any(|step| !step.fetched.batches.is_empty())
        {
            schemas.catch_up().await?;
        }
        for some in steps.chunks(ITEMS_MAX) {
            let requested = some.iter().map(|step| Step {
                follows_ids: mirror.copies_jobs(),
                ..(step.wanted.partition).step(
                    &step.wanted.position,
                    &step.next,
                    &step.fetched.batches,
                )
            });
            let batches =
                Vec::from_iter(some.iter().flat_map(|step| &step.fetched.batches).cloned());
            let results = mirror
                .target
                .append(self.target, requested.collect(), &batches)
                .await?;
            for (step, result) in some.iter().zip(results) {
                match result {
                    Ok(()) => step
                        .wanted
                        .partition
                        .advance(step.next, &step.fetched, asked_ms),
                    Err(hold) => fail(mirror, &step.wanted.partition, hold),
                }
            }
        }
        Ok(())
    }
}

fn fail(mirror: &Mirror, partition: &Partition, hold: Hold) {
    if hold.is_transient() {
        mirror.stale_routes.notify_one();
    }
    partition.fail(hold, mirror.now_ms());
}

/// Fails unless all offsets of the target are those of the source.
async fn position_of(
    mirror: &Mirror,
    partition: &Partition,
    state: &PartitionState,
) -> Result<Position, Hold> {
    if !state.is_committed {
        return Err(Hold::Unavailable(
            "the target has not committed its last entries".to_owned(),
        ));
    }
    if state.awaits_tier {
        return Err(Hold::Unavailable(AWAITS_TIER.to_owned()));
    }
    let source = &partition.topic.source;
    let mut position = Position::of(state, source.generation, mirror.now_ms())?;
    let is_of_source = match (position.stage, source.direction) {
        (Stage::Finished, _) => true,
        (Stage::Open, _) => {
            position.bookmark.history != History::Abandoned
                && state
                    .mark
                    .as_ref()
                    .is_some_and(|mark| state.end <= mark.until.max(state.loss_end))
        }
        (Stage::New, _) if state.end <= state.loss_end => true,
        (Stage::New, Direction::Forward) => false,
        (Stage::New, Direction::Reverse) => {
            let leader = mirror
                .source
                .client
                .leader_node(&partition.topic.name, partition.number)
                .await?;
            let id = PartitionId {
                topic_id: source.topic_id,
                number: partition.number,
            };
            let promoted = mirror.source.describe(leader, &[id]).await?.remove(0)?;
            let last =
                Bookmark::of_promotion(&promoted).filter(|last| last.allows_reverse_at(state.end));
            position.bookmark.complete_ms = last.map_or(0, |last| last.complete_ms);
            last.is_some()
        }
    };
    is_of_source.then_some(position).ok_or(Hold::ForeignOffsets)
}

/// Returns the start of the source. Its end is read before the landmark, so that a missing landmark is not beyond the end.
async fn check_history(
    mirror: &Mirror,
    partition: &Partition,
    position: &Position,
) -> Result<i64, Hold> {
    let client = &mirror.source.client;
    let topic = &partition.topic.name;
    let number = partition.number;
    let mut bounds = client.known_bounds(topic, &[number]).await;
    if let Some(error) = bounds.missing.remove(&number) {
        return Err(error.into());
    }
    let (start, end) = bounds.found[&number];
    partition.progress.borrow_mut().source_end = Some(end);
    let evidence = match position.bookmark.landmark {
        _ if end < position.end => Evidence::Replaced,
        Some(landmark) => client.compare_landmark(topic, number, landmark).await?,
        None => Evidence::Removed,
    };
    match (evidence, position.bookmark.history) {
        (Evidence::Present, _) | (Evidence::Removed, History::Shared) => Ok(start),
        _ => Err(Hold::Diverged),
    }
}
