//! Creates the mirrors of new topics, and follows their partitions.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use laminarmq_client::{ClientError, Topic};
use laminarmq_control::messages::is_internal;
use laminarmq_control::mirrors::{
    Direction, GRANTS_TOPIC, MirrorSource, MirrorView, Phase, Remark,
};
use laminarmq_kafka::ErrorCode;
use laminarmq_text::output;
use tokio::sync::OnceCell;

use super::bookmark::Bookmark;
use super::context::{Followed, Mirror, Role};
use super::hold::{Hold, UNLISTED};
use super::lanes::topics_by_name;
use super::limits::UNLISTED_MAX_MS;
use super::names::quoted;
use super::partition::{MirroredTopic, Partition};
use super::{configs, nearest, report};

/// The topics of both clusters.
pub(super) struct Scan<'a> {
    mirror: &'a Mirror,
    began_ms: i64,
    pub(super) cluster_id: String,
    /// The selected ones.
    pub(super) sources: BTreeMap<String, Topic>,
    /// Those that are left out because of their prefix.
    reserved: Vec<String>,
    /// Those that the flags leave out.
    pub(super) unselected: Vec<String>,
    targets: BTreeMap<String, Topic>,
    pub(super) views: BTreeMap<String, MirrorView>,
    /// Only for a reverse mirror.
    views_of_source: OnceCell<Vec<MirrorView>>,
}

pub(super) async fn follow(mirror: &Mirror) -> Result<Vec<Remark>, Hold> {
    Scan::read(mirror).await?.apply().await
}

/// The logs of groups, transactions and tiered storage describe the cluster that has them.
fn belongs_to_cluster(topic: &Topic) -> bool {
    topic.internal
        || is_internal(&topic.name)
        || [GRANTS_TOPIC, "__remote_log_metadata"].contains(&topic.name.as_str())
}

impl<'a> Scan<'a> {
    pub(super) async fn read(mirror: &'a Mirror) -> Result<Self, Hold> {
        let began_ms = mirror.now_ms();
        let views = mirror
            .target
            .mirrors()
            .await?
            .into_iter()
            .filter(|view| mirror.topics.has(&view.topic));
        let views = BTreeMap::from_iter(views.map(|view| (view.topic.clone(), view)));
        // This comes first, because a forced promotion has no source.
        mirror
            .followed
            .borrow_mut()
            .retain(|name, Followed { topic, .. }| {
                views.get(name).is_some_and(|view| {
                    is_followed(mirror, view)
                        && (view.topic_id, view.source.generation)
                            == (topic.target_id, topic.source.generation)
                })
            });
        let cluster_id = mirror.source.client.cluster().await?.id.unwrap_or_default();
        let mut sources = topics_by_name(&mirror.source.client).await?;
        sources.retain(|_, topic| !belongs_to_cluster(topic));
        let is_reserved =
            |name: &String| mirror.topics.passes_over(name) && !views.contains_key(name);
        let (reserved, others): (Vec<_>, Vec<_>) = sources.keys().cloned().partition(is_reserved);
        let reserved = Vec::from_iter(reserved.into_iter().filter(|name| mirror.topics.has(name)));
        let unselected = Vec::from_iter(others.into_iter().filter(|name| !mirror.topics.has(name)));
        sources.retain(|name, _| mirror.topics.has(name) && !is_reserved(name));
        let targets = topics_by_name(&mirror.target.client).await?;
        Ok(Self {
            mirror,
            began_ms,
            cluster_id,
            sources,
            reserved,
            unselected,
            targets,
            views,
            views_of_source: OnceCell::new(),
        })
    }

    pub(super) fn loss_of(&self, view: &MirrorView) -> Option<Hold> {
        Hold::of_identity(
            &view.source,
            &self.cluster_id,
            self.sources.get(&view.topic).map(|topic| topic.id.0),
        )
    }

    /// A restored cluster has a new id, and keeps those of its topics.
    pub(super) fn is_of_source(&self, view: &MirrorView) -> bool {
        view.source.cluster_id == self.cluster_id
            || self
                .sources
                .get(&view.topic)
                .is_some_and(|topic| topic.id.0 == view.source.topic_id)
            || self.mirror.followed.borrow().contains_key(&view.topic)
    }

