//! The state that the tasks of a node share, and its requests to and from other nodes.

use super::error::RestartError;
use super::host::{Config, Host, until};
use super::messages::{Announcement, Progress, Request, Status, Ticket, Upload, Uploaded};
use crate::error::BackupError;
use crate::format::document;
use crate::format::names::HistoryId;
use crate::format::point::Summary;
use crate::history::folder::{Bucket, History};
use crate::history::points::Point;
use crate::limits::{
    BLOCK_BYTES_MAX, CALL_WAIT_MAX, CUT_OFF_TIME, PEER_PROBE_WAIT_MAX, POLL_FAILURES_MAX,
    POLL_WAIT, RETRY_PAUSE,
};
use crate::store::StoreError;
use crate::tiering::node::origins as tier_origins;
use bytes::Bytes;
use futures_util::future::join_all;
use laminarmq_replica::{GroupId, LogIndex, Offset};
use laminarmq_types::backup::{BackupCommand, ShardRequest};
use laminarmq_types::ids::NodeId;
use laminarmq_types::tiering::{SecuredTier, StoreState};
use laminarmq_types::topic_names::is_internal;
use serde::de::{DeserializeOwned, IgnoredAny};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;

pub struct Agent {
    pub(crate) host: Arc<dyn Host>,
    pub(crate) bucket: Bucket,
    pub(crate) config: Config,
    /// Random.
    process: u64,
    /// Monotonic time.
    created: Duration,
    pub(crate) heard: watch::Sender<Heard>,
    pub(super) work: watch::Sender<Work>,
    pub(crate) demands: watch::Sender<Demands>,
    /// Each change asks for a run of the maintenance now, if this node leads.
    pub(super) maintenance_requests: watch::Sender<u64>,
    /// The damaged pages that the retention has met in the last round, and has reported.
    pub(crate) retention_damage: Mutex<BTreeMap<GroupId, BackupError>>,
}

/// The sum of the announcements.
#[derive(Default)]
pub(crate) struct Heard {
    pub(super) status: Status,
    pub(super) ends: BTreeMap<GroupId, (LogIndex, Offset)>,
    /// Those of the last point, and the origins. `None`: no point was announced since the start of this process.
    pub(crate) tiers: Option<BTreeMap<GroupId, SecuredTier>>,
    /// The time of the last complete point, in milliseconds since 1970. Without one, that at which this node began to wait for it.
    pub(super) hold_start_ms: i64,
    /// Whether a round has ended since the start of this process.
    pub(crate) has_round: bool,
    pub(super) is_short_of_space: bool,
    /// The logs that lack entries in the last point.
    incomplete: BTreeSet<GroupId>,
    /// The monotonic time of the last announcement.
    pub(super) announced_at: Duration,
    /// Whether the last round has written no point.
    has_failed_round: bool,
    /// Whether the store has not responded to the last probe of this node, nor to its peers.
    pub(super) has_failed_probe: bool,
    /// The nodes that are cut off from the store, each with the monotonic time at which that ends by itself.
    pub(super) cut_off: BTreeMap<NodeId, Duration>,
}

impl Heard {
    pub(crate) fn store(&self) -> StoreState {
        StoreState {
            is_failing: self.has_failed_round || self.has_failed_probe,
            cut_off: self.cut_off.keys().copied().collect(),
        }
    }

    pub(crate) fn tier_of(&self, group: GroupId) -> Option<SecuredTier> {
        self.tiers.as_ref()?.get(&group).copied()
    }
}

/// The last round in which this node has taken part.
#[derive(Default)]
pub(super) struct Work {
    pub(super) round: u64,
    pub(super) upload: Option<Arc<Upload>>,
    pub(super) result: Option<Result<Uploaded, String>>,
    pub(super) is_slice_over: bool,
}

/// The numbers of tickets.
#[derive(Default)]
pub(crate) struct Demands {
    pub(super) issued: u64,
    /// The last that was issued in time for the round of `result`.
    pub(super) served: u64,
    pub(super) result: Option<Result<Summary, String>>,
    /// The last for which the tiers take even few records.
    last_flush: u64,
    /// The last for which a deletion or a shutdown waits.
    last_deletion: u64,
    /// The monotonic time at which a nearly full disk was last reported.
    pub(super) shortage_at: Option<Duration>,
}

impl Demands {
    pub(crate) fn is_pending(&self) -> bool {
        self.issued > self.served
    }

