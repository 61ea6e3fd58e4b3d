//! The leader of the metadata starts a round at each interval and on demand, and announces its result.

use super::agent::{Agent, Demands, wait_for};
use super::error::{RoundError, Shortfall};
use super::host::until;
use super::maintenance::{Findings, Maintenance, Report, own_history};
use super::messages::{Announcement, ErrorSubject, Request, Status};
use super::plan::Scope;
use super::round::{self, Completeness};
use super::writer::{Draft, Writer};
use super::{cut, trimmed_runs};
use crate::format::names::HistoryId;
use crate::history::expiry::ExpiryMode;
use crate::limits::{
    CHECK_INTERVAL, FULL_STORE_DRAFT_WAIT, FULL_STORE_WAIT, REPLACED_ROUNDS_MAX, RETRY_PAUSE,
    UNREADABLE_ROUNDS_MAX,
};
use crate::tiering::node::round::{self as tier_round, Sharing, TierUploads};
use futures_util::future::join;
use laminarmq_replica::GroupId;
use laminarmq_types::tiering::TierCheck;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::time::Duration;

type RoundResult = Result<Completeness, RoundError>;

/// It takes milliseconds between its waits if the catalog is large. It may share its thread with [`run_uploads`](crate::run_uploads).
pub async fn run_leader(agent: &Agent) -> Infallible {
    loop {
        while !agent.leads() {
            agent.host.sleep(RETRY_PAUSE).await;
        }
        let replaced = async {
            while agent.leads() {
                agent.host.sleep(CHECK_INTERVAL).await;
            }
        };
        let maintenance = Maintenance::new(agent);
        let leading = join(
            Leader::new(agent, &maintenance).run(),
            maintenance.run(agent),
        );
        until(replaced, leading).await;
    }
}

struct Leader<'a> {
    agent: &'a Agent,
    maintenance: &'a Maintenance,
    /// Set if the last round has written a point.
    writer: Option<Writer<'a>>,
    /// The point that the last round could not store.
    draft: Option<Draft>,
    status: Status,
    /// The history of the last report of the maintenance, and what the rounds have not dealt with yet.
    findings: Option<(HistoryId, Findings)>,
    /// Why the last attempt to copy a run without its deleted entries has failed.
    trim_error: Option<String>,
    /// Why the retention of a tier has failed in the last round.
    retention_error: Option<String>,
    /// Why a node cannot read the tiers. It stays until a round confirms that the nodes have the same store.
    sharing_error: Option<String>,
    /// The marks of damaged objects when the leader last looked for them.
    suspects: BTreeSet<String>,
    scope: Scope,
    /// The logs that had no leader in the last round.
    offline: BTreeSet<GroupId>,
    is_short_of_space: bool,
    /// The time between a round without a complete point and the next. It doubles up to the interval.
    retry_pause: Duration,
    /// Whether the last round has written a complete point. Other rounds, and earlier leaders, may leave unused objects.
    was_complete: bool,
    /// The number of consecutive rounds whose points are partial because a log could not be read, or its tier was under repair.
    unreadable_rounds: u32,
    /// Set while the rounds are catching up.
    backlog: Option<Backlog>,
    /// Whether the time for the tiers was over in the last round.
    has_growing_tiers: bool,
    /// The monotonic time since which the store has had no room for any point.
    full_since: Option<Duration>,
    /// The last ticket that the round in progress serves.
    last_ticket: u64,
}

/// One slice is too short to show whether the backlog shrinks, so it is compared after the time for a whole upload.
#[derive(Clone, Copy)]
struct Backlog {
    entries: u64,
    /// Monotonic time.
    counted_at: Duration,
    is_shrinking: bool,
}

impl<'a> Leader<'a> {
    fn new(agent: &'a Agent, maintenance: &'a Maintenance) -> Self {
        Self {
            agent,
            maintenance,
            writer: None,
            draft: None,
            status: agent.status(),
            findings: None,
            trim_error: None,
            retention_error: None,
            sharing_error: None,
            suspects: BTreeSet::new(),
            scope: Scope::All,
            offline: BTreeSet::new(),
            is_short_of_space: false,
            retry_pause: RETRY_PAUSE,
            was_complete: false,
            unreadable_rounds: 0,
            backlog: None,
            has_growing_tiers: false,
            full_since: None,
            last_ticket: 0,
        }
    }