    async fn apply(&self) -> Result<Vec<Remark>, Hold> {
        let mirror = self.mirror;
        let own = self.views.values().filter(|view| self.is_of_source(view));
        let promoted = own
            .clone()
            .filter(|view| view.source.phase == Phase::Promoted);
        mirror
            .ever_promoted
            .borrow_mut()
            .extend(promoted.clone().map(|view| view.topic.clone()));
        mirror.promoted.replace(promoted.cloned().collect());
        let mut results = Vec::new();
        for view in own.filter(|view| is_followed(mirror, view)) {
            results.push((&view.topic, self.follow(view).await));
        }
        // The offsets of groups must wait for a mirror that is not followed.
        let mut is_complete = results.iter().all(|(_, result)| result.is_ok());
        if let Role::Runner(direction) = mirror.role {
            for (name, topic) in &self.sources {
                results.push((name, self.begin(topic, direction).await));
            }
        }
        let mut remarks = Vec::new();
        let mut delay = None;
        for (name, hold) in results
            .into_iter()
            .filter_map(|(name, result)| Some((name, result.err()?)))
        {
            let text = format!("cannot mirror `{name}`: {hold}");
            if hold.is_transient() {
                (is_complete, delay) = (false, Some(Hold::Unavailable(text)));
            } else {
                remarks.push(Remark::problem(text));
            }
        }
        if is_complete {
            mirror.scanned_ms.set(self.began_ms);
        }
        if let Some(delay) = delay.filter(|_| remarks.is_empty()) {
            return Err(delay);
        }
        remarks.extend(self.remark_on_reserved());
        Ok(remarks)
    }

    fn remark_on_reserved(&self) -> Option<Remark> {
        (!self.reserved.is_empty()).then(|| {
            Remark::note(format!(
                "topics that begin with `__` are left out: {}; to mirror them, add --topics '.*' --topics '__.*'",
                quoted(&self.reserved)
            ))
        })
    }

    fn await_deletion(&self, topic: &MirroredTopic, loss: Option<&Hold>) -> Result<(), Hold> {
        let is_unlisted = loss == Some(&Hold::Deleted) && !self.mirror.source.is_laminarmq;
        let since_ms = is_unlisted.then(|| topic.unlisted_ms.get().unwrap_or(self.began_ms));
        topic.unlisted_ms.set(since_ms);
        match since_ms {
            Some(since_ms) if self.began_ms - since_ms < UNLISTED_MAX_MS => {
                Err(Hold::Unavailable(UNLISTED.to_owned()))
            }
            _ => Ok(()),
        }
    }

    async fn follow(&self, view: &MirrorView) -> Result<(), Hold> {
        let mirror = self.mirror;
        let name = &view.topic;
        let loss = self.loss_of(view);
        let known = mirror.followed.borrow().get(name).cloned();
        if let Some(known) = &known {
            self.await_deletion(&known.topic, loss.as_ref())?;
        }
        let mut followed = known.unwrap_or_else(|| Followed {
            topic: Rc::new(mirrored(mirror, view)),
            partitions: Vec::new(),
        });
        let source = self.sources.get(name).filter(|_| loss.is_none());
        followed.topic.loss.replace(loss);
        if let Some(source) = source {
            if followed.partitions.is_empty() {
                configs::read_source(mirror, &followed.topic).await?;
            }
            for number in source.numbers().into_iter().skip(followed.partitions.len()) {
                followed.partitions.push(Rc::new(Partition {
                    topic: Rc::clone(&followed.topic),
                    number,
                    progress: RefCell::default(),
                    is_busy: Cell::new(false),
                    added_ms: mirror.now_ms(),
                }));
                mirror.stale_routes.notify_one();
            }
        }
        mirror.followed.borrow_mut().insert(name.clone(), followed);
        mirror.ever_promoted.borrow_mut().remove(name);
        mirror.promoted.borrow_mut().retain(|it| it.topic != *name);
        if let (Some(source), Some(target)) = (source, self.targets.get(name)) {
            check_partitions(source, target)?;
            if target.partitions.len() < source.partitions.len() {
                let count = i32::try_from(source.partitions.len()).unwrap_or(i32::MAX);
                mirror
                    .target
                    .client
                    .add_partitions(name, count, false)
                    .await?;
            }
        }
        Ok(())
    }

