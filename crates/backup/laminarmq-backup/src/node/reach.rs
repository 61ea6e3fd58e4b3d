//! Finds out whether this node alone cannot reach the store, and tells all nodes. The others then take over its leaderships.
//!
//! It makes no request while rounds succeed in time.

use super::agent::Agent;
use super::messages::Request;
use crate::limits::{CHECK_INTERVAL, PROBE_DELAY, PROBE_WAIT_MAX};
use std::convert::Infallible;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reach {
    Works,
    /// No node reaches the store.
    Outage,
    CutOff,
}

pub async fn run_reach(agent: &Agent) -> Infallible {
    let host = &agent.host;
    let mut reach = Reach::Works;
    let mut confirmed_at = host.now().mono;
    loop {
        host.sleep(CHECK_INTERVAL).await;
        forget_old_reports(agent);
        let now = host.now().mono;
        if reach == Reach::Works && !may_be_failing(agent) {
            confirmed_at = now;
        }
        if now < confirmed_at + PROBE_DELAY {
            continue;
        }
        let found = if host.has_tiered_topics() {
            examine(agent).await
        } else {
            Reach::Works
        };
        report(agent, reach, found).await;
        reach = found;
        if reach == Reach::Works {
            confirmed_at = host.now().mono;
        }
    }
}

fn forget_old_reports(agent: &Agent) {
    let now = agent.host.now().mono;
    agent.heard.send_if_modified(|heard| {
        let count = heard.cut_off.len();
        heard.cut_off.retain(|_, end| now < *end);
        heard.cut_off.len() < count
    });
}

fn may_be_failing(agent: &Agent) -> bool {
    let work = agent.work.borrow();
    let has_failed_upload = match &work.result {
        Some(Ok(uploaded)) => uploaded.store_error.is_some(),
        Some(Err(_)) => true,
        None => work.upload.is_some(),
    };
    let heard = agent.heard.borrow();
    has_failed_upload
        || heard.status.error.is_some()
        || agent.host.now().mono > heard.announced_at + agent.config.interval
        || agent.demands.borrow().is_pending()
}

async fn examine(agent: &Agent) -> Reach {
    if agent.probe_store(PROBE_WAIT_MAX).await {
        return Reach::Works;
    }
    let peers = agent.host.peers();
    let responses = agent.ask_all::<bool>(&peers, &Request::ProbeStore).await;
    if !responses.into_values().any(|responds| responds) {
        Reach::Outage
    } else if agent.probe_store(PROBE_WAIT_MAX).await {
        // An outage has just ended.
        Reach::Works
    } else {
        Reach::CutOff
    }
}

async fn report(agent: &Agent, before: Reach, reach: Reach) {
    let is_outage = reach == Reach::Outage;
    agent.heard.send_if_modified(|heard| {
        std::mem::replace(&mut heard.has_failed_probe, is_outage) != is_outage
    });
    let is_cut_off = reach == Reach::CutOff;
    match (before, reach) {
        (Reach::Works | Reach::Outage, Reach::CutOff) => tracing::warn!(
            "this node cannot reach the store of the backup, although others can, so it hands its leaderships over; check its network and its settings for the store"
        ),
        (Reach::CutOff, Reach::Works) => {
            tracing::info!("this node reaches the store of the backup again");
        }
        _ => {}
    }
    if is_cut_off || before == Reach::CutOff {
        let node = agent.host.id();
        let request = Request::AnnounceReach { node, is_cut_off };
        agent.ask_all::<()>(&agent.nodes(), &request).await;
    }
}
