//! A second cluster that uses the same prefix for a while. It has its own events, and follows the time of the original one.

use laminarmq_backup::{Bucket, Catalog, Config, HistoryId};
use laminarmq_replica::DirectoryOrigin;

use super::BackupEvent;
use super::agents::Agents;
use super::executor::complete;
use crate::checkers::Broken;
use crate::clock::Time;
use crate::nodes::tiering::{TierEvent, Tiers};
use crate::nodes::world::{Event, Node, World};

const LIFE_MILLIS: u64 = 7_000;
/// It lags behind the original cluster by at most this time.
const STEP_MILLIS: u64 = 20;
/// What an error says if the cluster cannot continue its history.
const RESTART_ADVICE: &str = "backup restart";

/// The cluster that writes a point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Author {
    Original,
    /// It runs on snapshots of all data directories, so it has the same history and the same claims.
    Copy,
    /// It was restored from a point, so it begins another history.
    Restored,
}

pub(crate) struct Rival {
    /// Set until it starts.
    planned: Option<Author>,
    cluster: Option<Box<World>>,
    /// Those of the cluster after its end, for its points that arrive later.
    ended_tiers: Option<Box<Tiers>>,
    /// It has what was acknowledged before this time.
    pub(super) forked: Time,
    ends: Time,
}

impl Author {
    /// It serves as the id of the cluster in its points, on which no decision of an agent depends.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Original => "original",
            Self::Copy => "copy",
            Self::Restored => "restored",
        }
    }

    pub(super) fn named(name: &str) -> Self {
        let mut all = [Self::Original, Self::Copy, Self::Restored].into_iter();
        all.find(|it| it.name() == name)
            .expect("no other cluster writes")
    }
}

impl Rival {
    pub(crate) fn new(planned: Option<Author>) -> Self {
        Self {
            planned,
            cluster: None,
            ended_tiers: None,
            forked: Time::default(),
            ends: Time::default(),
        }
    }
}

impl World {
    /// The copy races for the next point, or starts when that may have expired.
    pub(super) fn copy_cluster(&mut self) {
        if self.backups().rival.planned != Some(Author::Copy)
            || self.counts.complete_points == 0
            || !self.tolerates_a_loss()
        {
            return;
        }
        let now = self.clock.now();
        let start = now.after_millis(self.random.pick(&[0, 0, 7_000]));
        let mut copy = self.another_cluster();
        for (id, node) in &self.nodes {
            let mut copied = Node::new(
                node.directory.copy(DirectoryOrigin::default()),
                &mut self.random,
            );
            copied.last_witness = node.last_witness;
            copy.nodes.insert(*id, copied);
            copy.clock.at(start, Event::Start(*id));
        }
        copy.ids.clone_from(&self.ids);
        copy.tiers = self.tiers.as_deref().map(Tiers::copied);
        if start == now && self.random.per_mille(700) {
            // Both are ready when the store returns.
            self.backups().store.down_until = now.after_millis(3_000);
        }
        self.start_rival(copy, now, start);
    }

    /// May continue a cluster that was restored from a complete point of this time.
    pub(super) fn offer_as_rival(
        &mut self,
        mut restored: Box<Self>,
        catalog: &Catalog,
        time: Time,
    ) -> Result<(), Broken> {
        if self.backups().rival.planned != Some(Author::Restored) || !self.random.per_mille(200) {
            return Ok(());
        }
        if restored.tiers.is_some() {
            let metadata = restored.running(restored.ids[0]).metadata.state();
            let bucket = Bucket {
                store: self.backups().store.direct(),
                cipher: None,
            };
            let history = bucket.history(HistoryId(metadata.backup().history));
            let tiers = catalog.logs.values().filter_map(|log| log.tier.as_deref());
            complete(history.mark_borrowed(1, self.random.next(), tiers))
                .map_err(|error| format!("its tiers cannot be marked: {error}"))?;
            restored.within(100, TierEvent::Read.into());
        }
        self.start_rival(restored, time, self.clock.now());
        Ok(())
    }