    /// Makes a topic of the target the mirror of `topic`, unless it is or was that.
    async fn begin(&self, topic: &Topic, wanted: Direction) -> Result<(), Hold> {
        let mirror = self.mirror;
        let name = &topic.name;
        let before = self.views.get(name);
        if let Some(view) = before.filter(|view| view.source.phase != Phase::Promoted) {
            let other = &view.source.cluster_id;
            return self.is_of_source(view).then_some(()).ok_or_else(|| {
                Hold::Refused(format!(
                    "it is a mirror of the cluster {other}; leave it out with --exclude-topics"
                ))
            });
        }
        let former = match wanted {
            Direction::Reverse => self.former_mirror(name).await?,
            Direction::Forward => None,
        };
        // Of two promoted mirrors of each other, the one with the higher generation has taken over.
        // A topic that was created again counts from the start, and is newer than any mirror of its predecessor.
        let has_taken_over = |view: &MirrorView| {
            former.as_ref().is_none_or(|former| {
                view.source.topic_id == topic.id.0
                    && view.source.generation > former.source.generation
            })
        };
        if before.is_some_and(|view| self.is_of_source(view) && has_taken_over(view)) {
            return Ok(());
        }
        let target_id = match (self.targets.get(name), &former) {
            (Some(target), Some(former)) => {
                self.check_reverse(target, former).await?;
                target.id.0
            }
            _ if self.has_moved(name) => {
                return Err(Hold::Refused(
                    "its applications seem to have moved, because the mirrors are promoted; stop this command, or select \
                     only the topics that are still to be mirrored with --topics".to_owned(),
                ));
            }
            (Some(target), None) => self.adopt(topic, target).await?,
            (None, _) => self.create(topic).await?,
        };
        let last_generation = before
            .into_iter()
            .chain(&former)
            .map(|view| view.source.generation)
            .max();
        let source = MirrorSource {
            phase: Phase::Following,
            direction: former.map_or(Direction::Forward, |_| Direction::Reverse),
            generation: last_generation.unwrap_or(0).saturating_add(1),
            topic_id: topic.id.0,
            cluster_id: self.cluster_id.clone(),
        };
        report::announce(mirror, target_id).await;
        let view = mirror.target.set_source(target_id, source).await?;
        output::note(format_args!("`{name}` is now a mirror"));
        self.follow(&view).await
    }

    /// After a promotion, a deleted topic must not return as a mirror, and the registry must not return to the mode IMPORT.
    fn has_moved(&self, name: &str) -> bool {
        let promoted = self.mirror.ever_promoted.borrow();
        let is_active =
            |view: &MirrorView| self.is_of_source(view) && view.source.phase == Phase::Following;
        promoted.contains(name) || !(promoted.is_empty() || self.views.values().any(is_active))
    }

    /// The topic of the source, if that was a mirror of the one in the target.
    async fn former_mirror(&self, name: &str) -> Result<Option<MirrorView>, Hold> {
        let target_id = self.targets.get(name).map(|target| target.id.0);
        let views = self
            .views_of_source
            .get_or_try_init(|| self.mirror.source.mirrors())
            .await?;
        Ok(views
            .iter()
            .find(|view| view.topic == name && Some(view.source.topic_id) == target_id)
            .cloned())
    }

    async fn check_reverse(&self, target: &Topic, former: &MirrorView) -> Result<(), Hold> {
        if former.source.phase != Phase::Promoted {
            return Err(Hold::Refused(
                "it is still a mirror in the source; promote it first".to_owned(),
            ));
        }
        let promoted = self
            .mirror
            .source
            .describe_topic(&former.topic, former.topic_id)
            .await?;
        let bounds = self
            .mirror
            .target
            .client
            .bounds(&target.name, &target.numbers())
            .await?;
        let is_unchanged = bounds.values().enumerate().all(|(number, (_, end))| {
            let last = promoted
                .get(number)
                .and_then(|described| Bookmark::of_promotion(&described.state));
            last.is_some_and(|last| last.allows_reverse_at(*end))
        });
        is_unchanged.then_some(()).ok_or_else(|| {
            Hold::Refused(
                "its promotion was forced, or the target has changed since; export the records that only the target \
                 has, then delete the topic there".to_owned(),
            )
        })
    }

