//! The newest point of the cluster's history, and the creation of the next one.

use super::agent::Agent;
use super::error::RoundError;
use crate::error::BackupError;
use crate::format::catalog::{Catalog, Changes};
use crate::format::document;
use crate::format::names::{DATA, HistoryId, ObjectId, POINTS};
use crate::format::point::{Head, Period, Summary};
use crate::history::folder::History;
use crate::limits::{CHAIN_POINTS_MAX, DELETED_TOPICS_MAX, INLINE_CHANGES_DIVISOR};
use crate::store::Creation;
use futures_util::TryStreamExt;
use laminarmq_core::metadata::BackupCommand;
use laminarmq_core::time::millis;
use laminarmq_core::topics::is_internal;
use std::collections::BTreeSet;

/// A chain expires as a whole, so it spans at most this part of the retention.
const CHAIN_TIME_DIVISOR: u32 = 8;

/// Drop it after an error: the store may then have another point than it knows.
pub(super) struct Writer<'a> {
    agent: &'a Agent,
    pub(super) history: History,
    pub(super) head: Head,
    pub(super) catalog: Catalog,
    /// Whether the store has the catalog, so that the next point can build on it.
    is_stored: bool,
}

impl<'a> Writer<'a> {
    pub(super) async fn open(agent: &'a Agent) -> Result<Self, RoundError> {
        agent
            .host
            .commit(BackupCommand::Barrier)
            .await
            .map_err(RoundError::Node)?;
        if agent.host.claims().location != agent.config.location {
            // A mistyped location must not end the history.
            agent.bucket.histories().await?;
            agent.restart().await.map_err(RoundError::Node)?;
        }
        let claims = agent.host.claims();
        let history = agent.bucket.history(HistoryId(claims.history));
        let head = match history.numbers_in(POINTS, 0).await?.pop_last() {
            Some(number) => history.read_head(number).await.map_err(unreadable)?.0,
            None => Head::default(),
        };
        let number = head.summary.number;
        if !claims.includes(number, head.id) {
            return Err(match number + 1 < claims.number {
                true if !agent.leads() || claims != agent.host.claims() => RoundError::Replaced,
                true => RoundError::Vanished(number),
                false => conflict(agent, history.id, &head).await,
            });
        }
        let mut writer = Self {
            agent,
            history,
            head,
            catalog: Catalog::default(),
            is_stored: false,
        };
        writer.write_label().await?;
        if number > 0 {
            writer.load_catalog().await?;
        }
        Ok(writer)
    }

    /// Nodes read it to check that they have the same store and key.
    async fn write_label(&self) -> Result<(), RoundError> {
        let path = self.history.id.label();
        for _ in 0..2 {
            if self.history.create(&path, Vec::new()).await? == Creation::Exists {
                return self
                    .history
                    .read(&path, 0)
                    .await
                    .map(drop)
                    .map_err(unreadable);
            }
        }
        Err(RoundError::Overwrites)
    }