    pub(crate) fn awaits_flush(&self) -> bool {
        self.last_flush > self.served
    }

    /// The last ticket that a cut which begins now serves, if its round has begun after the ticket `known`. A deletion needs only the
    /// cut, but a flush also needs the upload of the tiers before it.
    pub(super) fn last_for_cut(&self, known: u64) -> u64 {
        if self.last_flush > known {
            known
        } else {
            self.issued
        }
    }

    pub(super) fn awaits_deletion(&self) -> bool {
        self.last_deletion > self.served
    }
}

impl Agent {
    pub fn new(host: Arc<dyn Host>, bucket: Bucket, config: Config) -> Self {
        assert!(config.block_bytes <= BLOCK_BYTES_MAX && config.concurrent_writes > 0);
        let heard = Heard {
            hold_start_ms: host.saved_hold_start().unwrap_or(host.now().wall_ms),
            announced_at: host.now().mono,
            ..Heard::default()
        };
        Self {
            process: host.random(),
            created: host.now().mono,
            heard: watch::Sender::new(heard),
            work: watch::Sender::default(),
            demands: watch::Sender::default(),
            maintenance_requests: watch::Sender::default(),
            retention_damage: Mutex::default(),
            host,
            bucket,
            config,
        }
    }

    pub fn status(&self) -> Status {
        self.heard.borrow().status.clone()
    }

    pub fn uptime(&self) -> Duration {
        self.host.now().mono.saturating_sub(self.created)
    }

    /// The end of a partition in the last point.
    pub fn end_offset(&self, group: GroupId) -> Option<Offset> {
        self.heard
            .borrow()
            .ends
            .get(&group)
            .map(|(_, offset)| *offset)
    }

    /// Returns the result of a round that begins after the call, on any node. The point may be partial. It waits without a limit.
    pub async fn request_point(&self) -> Result<Summary, String> {
        self.request_round(&Request::Demand).await
    }

    /// As [`Self::request_point`], but any round will do whose cut follows the call. It ends the upload of the tiers early.
    pub async fn request_point_before_deletion(&self) -> Result<Summary, String> {
        self.request_round(&Request::DemandBeforeDeletion).await
    }

    /// Whether this point, or a later one, has all that the restore of a topic needs.
    pub fn has_topic_in(&self, point: &Summary, topic: &str) -> bool {
        let heard = self.heard.borrow();
        let is_known =
            (heard.status.last_point.as_ref()).is_some_and(|last| last.number >= point.number);
        let needed = || {
            self.host
                .layout()
                .groups_of(|name| name == topic || is_internal(name))
        };
        point.is_complete() || (is_known && heard.incomplete.is_disjoint(&needed()))
    }

    /// Whether this node cannot reach the store, although another one can.
    pub fn is_cut_off(&self) -> bool {
        self.heard.borrow().cut_off.contains_key(&self.host.id())
    }

    /// The nodes that cannot reach the store, although others can.
    pub fn cut_off_nodes(&self) -> Vec<NodeId> {
        self.heard.borrow().cut_off.keys().copied().collect()
    }

    async fn request_round(&self, demand: &Request) -> Result<Summary, String> {
        loop {
            if let Some(leader) = self.host.metadata_leader()
                && let Some(ticket) = self.ask(leader, demand).await
                && let Some(result) = self.poll(leader, &Request::AwaitPoint(ticket)).await
            {
                return result;
            }
            self.host.sleep(RETRY_PAUSE).await;
        }
    }

    /// Asks for a round, for callers that cannot wait for it. `None`: no leader responds.
    pub async fn demand_point(&self) -> Option<Ticket> {
        self.ask(self.host.metadata_leader()?, &Request::Demand)
            .await
    }

    /// Waits for that round for about a second. `None`: no leader responds.
    pub async fn point_progress(&self, ticket: Ticket) -> Option<Progress<Summary>> {
        self.ask(self.host.metadata_leader()?, &Request::AwaitPoint(ticket))
            .await
    }

    /// Reports the error of a restore, with its point if that was loaded. If it names a damaged object of this cluster's history,
    /// health shows that, and later points do without it.
    pub async fn report_damage(
        &self,
        history: &History,
        point: Option<&Point>,
        error: &BackupError,
    ) {
        if history.id.0 == self.host.claims().history
            && history
                .mark_suspect(point.map(|point| &point.catalog), error)
                .await
        {
            self.demand_point().await;
        }
    }

