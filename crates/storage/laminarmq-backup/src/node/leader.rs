//! The leader of the metadata starts a round at each interval and on demand, announces its result, and lets old points expire.

use super::agent::{Agent, wait_for};
use super::cut;
use super::error::RoundError;
use super::host::until;
use super::messages::{Announcement, Request, Status};
use super::round::{Completeness, write_point};
use super::writer::Writer;
use crate::error::BackupError;
use crate::history::expiry::{ExpiryMode, expiry_horizon};
use crate::limits::{CHECK_INTERVAL, RETRY_PAUSE, UPKEEP_INTERVAL_MAX};
use laminarmq_replica::GroupId;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

/// The expiry runs at least so often within the retention.
const EXPIRIES_PER_RETENTION: u32 = 4;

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
        until(replaced, Leader::new(agent).run()).await;
    }
}

struct Leader<'a> {
    agent: &'a Agent,
    /// Set if the last round has written a point.
    writer: Option<Writer<'a>>,
    status: Status,
    /// The logs that had no leader in the last round.
    offline: BTreeSet<GroupId>,
    is_short_of_space: bool,
    /// The time between a round without a complete point and the next. It doubles up to the interval.
    retry_pause: Duration,
    /// Monotonic time.
    upkeep_due: Duration,
}

impl<'a> Leader<'a> {
    fn new(agent: &'a Agent) -> Self {
        Self {
            agent,
            writer: None,
            status: agent.status(),
            offline: BTreeSet::new(),
            is_short_of_space: false,
            retry_pause: RETRY_PAUSE,
            upkeep_due: Duration::ZERO,
        }
    }

    async fn run(mut self) {
        let (host, demands) = (&self.agent.host, &self.agent.demands);
        loop {
            let began = host.now().mono;
            let issued = demands.borrow().issued;
            let result = self.round().await;
            if matches!(result, Err(RoundError::Replaced)) {
                return host.sleep(RETRY_PAUSE).await;
            }
            let due = self.next_round(began, &result);
            self.set_error(&result);
            self.announce().await;
            let point = self.status.last_point.clone();
            demands.send_modify(|it| {
                it.served = issued;
                it.result = result
                    .map(|_| point)
                    .map_err(|error| error.to_string())
                    .transpose();
            });
            if host.now().mono >= self.upkeep_due {
                self.keep_up().await;
            }
            let demanded = wait_for(demands, |it| it.issued > it.served);
            until(host.sleep(due.saturating_sub(host.now().mono)), demanded).await;
        }
    }

    async fn round(&mut self) -> Result<Completeness, RoundError> {
        let history = self.agent.host.claims().history;
        let mut writer = match self.writer.take().filter(|it| it.history.id.0 == history) {
            Some(writer) => writer,
            None => Writer::open(self.agent).await?,
        };
        self.describe(&writer);
        // After a start, health needs the age of the last point before a long upload has ended.
        if self.agent.status().history.is_none() {
            self.announce().await;
        }
        let cut = cut::find(self.agent, &self.offline).await?;
        self.offline.clone_from(&cut.offline);
        let completeness = write_point(self.agent, &mut writer, &cut).await?;
        self.describe(&writer);
        self.writer = Some(writer);
        Ok(completeness)
    }

    fn describe(&mut self, writer: &Writer<'_>) {
        let head = &writer.head;
        if self.status.history.replace(writer.history.id) != Some(writer.history.id) {
            self.upkeep_due = Duration::ZERO;
        }
        self.status.last_point = (head.summary.number > 0).then(|| head.summary.clone());
        self.status.last_complete_ms = head.last_complete_ms;
        self.status.unprotected = head.unprotected;
    }

    /// Returns a monotonic time.
    fn next_round(
        &mut self,
        began: Duration,
        result: &Result<Completeness, RoundError>,
    ) -> Duration {
        let interval = self.agent.config.interval;
        match result {
            Ok(Completeness::Complete) => {
                self.retry_pause = RETRY_PAUSE;
                began + interval
            }
            Ok(Completeness::CatchingUp) => began,
            Ok(Completeness::Partial(_)) | Err(_) => {
                self.retry_pause = interval.min(self.retry_pause * 2);
                self.agent.host.now().mono + self.retry_pause
            }
        }
    }

    fn set_error(&mut self, result: &Result<Completeness, RoundError>) {
        let error = match result {
            Ok(Completeness::Complete) => None,
            Ok(Completeness::CatchingUp) => Some(
                "the last point is partial, because the upload has not caught up yet".to_owned(),
            ),
            Ok(Completeness::Partial(reason)) => {
                Some(format!("the last point is partial: {reason}"))
            }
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
        self.status.is_catching_up = matches!(result, Ok(Completeness::CatchingUp));
        self.status.error = error;
    }

    async fn announce(&mut self) {
        let ends = self.writer.as_ref().map(|writer| {
            let logs = writer.catalog.logs.iter();
            logs.map(|(group, log)| (*group, (log.head.end.index, log.head.end.offset)))
                .collect()
        });
        let announcement = Announcement {
            status: self.status.clone(),
            ends,
            is_short_of_space: self.is_short_of_space,
        };
        let shortages = self
            .agent
            .ask_all(&self.agent.nodes(), &Request::Announce(announcement))
            .await;
        self.is_short_of_space = shortages.into_values().any(|is_short| is_short);
    }

    /// Only after a point, which proves that the history is still this cluster's.
    async fn keep_up(&mut self) {
        let Some(writer) = &mut self.writer else {
            return;
        };
        let config = &self.agent.config;
        let result = check_and_expire(self.agent, writer).await;
        let interval = config
            .retention
            .map_or(Duration::MAX, |it| it / EXPIRIES_PER_RETENTION)
            .min(UPKEEP_INTERVAL_MAX);
        // Health reports an error until the next attempt.
        let pause = if result.is_ok() {
            interval
        } else {
            interval.min(config.interval * 10)
        };
        self.upkeep_due = self.agent.host.now().mono + pause;
        let error = result.err().map(|error| error.to_string());
        if let Some(error) = &error {
            tracing::warn!(
                error,
                "cannot check and expire the restore points, retrying later; missing objects are uploaded again"
            );
        }
        if error != self.status.upkeep_error {
            self.status.upkeep_error = error;
            self.announce().await;
        }
    }
}

async fn check_and_expire(agent: &Agent, writer: &mut Writer<'_>) -> Result<(), BackupError> {
    writer.check_objects().await?;
    if let Some(retention) = agent.config.retention {
        let horizon_ms = expiry_horizon(agent.host.now().expiry_ms, retention);
        let expired = writer
            .history
            .expire(horizon_ms, ExpiryMode::Delete)
            .await?;
        if expired.points > 0 {
            tracing::info!(
                points = expired.points,
                objects = expired.objects,
                "deleted expired restore points"
            );
        }
    }
    Ok(())
}
