//! Notes ends of all logs that fit together.
//!
//! A log is noted before those on which it depends. Transactions and the outcomes of jobs depend on logs of any step, so they pause.

use super::agent::Agent;
use super::error::RoundError;
use super::host::Layout;
use super::messages::Request;
use crate::limits::{CUT_ATTEMPTS_MAX, RETRY_PAUSE};
use laminarmq_replica::GroupId;
use laminarmq_types::backup::{BackupCommand, LeaderReport, ShardAnswer, ShardRequest};
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use laminarmq_types::time::millis;
use laminarmq_types::topic_names::{GROUPS_TOPIC, SCHEMAS_TOPIC, TRANSACTIONS_TOPIC, is_internal};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct Cut {
    pub(super) round: u64,
    pub(super) time_ms: i64,
    pub(crate) layout: Layout,
    pub(crate) reports: BTreeMap<GroupId, (NodeId, LeaderReport)>,
    /// The logs without a confirmed leader.
    pub(super) offline: BTreeSet<GroupId>,
}

/// It does not wait for the leaders of logs that were `offline` before.
pub(super) async fn find(agent: &Agent, offline: &BTreeSet<GroupId>) -> Result<Cut, RoundError> {
    for attempts_left in (0..CUT_ATTEMPTS_MAX).rev() {
        if let Some(cut) = attempt(agent).await?
            && (attempts_left == 0 || cut.offline.is_subset(offline))
        {
            return Ok(cut);
        }
        agent.host.sleep(RETRY_PAUSE).await;
    }
    Err(RoundError::NoCut)
}

async fn attempt(agent: &Agent) -> Result<Option<Cut>, RoundError> {
    let host = &agent.host;
    if !agent.leads() {
        return Err(RoundError::Replaced);
    }
    let began = host.now();
    let layout = host.layout();
    let coordinators = layout.groups_of(|name| name == TRANSACTIONS_TOPIC);
    let round = host.random();
    let mut survey = Survey {
        agent,
        round,
        nodes: agent.nodes(),
        reports: BTreeMap::new(),
    };

    survey
        .ask(ShardRequest::Pause {
            round,
            coordinators: coordinators.clone(),
        })
        .await;
    survey
        .note(layout.groups_of(|name| name == GROUPS_TOPIC))
        .await;
    survey
        .note(layout.groups_of(|name| !is_internal(name)))
        .await;
    survey.note(coordinators.clone()).await;
    survey.ask(ShardRequest::Resume { round }).await;
    let paused_ms = millis(host.now().mono.saturating_sub(began.mono));
    tracing::debug!(
        paused_ms,
        "paused transactions and share groups for a restore point"
    );
    survey
        .note(layout.groups_of(|name| name == SCHEMAS_TOPIC))
        .await;
    survey.note([METADATA_GROUP].into()).await;
    let reports = survey.confirm().await;

    let was_paused = reports.iter().all(|(group, (_, report))| {
        report.is_paused || !(report.has_share_groups || coordinators.contains(group))
    });
    if !was_paused
        || reports
            .get(&METADATA_GROUP)
            .is_none_or(|(node, _)| *node != host.id())
    {
        return Ok(None);
    }
    // The noted metadata must have the topics whose logs were noted.
    host.commit(BackupCommand::Barrier).await?;
    if host.layout() != layout {
        return Ok(None);
    }
    let mut offline = layout.groups_of(|_| true);
    offline.retain(|group| !reports.contains_key(group));
    Ok(Some(Cut {
        round,
        time_ms: began.wall_ms,
        layout,
        reports,
        offline,
    }))
}

struct Survey<'a> {
    agent: &'a Agent,
    round: u64,
    /// Those that have responded to every request.
    nodes: Vec<NodeId>,
    reports: BTreeMap<GroupId, (NodeId, LeaderReport)>,
}

impl Survey<'_> {
    async fn ask(&mut self, request: ShardRequest) -> BTreeMap<NodeId, Vec<ShardAnswer>> {
        let answers = self
            .agent
            .ask_all(&self.nodes, &Request::Shards(request))
            .await;
        self.nodes.retain(|node| answers.contains_key(node));
        answers
    }

    async fn note(&mut self, groups: BTreeSet<GroupId>) {
        if groups.is_empty() {
            return;
        }
        let round = self.round;
        for (node, answers) in self.ask(ShardRequest::Report { round, groups }).await {
            for (group, report) in answers.into_iter().flat_map(|it| it.reports) {
                if self
                    .reports
                    .get(&group)
                    .is_none_or(|(_, other)| other.term < report.term)
                {
                    self.reports.insert(group, (node, report));
                }
            }
        }
    }

    /// A replaced leader reports an old end. So a report counts only if a majority is still in its term afterwards.
    async fn confirm(mut self) -> BTreeMap<GroupId, (NodeId, LeaderReport)> {
        let answers = self.ask(ShardRequest::Terms).await;
        let terms = BTreeSet::from_iter(answers.into_values().flatten().flat_map(|it| it.terms));
        self.reports.retain(|group, (_, report)| {
            let agrees = |replica| {
                replica == report.leader || terms.contains(&(*group, replica, report.term))
            };
            report.members.has_quorum(agrees)
        });
        self.reports
    }
}
