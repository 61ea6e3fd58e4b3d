//! What the loops of a mirror share. No borrow of a cell lasts across an await.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

use clap::Args;
use laminarmq_client::{BrokerAddress, clock};
use laminarmq_control::mirrors::{Direction, MirrorView, Remark};
use laminarmq_text::failure::Failure;
use tokio::sync::Notify;

use super::ClusterArgs;
use super::duties::{Duties, Duty};
use super::grants::GrantArgs;
use super::hold::Hold;
use super::nodes::Nodes;
use super::partition::{MirroredTopic, Partition};
use super::schemas::{SchemaArgs, Schemas};
use super::selection::{GroupArgs, Selection, TopicArgs, topic_patterns};
use crate::pattern::Patterns;
use crate::values::quantity::parse_bytes;

/// The flags that `run` and `promote` have in common.
#[derive(Debug, Args)]
pub(super) struct MirrorArgs {
    #[command(flatten)]
    pub(super) topics: TopicArgs,
    #[command(flatten)]
    groups: GroupArgs,
    /// In these topics, also delete what the source deletes, and follow a shorter retention
    #[arg(long, value_name = "REGEX")]
    follow_deletions: Vec<String>,
    /// In these topics, continue although the source has deleted records or tombstones before they were copied
    #[arg(long, value_name = "REGEX")]
    accept_gaps: Vec<String>,
    /// Fetch at most this many bytes a second, such as 20MiB [default: no limit]
    #[arg(long, value_name = "SIZE", value_parser = parse_rate)]
    rate: Option<u64>,
    #[command(flatten)]
    grants: GrantArgs,
    #[command(flatten)]
    pub(super) clusters: ClusterArgs,
    #[command(flatten)]
    pub(super) schemas: SchemaArgs,
}