    async fn run(mut self) -> Infallible {
        let host = &self.agent.host;
        let demands = &self.agent.demands;
        loop {
            let began = host.now().mono;
            self.last_ticket = demands.borrow().issued;
            let result = self.round_despite_elections().await;
            let due = self.next_round(began, &result);
            self.set_error(&result);
            self.update_tier_trust(&result);
            self.announce().await;
            let was_demanded = self.last_ticket > demands.borrow().served;
            self.serve_demands(&result);
            self.request_maintenance(was_demanded);
            if was_demanded || (result.is_ok() && host.has_tiered_topics()) {
                self.look_for_suspects().await;
            }
            self.clean_up(&result).await;
            self.wait_until(due).await;
        }
    }

    /// Gives the result to the tickets of the round. An eviction, a trim or the deletion of a topic can remove entries between the cut
    /// and their upload, and a repair can begin just before the cut. The next round gets past that, so the tickets then stay pending, which
    /// starts it at once.
    fn serve_demands(&mut self, result: &RoundResult) {
        self.unreadable_rounds = match result {
            Ok(Completeness::Partial(
                Shortfall::Unreadable { .. } | Shortfall::TierUnderRepair(_),
            )) => self.unreadable_rounds.saturating_add(1),
            _ => 0,
        };
        if (1..=UNREADABLE_ROUNDS_MAX).contains(&self.unreadable_rounds) {
            return;
        }
        self.agent.demands.send_modify(|demands| {
            demands.served = self.last_ticket;
            demands.result = result
                .as_ref()
                .map(|_| self.status.last_point.clone())
                .map_err(RoundError::to_string)
                .transpose();
        });
    }

    /// A change of the leader is no failure, unless it keeps happening while this node leads.
    async fn round_despite_elections(&mut self) -> RoundResult {
        let mut count = 0;
        loop {
            let result = self.round().await;
            count += u32::from(self.agent.leads());
            if !matches!(result, Err(RoundError::Replaced)) || count == REPLACED_ROUNDS_MAX {
                return result;
            }
            self.agent.host.sleep(RETRY_PAUSE * count.max(1)).await;
        }
    }

    async fn round(&mut self) -> RoundResult {
        let mut writer = self.open_writer().await?;
        self.take_report();
        writer.check_chain().await?;
        if self.agent.host.has_tiered_topics() {
            writer.find_origins(&self.agent.host.layout()).await?;
        }
        let tiers = match self.scope {
            Scope::All => tier_round::upload(self.agent, &writer).await,
            Scope::Metadata => TierUploads::default(),
        };
        self.retention_error.clone_from(&tiers.retention_error);
        self.note_sharing(&tiers.sharing);
        self.has_growing_tiers = tiers.has_growing();
        self.last_ticket = self.agent.demands.borrow().last_for_cut(self.last_ticket);
        let cut = cut::find(self.agent, &self.offline).await?;
        self.offline.clone_from(&cut.offline);
        // The restore of a topic may have ended during the uploads.
        writer.find_origins(&cut.layout).await?;
        writer.keep_dropped_records(&cut).await?;
        let postponed = tiers.postpone(self.agent, &writer, &cut).await;
        self.repair_catalog(&mut writer).await;
        let uploads = round::upload(self.agent, &writer, &cut, self.scope, postponed).await?;
        let completeness = uploads.completeness(self.agent, &cut)?;
        self.draft = Some(writer.prepare(uploads.changes, cut.time_ms));
        self.store_draft(&mut writer).await?;
        self.writer = Some(writer);
        Ok(completeness)
    }

    fn note_sharing(&mut self, sharing: &Sharing) {
        match sharing {
            Sharing::Unknown => {}
            Sharing::Confirmed => self.sharing_error = None,
            Sharing::Broken(error) => {
                if self.sharing_error.replace(error.clone()).is_none() {
                    tracing::warn!(error, "the nodes do not have the same store");
                }
            }
        }
    }