    pub(super) fn request_maintenance(&self) {
        self.maintenance_requests.send_modify(|count| *count += 1);
    }

    /// Begins a new history. The cluster never writes or deletes in the old one again.
    pub async fn restart(&self) -> Result<HistoryId, RestartError> {
        let previous = self.host.claims().history;
        let next = self.bucket.history(HistoryId(self.host.random().max(1)));
        tier_origins::hand_over(self, &next).await?;
        let begin = BackupCommand::Begin {
            previous,
            history: next.id.0,
            location: self.config.location.clone(),
        };
        self.host.commit(begin).await?;
        Ok(HistoryId(self.host.claims().history))
    }

    /// Serves a request of another node, within about a second. `None`: it is invalid.
    pub async fn respond(&self, request: &[u8]) -> Option<Bytes> {
        let response = match document::decode(request)? {
            Request::Shards(request) => {
                if let ShardRequest::Pause { round, .. } = request {
                    self.work.send_replace(Work {
                        round,
                        ..Work::default()
                    });
                }
                document::encode(&self.host.ask_shards(Arc::new(request)).await)
            }
            Request::Upload(upload) => {
                self.begin_upload(upload);
                document::encode(&())
            }
            Request::UploadTiers(upload) => {
                self.work.send_replace(Work {
                    round: upload.round,
                    upload: Some(Arc::new(upload)),
                    ..Work::default()
                });
                document::encode(&())
            }
            Request::AwaitUpload { round } => document::encode(&self.await_upload(round).await),
            Request::Announce(announcement) => {
                self.hear(*announcement);
                document::encode(&self.host.is_short_of_space())
            }
            Request::Demand => document::encode(&self.issue_ticket(|it| &mut it.last_flush)),
            Request::DemandBeforeDeletion => {
                document::encode(&self.issue_ticket(|it| &mut it.last_deletion))
            }
            Request::ReportShortage => {
                let now = self.host.now().mono;
                self.demands.send_modify(|it| it.shortage_at = Some(now));
                document::encode(&())
            }
            Request::EndSlice { round } => {
                self.work
                    .send_modify(|work| work.is_slice_over |= work.round == round);
                document::encode(&())
            }
            Request::ProbeStore => document::encode(&self.probe_store(PEER_PROBE_WAIT_MAX).await),
            Request::AnnounceReach { node, is_cut_off } => {
                self.hear_reach(node, is_cut_off);
                document::encode(&())
            }
            Request::AwaitPoint(ticket) => document::encode(&self.await_point(ticket).await),
            Request::CheckTiers => {
                self.request_maintenance();
                document::encode(&())
            }
            Request::AnnounceTierCheck(check) => {
                self.heard
                    .send_modify(|heard| heard.status.tier_check.update(check));
                document::encode(&())
            }
        };
        Some(response.into())
    }

    /// A later process would not know what compaction has done since the cut.
    fn begin_upload(&self, upload: Upload) {
        self.work.send_modify(|work| {
            if work.round == upload.round {
                work.upload.get_or_insert(Arc::new(upload));
            }
        });
    }

    async fn await_upload(&self, round: u64) -> Progress<Uploaded> {
        let progress = |work: &Work| match &work.result {
            _ if work.round != round || work.upload.is_none() => Progress::Unknown,
            Some(result) => Progress::Ended(result.clone()),
            None => Progress::Running,
        };
        self.await_end(&self.work, progress).await
    }

    /// `last` selects the number of the last ticket of its kind.
    fn issue_ticket(&self, last: fn(&mut Demands) -> &mut u64) -> Ticket {
        self.demands.send_modify(|it| {
            it.issued += 1;
            *last(it) = it.issued;
        });
        Ticket {
            process: self.process,
            number: self.demands.borrow().issued,
        }
    }

    async fn await_point(&self, ticket: Ticket) -> Progress<Summary> {
        if ticket.process != self.process || !self.leads() {
            return Progress::Unknown;
        }
        let progress = |demands: &Demands| match &demands.result {
            Some(result) if demands.served >= ticket.number => Progress::Ended(result.clone()),
            _ => Progress::Running,
        };
        self.await_end(&self.demands, progress).await
    }

    async fn await_end<S, T>(
        &self,
        state: &watch::Sender<S>,
        progress: impl Fn(&S) -> Progress<T>,
    ) -> Progress<T> {
        let ended = wait_for(state, |it| !matches!(progress(it), Progress::Running));
        until(self.host.sleep(POLL_WAIT), ended).await;
        progress(&state.borrow())
    }