fn parse_rate(text: &str) -> Result<u64, String> {
    match parse_bytes(text.trim().trim_end_matches("/s"))? {
        rate @ 1024.. => Ok(rate),
        _ => Err("the rate must be at least 1KiB".to_owned()),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// Creates mirrors, and follows them until their promotion begins.
    Runner(Direction),
    /// Copies the rest of the existing ones.
    Promoter,
}

/// A topic whose records are copied.
#[derive(Clone)]
pub(super) struct Followed {
    pub(super) topic: Rc<MirroredTopic>,
    pub(super) partitions: Vec<Rc<Partition>>,
}

pub(super) struct Mirror {
    pub(super) source: Nodes,
    pub(super) target: Nodes,
    pub(super) role: Role,
    pub(super) topics: Selection,
    pub(super) groups: Selection,
    pub(super) follow_deletions: Patterns,
    pub(super) accept_gaps: Patterns,
    /// In bytes per second.
    pub(super) rate: Option<u64>,
    grants: GrantArgs,
    pub(super) schemas: Option<Schemas>,
    pub(super) followed: RefCell<BTreeMap<String, Followed>>,
    /// The former mirrors.
    pub(super) promoted: RefCell<Vec<MirrorView>>,
    /// The names of all topics that this process has found promoted.
    pub(super) ever_promoted: RefCell<BTreeSet<String>>,
    /// All partitions that the source had at this time are followed, unless their topics cannot be mirrored.
    pub(super) scanned_ms: Cell<i64>,
    pub(super) stale_routes: Notify,
    /// The time until which the fetched bytes use up the rate.
    pub(super) throttled_until: Cell<Instant>,
    pub(super) duties: RefCell<Duties>,
    /// The same moment on both clocks.
    started: (Instant, i64),
}

impl Mirror {
    pub(super) async fn connect(args: &MirrorArgs, role: Role) -> Result<Self, Failure> {
        let topics = args.topics.parse()?;
        let groups = args.groups.parse()?;
        let follow_deletions = topic_patterns(&args.follow_deletions)?;
        let accept_gaps = topic_patterns(&args.accept_gaps)?;
        let target = args.clusters.connect_to_target().await?;
        let source = Nodes::new(args.clusters.source.connect().await?).await?;
        let of_source = source.client.cluster().await?;
        let of_target = target.client.cluster().await?;
        let is_shared =
            |address: &BrokerAddress| of_target.nodes.iter().any(|node| node.address == *address);
        if let Some(node) = of_source.nodes.iter().find(|node| is_shared(&node.address)) {
            return Err(Failure::usage(format_args!(
                "the source and the target both have the broker {}",
                node.address
            ))
            .hint("name the source with -b, and another cluster with --to-brokers"));
        }
        Ok(Self {
            schemas: args
                .schemas
                .connect(&args.clusters.source, &source.client, &target.client)
                .await?,
            source,
            target,
            role,
            topics,
            groups,
            follow_deletions,
            accept_gaps,
            rate: args.rate,
            grants: args.grants,
            followed: RefCell::default(),
            promoted: RefCell::default(),
            ever_promoted: RefCell::default(),
            scanned_ms: Cell::new(0),
            stale_routes: Notify::new(),
            throttled_until: Cell::new(clock::now()),
            duties: RefCell::default(),
            started: (clock::now(), clock::wall_ms()),
        })
    }

    /// Otherwise, share groups have only their start offsets in the target.
    pub(super) fn copies_jobs(&self) -> bool {
        self.source.is_laminarmq
    }

    /// Milliseconds since the Unix epoch. A later change of the system's clock has no effect.
    pub(super) fn now_ms(&self) -> i64 {
        let elapsed = clock::now().saturating_duration_since(self.started.0);
        self.started.1 + i64::try_from(elapsed.as_millis()).expect("less than a million years")
    }

    pub(super) fn started_ms(&self) -> i64 {
        self.started.1
    }

    /// Those that the source still has.
    pub(super) fn live_topics(&self) -> Vec<Rc<MirroredTopic>> {
        let followed = self.followed.borrow();
        let topics = followed.values().map(|followed| Rc::clone(&followed.topic));
        topics.filter(|topic| topic.is_live()).collect()
    }

    pub(super) fn live_partitions(&self) -> Vec<Rc<Partition>> {
        let followed = self.followed.borrow();
        let live = followed
            .values()
            .filter(|followed| followed.topic.is_live());
        live.flat_map(|followed| followed.partitions.iter().cloned())
            .collect()
    }

    /// Schemas follow the source as long as one of its topics does.
    pub(super) async fn follow_schemas(&self) -> Result<Vec<Remark>, Hold> {
        match &self.schemas {
            Some(schemas) if !self.live_topics().is_empty() => schemas.follow().await,
            _ => Ok(Vec::new()),
        }
    }

    /// ACLs and quotas follow the source until its last mirror is promoted, because a mirror that has stopped keeps its records.
    pub(super) async fn follow_grants(&self) -> Result<Vec<Remark>, Hold> {
        let topic = (self.followed.borrow().values())
            .map(|followed| Rc::clone(&followed.topic))
            .find(|topic| *topic.loss.borrow() != Some(Hold::OtherCluster));
        match topic {
            Some(topic) => {
                self.grants
                    .follow(
                        &self.source.client,
                        &self.target,
                        &topic.source.cluster_id,
                        self.direction(),
                    )
                    .await
            }
            None => Ok(Vec::new()),
        }
    }

    /// Reverse if the command or any topic is.
    fn direction(&self) -> Direction {
        if self.role == Role::Runner(Direction::Reverse) {
            return Direction::Reverse;
        }
        let mut directions = self
            .live_topics()
            .into_iter()
            .map(|topic| topic.source.direction);
        directions
            .find(|it| *it == Direction::Reverse)
            .unwrap_or(Direction::Forward)
    }

    /// Never returns.
    pub(super) async fn repeat(
        &self,
        duty: Duty,
        pause: Duration,
        mut pass: impl AsyncFnMut() -> Result<Vec<Remark>, Hold>,
    ) {
        loop {
            let began_ms = self.now_ms();
            let result = pass().await;
            self.duties
                .borrow_mut()
                .record(duty, result, began_ms, self.now_ms());
            clock::pause(pause).await;
        }
    }
}