    /// Returns the id of the new topic.
    async fn create(&self, source: &Topic) -> Result<[u8; 16], Hold> {
        let client = &self.mirror.target.client;
        let mut config = nearest::read(&self.mirror.source.client, source)
            .await?
            .config;
        config
            .configs
            .retain(|name, _| !configs::OF_TARGET.contains(&name.as_str()));
        for (name, value) in nearest::KEEPING_ALL {
            config
                .configs
                .entry(name.to_owned())
                .or_insert_with(|| value.to_owned());
        }
        let created = match config.create_like(client, &source.name).await {
            // The next pass over the configs says why.
            Err(failure)
                if failure.cause().and_then(ClientError::code)
                    == Some(ErrorCode::INVALID_CONFIG) =>
            {
                nearest::keep_all(&mut config.configs);
                config.create_like(client, &source.name).await
            }
            other => other,
        };
        Ok(created?.id.0)
    }

    /// Prepares a topic that exists already. Returns its id.
    async fn adopt(&self, source: &Topic, target: &Topic) -> Result<[u8; 16], Hold> {
        let bounds = self
            .mirror
            .target
            .client
            .bounds(&target.name, &target.numbers())
            .await?;
        if bounds.values().any(|(_, end)| *end > 0) {
            let is_mirror_now = |view: &MirrorView| {
                view.topic == target.name && view.source.phase == Phase::Following
            };
            if self
                .mirror
                .target
                .mirrors()
                .await?
                .iter()
                .any(is_mirror_now)
            {
                return Err(Hold::Unavailable(
                    "another command has just made it a mirror".to_owned(),
                ));
            }
            return Err(Hold::Refused(
                "the target has or had records in a topic of this name; delete that, or leave it out with \
                 --exclude-topics; for the way back after a promotion, add --reverse".to_owned(),
            ));
        }
        check_partitions(source, target)?;
        let wanted = nearest::read(&self.mirror.source.client, source)
            .await?
            .config;
        let remarks = configs::apply(
            self.mirror,
            &target.name,
            &wanted,
            configs::Retention::Follow,
        )
        .await?;
        remarks
            .into_iter()
            .find(Remark::is_problem)
            .map_or(Ok(target.id.0), |remark| Err(Hold::Refused(remark.text)))
    }
}

fn is_followed(mirror: &Mirror, view: &MirrorView) -> bool {
    view.source.phase == Phase::Following
        || (view.source.phase, mirror.role) == (Phase::Promoting, Role::Promoter)
}

fn check_partitions(source: &Topic, target: &Topic) -> Result<(), Hold> {
    if target.partitions.len() > source.partitions.len() {
        Err(Hold::Refused(
            "it has more partitions in the target, so keys would move; delete it there, or add partitions in the source".to_owned(),
        ))
    } else {
        Ok(())
    }
}

pub(super) fn mirrored(mirror: &Mirror, view: &MirrorView) -> MirroredTopic {
    let name = &view.topic;
    MirroredTopic {
        name: name.clone(),
        target_id: view.topic_id,
        source: view.source.clone(),
        // Queues and Kafka Streams delete what they have processed, and nothing else limits these topics.
        follows_deletions: view.is_queue
            || name.ends_with("-repartition")
            || mirror.follow_deletions.matches(name),
        accepts_gaps: mirror.accept_gaps.matches(name),
        tombstone_ms: Cell::new(None),
        loss: RefCell::new(None),
        unlisted_ms: Cell::new(None),
        inherited_ms: mirror
            .now_ms()
            .saturating_sub_unsigned(view.lag_ms().unwrap_or(view.silence_ms)),
        is_queue: view.is_queue,
        jobs_complete_ms: Cell::new(if mirror.role == Role::Promoter {
            i64::MAX
        } else {
            i64::MIN
        }),
    }
}
