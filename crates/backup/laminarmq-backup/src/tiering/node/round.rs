//! The part of a round that precedes its cut: all nodes bring their tiers up to date.

use crate::error::BackupError;
use crate::limits::AGENT_PAGE_CACHE_BYTES;
use crate::node::agent::Agent;
use crate::node::cut::Cut;
use crate::node::error::{RoundError, Shortfall};
use crate::node::messages::{Request, Upload, Uploaded};
use crate::node::round::await_upload;
use crate::node::slices::{self, Stage};
use crate::node::writer::Writer;
use crate::tiering::reader::TierReader;
use futures_util::future::join_all;
use laminarmq_replica::{GroupId, Offset, Tier, TierChange, TierRecovery};
use laminarmq_types::backup::{LeaderReport, ShardAnswer, ShardRequest};
use laminarmq_types::ids::NodeId;
use laminarmq_types::restore::offset_after_loss;
use laminarmq_types::tiering::{SecuredTier, TierReport};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The backup copies up to this number of runs of a log whose tier has failed to take them.
const DUPLICATED_RUNS_MAX: u64 = 4;

/// What the nodes have reported.
#[derive(Default)]
pub(crate) struct TierUploads {
    current: BTreeSet<GroupId>,
    growing: BTreeSet<GroupId>,
    pub(crate) retention_error: Option<String>,
    pub(crate) sharing: Sharing,
    shortfalls: BTreeMap<NodeId, Shortfall>,
}

/// Whether the nodes have the same store. Otherwise an eviction could leave the only copy on the disk of one node.
#[derive(Default)]
pub(crate) enum Sharing {
    /// This node has not read the history, or no other one has reached a store.
    #[default]
    Unknown,
    /// Another node has read the history and none has failed to, or there is nothing to share.
    Confirmed,
    /// With the error for the operator.
    Broken(String),
}

impl Sharing {
    fn of(own_id: NodeId, results: &BTreeMap<NodeId, Result<Uploaded, Shortfall>>) -> Self {
        let uploads = results
            .iter()
            .filter_map(|(node, result)| Some((*node, result.as_ref().ok()?)));
        let (failures, readers): (BTreeMap<_, _>, BTreeMap<_, _>) =
            uploads.partition(|(_, uploaded)| uploaded.lacks_history);
        // The round reports a store that this node cannot read.
        if !readers.contains_key(&own_id) {
            return Self::Unknown;
        }
        let first_error = failures
            .into_iter()
            .find_map(|(node, uploaded)| Some((node, uploaded.store_error.as_ref()?)));
        match first_error {
            Some((node, error)) => Self::Broken(format!(
                "no tiered records are evicted, because node {node} cannot read them: {error}"
            )),
            None if readers.len() > 1 || results.len() == 1 => Self::Confirmed,
            None => Self::Unknown,
        }
    }
}

/// The logs of a cut that keep their previous state in its point.
#[derive(Default)]
pub(crate) struct Postponed {
    pub(crate) groups: BTreeSet<GroupId>,
    /// The first reason of each node, unless that is only a lack of time.
    pub(crate) shortfalls: BTreeMap<NodeId, Shortfall>,
    /// Those of their tiers that have grown. The point names them, so that their records can be evicted.
    pub(crate) tiers: BTreeMap<GroupId, Arc<Tier>>,
}

pub(crate) async fn upload(agent: &Agent, writer: &Writer<'_>) -> TierUploads {
    let mut uploads = TierUploads::default();
    if agent.host.layout().tiers.is_empty() {
        uploads.sharing = Sharing::Confirmed;
        return uploads;
    }
    let round = agent.host.random();
    let request = &Request::UploadTiers(Upload {
        round,
        history: writer.history.id,
        point: writer.next_number(),
        time_ms: agent.host.now().wall_ms,
        orders: Vec::new(),
        is_demanded: agent.demands.borrow().awaits_flush(),
        tiers: Some(writer.secured_tiers()),
    });
    let nodes = agent.nodes();
    let results = join_all(Vec::from_iter(
        nodes
            .iter()
            .map(|node| await_upload(agent, *node, request, round)),
    ));
    let results = slices::limit(agent, Stage::Tiers, &nodes, round, results).await;
    let results = BTreeMap::from_iter(nodes.iter().copied().zip(results));
    uploads.sharing = Sharing::of(agent.host.id(), &results);
    for (node, result) in results {
        let shortfall = result.map_or_else(Some, |uploaded| {
            uploads.current.extend(uploaded.current_tiers);
            uploads.growing.extend(uploaded.growing_tiers);
            uploads.retention_error = uploads.retention_error.take().or(uploaded.retention_error);
            uploaded
                .store_error
                .map(|error| Shortfall::Store { node, error })
        });
        uploads
            .shortfalls
            .extend(shortfall.map(|shortfall| (node, shortfall)));
    }
    uploads
}