    /// `None` unless that cluster runs, and has tiers.
    pub(super) fn running_tiers(&mut self, author: Author) -> Option<&mut Tiers> {
        if author == Author::Original {
            return self.tiers.as_deref_mut();
        }
        let cluster = self.backups().rival.cluster.as_mut()?;
        let is_author = cluster.agents().config.cluster_id == author.name();
        cluster.tiers.as_deref_mut().filter(|_| is_author)
    }

    /// Those of the author of a point.
    pub(super) fn tiers_of(&self, author: Author) -> Option<&Tiers> {
        let rival = &self.backups.as_ref()?.rival;
        match (author, &rival.cluster) {
            (Author::Original, _) => self.tiers.as_deref(),
            (_, Some(cluster)) => cluster.tiers.as_deref(),
            (_, None) => rival.ended_tiers.as_deref(),
        }
    }

    /// A point allows evictions in its cluster, and in a copy that was made after it had begun.
    pub(super) fn secure_tiers(&mut self, author: Author, time: Time, catalog: &Catalog) {
        let is_inherited = author == Author::Original && time <= self.backups().rival.forked;
        for owner in [Some(author), is_inherited.then_some(Author::Copy)]
            .into_iter()
            .flatten()
        {
            if let Some(tiers) = self.running_tiers(owner) {
                tiers.on_point(catalog);
            }
        }
    }

    fn start_rival(&mut self, mut cluster: Box<Self>, forked: Time, start: Time) {
        let author = self
            .backups()
            .rival
            .planned
            .expect("the caller has checked it");
        self.note(format_args!("the cluster {author:?} starts at {start:?}"));
        let config = Config {
            cluster_id: author.name().to_owned(),
            ..self.agents().config.clone()
        };
        let mut agents = Agents::new(config, 1);
        if cluster.tiers.is_some() {
            // It evicts whatever it may.
            let ends = cluster
                .ids
                .iter()
                .map(|id| (*id, start.after_millis(LIFE_MILLIS)));
            agents.crowded_until.extend(ends);
        }
        cluster.agents = Some(agents);
        self.backups().rival = Rival {
            planned: None,
            cluster: Some(cluster),
            ended_tiers: None,
            forked,
            ends: start.after_millis(LIFE_MILLIS),
        };
        self.clock.at(start, BackupEvent::RunRival.into());
    }

    pub(super) fn run_rival(&mut self) -> Result<(), Broken> {
        let (now, rival) = (self.clock.now(), &mut self.backups().rival);
        let mut cluster = rival.cluster.take().expect("it has not ended");
        if now >= rival.ends {
            let is_refused = cluster
                .ids
                .iter()
                .filter_map(|id| cluster.backup_error(*id))
                .any(|it| it.contains(RESTART_ADVICE));
            rival.ended_tiers = cluster.tiers.take();
            self.counts.refused_copies += u64::from(is_refused);
            return Ok(());
        }
        while let Some(event) = cluster.clock.advance(now) {
            cluster
                .handle(event)
                .map_err(|failure| format!("in the second cluster, {failure}"))?;
        }
        cluster.run_agents();
        let requests = std::mem::take(&mut cluster.agents().outbox);
        let tier_reads = std::mem::take(&mut cluster.counts.tier_reads);
        rival.cluster = Some(cluster);
        self.counts.borrowed_reads += tier_reads;
        for (operation, reply) in requests {
            self.send_to_store(operation, reply);
        }
        self.within(STEP_MILLIS, BackupEvent::RunRival.into());
        Ok(())
    }

    /// An operator follows the advice to begin a new history. A node may give it only if a copy has taken the old one.
    pub(super) fn restart_lost_history(&mut self) -> Result<(), Broken> {
        for id in self.ids.clone() {
            let Some(error) = self
                .backup_error(id)
                .filter(|it| it.contains(RESTART_ADVICE))
            else {
                continue;
            };
            if self.counts.points_of_copies == 0 {
                return Err(format!(
                    "no other cluster has written a point, but node {id} reports: {error}"
                ));
            }
            let history = HistoryId(self.running(id).metadata.state().backup().history);
            if self.backups().points.last_author(history) == Some(Author::Copy) {
                self.counts.restarted_histories += 1;
                self.process(id).restart_history();
            }
        }
        Ok(())
    }
}