    fn hear(&self, announcement: Announcement) {
        self.heard.send_modify(|heard| {
            let mut tier_check = std::mem::take(&mut heard.status.tier_check);
            tier_check.update(announcement.status.tier_check);
            heard.status = Status {
                tier_check,
                ..announcement.status
            };
            heard.hold_start_ms = heard.status.last_complete_ms.unwrap_or(heard.hold_start_ms);
            heard.has_round |= announcement.ends.is_some() || heard.status.error.is_some();
            heard.is_short_of_space = announcement.is_short_of_space;
            heard.announced_at = self.host.now().mono;
            heard.has_failed_round = announcement.ends.is_none() && heard.status.error.is_some();
            if let Some(ends) = announcement.ends {
                heard.incomplete = announcement.incomplete;
                heard.ends = ends;
                heard.tiers = Some(announcement.tiers);
            }
        });
    }

    fn hear_reach(&self, node: NodeId, is_cut_off: bool) {
        let end = self.host.now().mono + CUT_OFF_TIME;
        self.heard.send_if_modified(|heard| {
            if is_cut_off {
                heard.cut_off.insert(node, end).is_none()
            } else {
                heard.cut_off.remove(&node).is_some()
            }
        });
    }

    /// Whether the store responds within this time. A rejection counts, because it is reported, and stops the evictions.
    pub async fn probe_store(&self, wait: Duration) -> bool {
        let label = HistoryId(self.host.claims().history).label();
        let read = until(self.host.sleep(wait), self.bucket.store.read(&label, 0..1)).await;
        read.is_some_and(|read| !matches!(read, Err(StoreError::Transient(_))))
    }

    /// Whether the upload in progress must end as soon as it may.
    pub(crate) fn is_slice_over(&self) -> bool {
        self.work.borrow().is_slice_over
    }

    pub(crate) fn leads(&self) -> bool {
        self.host.metadata_leader() == Some(self.host.id())
    }

    /// This one and its peers.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        let mut nodes = self.host.peers();
        nodes.push(self.host.id());
        nodes
    }

    pub(crate) async fn ask<T: DeserializeOwned>(
        &self,
        node: NodeId,
        request: &Request,
    ) -> Option<T> {
        self.ask_all(&[node], request).await.remove(&node)
    }

    /// Passes a request to the shards of these nodes. It may be lost.
    pub(crate) async fn send_to_shards(&self, nodes: &[NodeId], request: ShardRequest) {
        self.ask_all::<IgnoredAny>(nodes, &Request::Shards(request))
            .await;
    }

    /// Leaves out the nodes that do not respond in time.
    pub(crate) async fn ask_all<T: DeserializeOwned>(
        &self,
        nodes: &[NodeId],
        request: &Request,
    ) -> BTreeMap<NodeId, T> {
        let request = Bytes::from(document::encode(request));
        let calls = Vec::from_iter(
            nodes
                .iter()
                .map(|node| until(self.host.sleep(CALL_WAIT_MAX), self.call(*node, &request))),
        );
        let responses = nodes.iter().zip(join_all(calls).await);
        responses
            .filter_map(|(node, response)| Some((*node, document::decode(&response??)?)))
            .collect()
    }

    async fn call(&self, node: NodeId, request: &Bytes) -> Option<Bytes> {
        if node == self.host.id() {
            self.respond(request).await
        } else {
            self.host.call(node, request.clone()).await
        }
    }

    /// Repeats a request until its work has ended. `None`: the node does not respond, or does not know the work.
    pub(super) async fn poll<T: DeserializeOwned>(
        &self,
        node: NodeId,
        request: &Request,
    ) -> Option<Result<T, String>> {
        let mut failures = 0;
        while failures < POLL_FAILURES_MAX {
            match self.ask(node, request).await {
                Some(Progress::Ended(result)) => return Some(result),
                Some(Progress::Unknown) => return None,
                Some(Progress::Running) => failures = 0,
                None => {
                    failures += 1;
                    self.host.sleep(RETRY_PAUSE).await;
                }
            }
        }
        None
    }
}

pub(super) async fn wait_for<T>(state: &watch::Sender<T>, condition: impl FnMut(&T) -> bool) {
    // It cannot fail, because the sender is borrowed.
    let _ = state.subscribe().wait_for(condition).await;
}