/// Asks all nodes for these tiers, and for all others that have records. A partition without a leader has no report.
pub(crate) async fn reports_of_leaders(
    agent: &Agent,
    groups: BTreeSet<GroupId>,
) -> BTreeMap<GroupId, TierReport> {
    let request = Request::Shards(ShardRequest::Tiers(groups));
    let answers = agent
        .ask_all::<Vec<ShardAnswer>>(&agent.nodes(), &request)
        .await;
    let reports = answers
        .into_values()
        .flatten()
        .flat_map(|answer| answer.tiers);
    reports.filter(|(_, report)| report.leads).collect()
}

/// Tiers are read from the location of the backup, so a new one must have their objects. This reads the ends of each source.
pub(crate) async fn check_new_location(agent: &Agent) -> Result<(), RoundError> {
    let layout = agent.host.layout();
    let groups = BTreeSet::from_iter(layout.tiers.keys().copied());
    if groups.is_empty() {
        return Ok(());
    }
    let reports = reports_of_leaders(agent, groups.clone()).await;
    let reader = TierReader::new(agent.bucket.clone(), AGENT_PAGE_CACHE_BYTES);
    for group in groups {
        let tier = &reports.get(&group).ok_or(RoundError::TiersUnknown)?.tier;
        let mut first = tier.start;
        for source in &tier.sources {
            // An empty source has only a page above the end of the previous one.
            let last = Offset(source.end.get() - 1);
            for offset in [first.min(last), last] {
                reader
                    .probe(tier, offset)
                    .await
                    .map_err(|error| match error {
                        BackupError::TierDamaged { path, .. } => RoundError::LacksTiers(path),
                        other => other.into(),
                    })?;
            }
            first = source.end;
        }
    }
    Ok(())
}

impl TierUploads {
    pub(crate) fn has_growing(&self) -> bool {
        !self.growing.is_empty()
    }

    /// The logs of which the backup would copy too much that their tiers will take. If those only lack time, each node copies at most
    /// one small run, because the next slice waits for that.
    fn behind(&self, agent: &Agent, writer: &Writer<'_>, cut: &Cut) -> BTreeSet<GroupId> {
        let run_bytes = agent.config.block_bytes as u64;
        let copied_max = agent.config.run_bytes_min() as u64;
        let mut copied = BTreeMap::<NodeId, u64>::new();
        let mut behind = BTreeSet::new();
        for (group, (node, report)) in &cut.reports {
            let is_copied = cut
                .layout
                .tiers
                .get(group)
                .is_some_and(|rules| rules.is_copied);
            if !is_copied || self.current.contains(group) {
                continue;
            }
            let fits = if self.growing.contains(group) {
                let copied = copied.entry(*node).or_default();
                let sum = *copied + writer.new_bytes(*group, &report.bounds);
                *copied = if sum <= copied_max { sum } else { *copied };
                sum <= copied_max
            } else {
                report.bounds.bytes <= DUPLICATED_RUNS_MAX * run_bytes
            };
            behind.extend((!fits).then_some(*group));
        }
        behind
    }