    async fn load_catalog(&mut self) -> Result<(), BackupError> {
        match self.history.load(self.head.summary.number).await {
            Ok(point) => {
                self.catalog = point.catalog;
                self.is_stored = true;
            }
            Err(error) if error.is_damage() => {
                tracing::error!(%error, "the last restore point is damaged; uploading all logs again");
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    pub(super) fn next_number(&self) -> u64 {
        self.head.summary.number + 1
    }

    /// Call it once the store has all objects of the changes.
    pub(super) async fn publish(
        &mut self,
        changes: Changes,
        time_ms: i64,
    ) -> Result<(), RoundError> {
        let mut head = self.next_head(&changes, time_ms);
        let difference = (!head.earlier.is_empty()).then(|| document::encode(&changes));
        self.catalog.apply(changes);
        head.summary.bytes = self.catalog.bytes();
        let mut body = difference.unwrap_or_else(|| document::encode(&self.catalog));
        if body.len() > self.agent.config.block_bytes / INLINE_CHANGES_DIVISOR {
            head.pages = self.write_pages(&std::mem::take(&mut body)).await?;
        }
        self.claim(&head).await?;
        let number = head.summary.number;
        let creation = self
            .history
            .create(&self.history.id.point(number), head.encode(&body))
            .await?;
        if creation == Creation::Exists {
            let (found, _) = self.history.read_head(number).await?;
            if found.id != head.id {
                return Err(conflict(self.agent, self.history.id, &found).await);
            }
        }
        self.head = head;
        self.is_stored = true;
        Ok(())
    }

    fn next_head(&self, changes: &Changes, time_ms: i64) -> Head {
        let last = &self.head;
        let chain_ms = time_ms.abs_diff(last.chain_start().time_ms);
        let continues_chain = self.is_stored
            && last.chain().count() < CHAIN_POINTS_MAX
            && self
                .agent
                .config
                .retention
                .is_none_or(|it| chain_ms < millis(it / CHAIN_TIME_DIVISOR));
        let from_ms = last.last_complete_ms.unwrap_or(last.summary.time_ms);
        let unprotected = self.skips_records(changes).then_some(Period {
            from_ms,
            to_ms: time_ms,
        });
        Head {
            id: self.agent.host.random().max(1),
            parent: last.id,
            cluster_id: self.agent.config.cluster_id.clone(),
            summary: Summary {
                number: self.next_number(),
                time_ms,
                bytes: 0,
                incomplete_logs: changes.incomplete.len(),
                deleted_topics: self.deleted_topics(changes),
            },
            earlier: last.chain().filter(|_| continues_chain).cloned().collect(),
            last_complete_ms: changes
                .incomplete
                .is_empty()
                .then_some(time_ms)
                .or(last.last_complete_ms),
            unprotected: unprotected.or(last.unprotected),
            pages: Vec::new(),
        }
    }

    fn skips_records(&self, changes: &Changes) -> bool {
        let topics = self
            .catalog
            .topics
            .iter()
            .filter(|(name, _)| !is_internal(name));
        let groups = topics.flat_map(|(_, topic)| &topic.groups);
        let mut changed =
            groups.filter_map(|group| self.catalog.logs.get(group).zip(changes.logs.get(group)));
        changed.any(|(old, new)| new.head.start.offset > old.head.end.offset)
    }

    fn deleted_topics(&self, changes: &Changes) -> Vec<String> {
        let deleted = changes.topics.iter().filter(|(name, new)| {
            let old = self.catalog.topics.get(*name);
            old.is_some_and(|old| new.as_ref().is_none_or(|new| new.id != old.id))
        });
        deleted
            .map(|(name, _)| name.clone())
            .take(DELETED_TOPICS_MAX)
            .collect()
    }

    async fn write_pages(&self, body: &[u8]) -> Result<Vec<ObjectId>, BackupError> {
        let mut pages = Vec::new();
        for page in body.chunks(self.agent.config.block_bytes) {
            let id = ObjectId {
                point: self.next_number(),
                random: self.agent.host.random(),
            };
            self.history
                .create(&self.history.id.data(id), page.to_vec())
                .await?;
            pages.push(id);
        }
        Ok(pages)
    }

    async fn claim(&self, head: &Head) -> Result<(), RoundError> {
        let number = head.summary.number;
        // The conditional write alone would succeed where the point of another cluster has expired.
        if let Some(later) = self.history.numbers_in(POINTS, number).await?.pop_last() {
            let (found, _) = self.history.read_head(later).await?;
            return Err(conflict(self.agent, self.history.id, &found).await);
        }
        let claim = BackupCommand::Claim {
            history: self.history.id.0,
            number,
            parent: head.parent,
            id: head.id,
        };
        self.agent
            .host
            .commit(claim)
            .await
            .map_err(RoundError::Node)?;
        self.agent
            .host
            .claims()
            .includes(number, head.id)
            .then_some(())
            .ok_or(RoundError::Replaced)
    }

    /// Checks that the objects of the newest point exist. If not, the next point does without them.
    pub(super) async fn check_objects(&mut self) -> Result<(), BackupError> {
        let mut missing = BTreeSet::from_iter(self.catalog.objects());
        let mut names = self.history.names_in(DATA, None);
        while let Some(name) = names.try_next().await? {
            if let Some(id) = ObjectId::parse(&name) {
                missing.remove(&id);
            }
        }
        let checked = match missing.first() {
            Some(id) => Err(BackupError::Missing(self.history.id.data(*id))),
            None => self.history.load(self.head.summary.number).await.map(drop),
        };
        if checked.as_ref().is_err_and(BackupError::is_damage) {
            self.catalog.forget(&missing);
            self.is_stored = false;
        }
        checked
    }
}

/// Says who has written a point that this node does not know.
async fn conflict(agent: &Agent, history: HistoryId, found: &Head) -> RoundError {
    // A replaced leader may not have heard of its successor, nor of the claims of that.
    if let Err(reason) = agent.host.commit(BackupCommand::Barrier).await {
        return RoundError::Node(reason);
    }
    let (claims, number) = (agent.host.claims(), found.summary.number);
    let has_moved_on = claims.history != history.0 || claims.number > number + 1;
    if has_moved_on || claims.includes(number, found.id) {
        RoundError::Replaced
    } else {
        RoundError::Foreign(number)
    }
}

fn unreadable(error: BackupError) -> RoundError {
    match error {
        BackupError::Store(_) => error.into(),
        other => RoundError::Unreadable(other),
    }
}