    /// Also stores the draft of an earlier round.
    async fn open_writer(&mut self) -> Result<Writer<'a>, RoundError> {
        if !self.agent.leads() {
            return Err(RoundError::Replaced);
        }
        let history = HistoryId(self.agent.host.claims().history);
        if let Some(writer) = self
            .writer
            .take()
            .filter(|writer| writer.history.id == history)
        {
            return Ok(writer);
        }
        let mut writer = Writer::open(self.agent).await?;
        self.describe(&writer);
        // After a start, health needs the age of the last point before a long upload has ended.
        if self.agent.status().history.is_none() {
            self.announce().await;
        }
        if let Some(draft) = &self.draft
            && !writer.can_store(draft).await?
        {
            self.draft = None;
        }
        if self.draft.is_some() {
            self.store_draft(&mut writer).await?;
            writer.load_catalog().await?;
            writer.remove_unused_objects().await;
        } else if writer.has_abandoned_uploads().await? {
            self.scope = Scope::Metadata;
        }
        Ok(writer)
    }

    async fn store_draft(&mut self, writer: &mut Writer<'_>) -> Result<(), RoundError> {
        let draft = self.draft.as_ref().expect("the caller has set it");
        writer.store(draft).await?;
        self.status.stored_bytes = self
            .status
            .stored_bytes
            .map(|bytes| bytes.saturating_add(draft.bytes));
        self.maintenance
            .added_bytes
            .fetch_add(draft.bytes, Ordering::Relaxed);
        // A restore has not looked at the objects of its tiers.
        if draft.has_new_borrowed_parts {
            self.agent.request_maintenance();
        }
        self.draft = None;
        self.scope = Scope::All;
        self.describe(writer);
        Ok(())
    }

    /// Applies the findings of the maintenance to the catalog of the next point.
    async fn repair_catalog(&mut self, writer: &mut Writer<'_>) {
        let findings = self
            .findings
            .as_mut()
            .filter(|(history, _)| *history == writer.history.id);
        let Some((_, findings)) = findings.filter(|_| self.scope == Scope::All) else {
            return;
        };
        if let Some(missing) = findings.missing.take() {
            writer.catalog.forget(&missing);
            writer.begin_chain();
        }
        if findings.trimmed_runs.is_empty() {
            return;
        }
        let replaced = trimmed_runs::replace(self.agent, writer, &mut findings.trimmed_runs).await;
        let error = replaced
            .err()
            .map(|error| format!("deleted records cannot be removed from the backup: {error}"));
        if let Some(error) = &error {
            tracing::warn!(
                error,
                "the expiry of the backup is incomplete, retrying later"
            );
        }
        if self.status.maintenance_error == self.trim_error
            || self.status.maintenance_error.is_none()
        {
            self.status.maintenance_error.clone_from(&error);
        }
        self.trim_error = error;
    }

    fn describe(&mut self, writer: &Writer<'_>) {
        let head = &writer.head;
        if self.status.history.replace(writer.history.id) != Some(writer.history.id) {
            self.status.maintenance_error = None;
            self.status.superseded_damage = None;
            self.status.stored_bytes = (head.summary.number == 0).then_some(0);
        }
        // An empty history and a damaged point have no time.
        self.status.last_point = (head.summary.time_ms != 0).then(|| head.summary.clone());
        self.status.last_complete_ms = head.last_complete_ms;
        self.status.unprotected = head.unprotected;
    }

    /// Returns a monotonic time.
    fn next_round(&mut self, began: Duration, result: &RoundResult) -> Duration {
        let interval = self.agent.config.interval;
        match result {
            Ok(Completeness::Complete) => {
                self.retry_pause = RETRY_PAUSE;
                if self.has_growing_tiers {
                    began
                } else {
                    began + interval
                }
            }
            Ok(Completeness::CatchingUp(_)) => began,
            Ok(Completeness::Partial(_)) | Err(_) => {
                self.retry_pause = interval.min(self.retry_pause * 2);
                self.agent.host.now().mono + self.retry_pause
            }
        }
    }

    fn backlog_with(&self, entries: u64) -> Backlog {
        let now = self.agent.host.now().mono;
        match self.backlog {
            Some(earlier) if now < earlier.counted_at + self.agent.config.upload_time => earlier,
            earlier => Backlog {
                entries,
                counted_at: now,
                is_shrinking: earlier.is_none_or(|earlier| entries < earlier.entries),
            },
        }
    }

    fn set_error(&mut self, result: &RoundResult) {
        self.backlog = match result {
            Ok(Completeness::CatchingUp(entries)) => Some(self.backlog_with(*entries)),
            _ => None,
        };
        let is_catching_up = self.backlog.is_some_and(|backlog| backlog.is_shrinking);
        let partial = |reason: &str| Some(format!("the last point is partial{reason}"));
        let error = match result {
            Ok(Completeness::Complete) => None,
            Ok(Completeness::CatchingUp(_)) if is_catching_up => {
                partial(", because the upload has not caught up yet")
            }
            Ok(Completeness::CatchingUp(_)) => partial(
                ", because records arrive faster than the store takes them; use a faster link, or set backup.enable=false for busy topics",
            ),
            Ok(Completeness::Partial(shortfall)) => partial(&format!(": {shortfall}")),
            Err(error) => Some(error.to_string()),
        };
        match &error {
            _ if error == self.status.error => {}
            Some(error) => tracing::warn!(error, "cannot write a complete restore point, retrying"),
            None => tracing::info!("the backup has a complete restore point again"),
        }
        let since_ms = self
            .status
            .failing_since_ms
            .unwrap_or(self.agent.host.now().wall_ms);
        self.status.failing_since_ms = error.is_some().then_some(since_ms);
        self.status.is_catching_up = is_catching_up;
        self.status.error = error;
        self.status.error_subject = match result {
            Ok(Completeness::Partial(shortfall)) => shortfall.subject(),
            _ => ErrorSubject::Cluster,
        };
    }

    fn update_tier_trust(&self, result: &RoundResult) {
        let trust = &self.maintenance.tier_trust;
        if self.sharing_error.is_some() {
            return trust.note_doubt();
        }
        if let Err(error) = result {
            return trust.note_failed_round(error);
        }
        trust.note_point();
        if !self.agent.host.has_tiered_topics() {
            trust.pass();
        }
    }

    async fn announce(&mut self) {
        let ends = self.writer.as_ref().map(|writer| {
            let logs = writer.catalog.logs.iter();
            logs.map(|(group, log)| (*group, (log.head.end.index, log.head.end.offset)))
                .collect()
        });
        self.status.tier_check = self.maintenance.tier_trust.current();
        let mut status = self.status.clone();
        status.maintenance_error = self
            .sharing_error
            .clone()
            .or(status.maintenance_error)
            .or_else(|| self.retention_error.clone());
        let announcement = Announcement {
            tiers: self
                .writer
                .as_ref()
                .map(Writer::secured_tiers)
                .unwrap_or_default(),
            incomplete: (self.writer.iter())
                .flat_map(|writer| &writer.catalog.incomplete)
                .copied()
                .collect(),
            status,
            ends,
            is_short_of_space: self.is_short_of_space,
        };
        let shortages = self
            .agent
            .ask_all(&self.agent.nodes(), &Request::Announce(announcement.into()))
            .await;
        self.is_short_of_space = shortages.into_values().any(|is_short| is_short);
    }

    /// A new history needs its first run, and so do unchecked and repaired tiers. An error may have ended if the store works again, or if an operator asks for a point.
    fn request_maintenance(&self, was_demanded: bool) {
        let Some(writer) = &self.writer else {
            return;
        };
        let is_new = self
            .findings
            .as_ref()
            .is_some_and(|(history, _)| *history != writer.history.id);
        let has_recovered = !self.was_complete && self.status.error.is_none();
        let is_checked = matches!(self.maintenance.tier_trust.current(), TierCheck::Done(_));
        if self.maintenance.tier_trust.take_repair()
            || is_new
            || !is_checked
            || self.has_tiers_after_check()
            || (self.status.maintenance_error.is_some() && (was_demanded || has_recovered))
        {
            self.agent.request_maintenance();
        }
    }

    /// Whether the newest point has tiers that the checked one lacked. They evict nothing until the next check.
    fn has_tiers_after_check(&self) -> bool {
        let (Some(writer), TierCheck::Done(tiers)) =
            (&self.writer, self.maintenance.tier_trust.current())
        else {
            return false;
        };
        (tiers.unchecked.iter()).any(|group| writer.catalog.knows(*group))
    }

    /// A node that marks a damaged object demands a point, but `backup verify` may know no cluster.
    /// After an error, the next regular run of the maintenance finds the mark.
    async fn look_for_suspects(&mut self) {
        if let Some(writer) = &self.writer
            && let Ok(suspects) = writer.history.suspect_names().await
        {
            if !suspects.is_subset(&self.suspects) {
                self.agent.request_maintenance();
            }
            self.suspects = suspects;
        }
    }

    /// Deletes the objects that no point will name.
    async fn clean_up(&mut self, result: &RoundResult) {
        let is_complete = matches!(result, Ok(Completeness::Complete));
        let was_complete = std::mem::replace(&mut self.was_complete, is_complete);
        if let Some(writer) = self
            .writer
            .as_ref()
            .filter(|_| !(is_complete && was_complete))
        {
            writer.remove_unused_objects().await;
        }
        let now = self.agent.host.now().mono;
        let is_full = result.as_ref().is_err_and(RoundError::is_store_full);
        self.full_since = is_full.then(|| self.full_since.unwrap_or(now));
        let wait = if self.draft.is_some() {
            FULL_STORE_DRAFT_WAIT
        } else {
            FULL_STORE_WAIT
        };
        let may_delete = self.agent.config.retention.is_some();
        if self
            .full_since
            .take_if(|since| may_delete && now >= *since + wait)
            .is_some()
        {
            self.abandon_uploads().await;
        }
    }

    /// Makes room for a point in a full store. All attempts to store one were refused for minutes, so none can still arrive.
    async fn abandon_uploads(&mut self) {
        let Ok(Some((history, newest))) = own_history(self.agent).await else {
            return;
        };
        // The list may have left out the newest point.
        let next = newest + 1;
        if history.exists(&history.id.point(next)).await != Ok(false) {
            return;
        }
        self.draft = None;
        self.scope = Scope::Metadata;
        match history
            .sweep(next, |object| object.id().point == next, ExpiryMode::Delete)
            .await
        {
            Ok(0) => {}
            Ok(objects) => tracing::warn!(
                objects,
                "deleted an unfinished upload, to make room for a restore point in the full store"
            ),
            Err(error) => {
                tracing::warn!(%error, "cannot delete an unfinished upload in the full store, retrying later");
            }
        }
    }

    /// Returns at this monotonic time, or when a point is demanded. It announces the reports of the maintenance meanwhile.
    async fn wait_until(&mut self, due: Duration) {
        let agent = self.agent;
        let maintenance = self.maintenance;
        loop {
            if self.take_report() {
                self.announce().await;
                // The last round may have ended during the check.
                if self.has_tiers_after_check() {
                    agent.request_maintenance();
                }
            }
            let demanded = wait_for(&agent.demands, Demands::is_pending);
            let next_round = until(
                agent.host.sleep(due.saturating_sub(agent.host.now().mono)),
                demanded,
            );
            if until(next_round, wait_for(&maintenance.report, Option::is_some))
                .await
                .is_none()
            {
                return;
            }
        }
    }

    /// Returns whether the status has changed.
    fn take_report(&mut self) -> bool {
        let Some(Report {
            history,
            error,
            findings,
        }) = self.maintenance.report.send_replace(None)
        else {
            return false;
        };
        let before = self.status.clone();
        if history.0 == self.agent.host.claims().history {
            if let Some(error) = error.as_ref().filter(|_| error != before.maintenance_error) {
                tracing::warn!(
                    error,
                    "the check and expiry of the backup have failed, retrying later"
                );
            }
            self.trim_error
                .take_if(|_| findings.trimmed_runs.is_empty());
            self.status.maintenance_error = error.or_else(|| self.trim_error.clone());
            self.status
                .superseded_damage
                .clone_from(&findings.superseded_damage);
            self.status.stored_bytes = findings
                .size
                .map(|size| size.now(self.maintenance))
                .or(before.stored_bytes);
            if let Some(others) = &findings.other_histories {
                self.status.other_histories.clone_from(others);
            }
            // The announcement of the maintenance may have been lost, or have arrived before an earlier one.
            self.status.tier_check = self.maintenance.tier_trust.current();
        }
        self.findings = Some((history, findings));
        self.status != before
    }
}