    /// A log waits if its tier will take most of its new records, or is under repair. So does one that has lost its tier, which gets
    /// the known one.
    pub(crate) async fn postpone(
        mut self,
        agent: &Agent,
        writer: &Writer<'_>,
        cut: &Cut,
    ) -> Postponed {
        let mut postponed = Postponed::default();
        let behind = self.behind(agent, writer, cut);
        for (group, (node, report)) in &cut.reports {
            let known = writer.known_tier(*group);
            let is_tiered = cut.layout.tiers.contains_key(group);
            let cause = match known {
                Some(known) if is_lost(known, report) => Shortfall::TierUnderRepair,
                _ if is_tiered && is_under_repair(writer.secured(*group), report) => {
                    Shortfall::TierUnderRepair
                }
                _ if behind.contains(group) => {
                    let grown = report.tier.clone().filter(|tier| known != Some(tier));
                    postponed.tiers.extend(grown.map(|tier| (*group, tier)));
                    Shortfall::TierBehind
                }
                _ => continue,
            };
            postponed.groups.insert(*group);
            let own = || (!self.growing.contains(group)).then(|| cause(cut.layout.name_of(*group)));
            if let Entry::Vacant(first) = postponed.shortfalls.entry(*node)
                && let Some(shortfall) = self.shortfalls.remove(node).or_else(own)
            {
                first.insert(shortfall);
            }
        }
        return_lost_tiers(agent, writer, cut).await;
        postponed
    }
}

/// The next round repeats it if that is needed.
async fn return_lost_tiers(agent: &Agent, writer: &Writer<'_>, cut: &Cut) {
    let mut recoveries = BTreeMap::<NodeId, Vec<_>>::new();
    for (group, (node, report)) in &cut.reports {
        if let Some(known) = writer
            .known_tier(*group)
            .filter(|known| is_lost(known, report))
        {
            tracing::warn!(
                partition = %cut.layout.name_of(*group),
                "a partition has lost the list of its tiered records; taking it from the backup"
            );
            let recovery = TierChange::Recover(TierRecovery {
                // Turning tiering off has deleted the remote records.
                tier: if cut.layout.tiers.contains_key(group) {
                    Arc::clone(known)
                } else {
                    Arc::new(known.cleared())
                },
                point: writer.point_with_tier(*group),
                next_offset: offset_after_loss(known.end, agent.host.now().wall_ms),
            });
            recoveries
                .entry(*node)
                .or_default()
                .push((*group, recovery));
        }
    }
    for (node, changes) in recoveries {
        agent
            .send_to_shards(&[node], ShardRequest::ChangeTiers(changes))
            .await;
    }
}

fn is_lost(known: &Tier, report: &LeaderReport) -> bool {
    let revision = report.tier.as_ref().map_or(0, |tier| tier.revision);
    SecuredTier::of(known).is_lost_in(revision)
}

/// Whether the tier of the log lacks records of the last point. They must stay in the points, because the log may be corrupt there.
fn is_under_repair(secured: SecuredTier, report: &LeaderReport) -> bool {
    let ends = report.tier.as_ref().map(|tier| (tier.end, tier.loss_end));
    let (tier_end, loss_end) = ends.unwrap_or_default();
    let untiered = report.bounds.start.offset.max(tier_end)..report.bounds.end.offset;
    secured.after_loss(loss_end).repair_end(untiered).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::StoreError;

    /// One letter for each node, beginning with this one: it reads the history, lacks it, or is down.
    fn sharing(nodes: &str) -> Sharing {
        let id = |number| NodeId::from_number(number).unwrap();
        let results = (1..).map(id).zip(nodes.chars()).map(|(node, state)| {
            let uploaded = Uploaded {
                lacks_history: state == 'l',
                store_error: (state == 'l').then(|| StoreError::Permanent("missing".to_owned())),
                ..Uploaded::default()
            };
            let result = (state != 'd').then_some(uploaded);
            (node, result.ok_or(Shortfall::NodeLost(node)))
        });
        Sharing::of(id(1), &results.collect())
    }

    #[test]
    fn only_a_node_that_lacks_the_history_of_this_one_breaks_the_sharing() {
        for nodes in ["r", "rrr", "rrd"] {
            assert!(matches!(sharing(nodes), Sharing::Confirmed), "{nodes}");
        }
        for nodes in ["l", "lll", "drl", "rdd"] {
            assert!(matches!(sharing(nodes), Sharing::Unknown), "{nodes}");
        }
        for nodes in ["rrl", "rdl"] {
            assert!(matches!(sharing(nodes), Sharing::Broken(error) if error.contains("node 3")));
        }
    }
}
