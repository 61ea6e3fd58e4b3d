//! Follows the cluster's authorities: writes `ca.pem`, gets their keys from other nodes, and issues the node's certificate.
//!
//! If the key of the active authority is lost, a node keeps its certificate while that is valid. Otherwise it uses the next
//! authority, which a start adds if necessary. That destroys nothing, and lets the operator connect and decide.

use super::hosts;
use super::notice::{Notice, expiry};
use crate::NodeContext;
use crate::security::authorities::{add, ask_others, current, with_files};
use crate::security::limits::certificates::{
    AUTHORITY_WARNING_SECONDS, BACKDATED_SECONDS, CHECK_INTERVAL, FOLLOW_INTERVAL, KEY_WAIT_MAX,
    LOOKUP_INTERVAL,
};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::cluster::control::ControlError;
use laminarmq_broker_node::cluster::control::authorities::AuthorityRequest;
use laminarmq_broker_node::disk::authority_files::{AuthorityFiles, certificate_of};
use laminarmq_metadata::{Authorities, StoredAuthority};
use laminarmq_security::tls::{Authority, Certificate, Content, utc};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

#[derive(Debug)]
pub struct Managed {
    node: Arc<NodeContext>,
    lifetime: Duration,
    /// The last that was followed.
    state: Arc<Authorities>,
    /// By the numbers of the authorities. Each is stored too.
    keys: BTreeMap<u32, Authority>,
    hosts: Vec<String>,
    /// By the monotonic clock.
    look_up_at: Duration,
    /// Whether all other nodes have responded that they lack the keys that this one lacks.
    is_key_lost: bool,
    /// Until then, a node without a certificate waits for the key of the active authority, unless it is known to be lost.
    wait_until: Duration,
    file_problem: Notice,
    key_problem: Notice,
    expiry: Notice,
}

impl Managed {
    /// Returns once the node has a certificate from one of the cluster's authorities.
    pub async fn start(node: &Arc<NodeContext>, lifetime: Duration) -> Result<Self, String> {
        let mut this = Self {
            node: Arc::clone(node),
            lifetime,
            state: current(node),
            keys: BTreeMap::new(),
            hosts: Vec::new(),
            look_up_at: Duration::ZERO,
            is_key_lost: false,
            wait_until: node.env.monotonic() + KEY_WAIT_MAX,
            file_problem: Notice::default(),
            key_problem: Notice::default(),
            expiry: Notice::default(),
        };
        let mut wait = FOLLOW_INTERVAL;
        loop {
            match this.try_start().await {
                Ok(true) => return Ok(this),
                Ok(false) => {}
                Err(ControlError::Unavailable(reason)) => this.file_problem.set(Some(reason)),
                Err(error) => return Err(error.to_string()),
            }
            if let Some(failure) = node.failure.get() {
                return Err(failure.to_string());
            }
            pause(wait).await;
            wait = CHECK_INTERVAL.min(wait * 2);
        }
    }

    async fn try_start(&mut self) -> Result<bool, ControlError> {
        if current(&self.node).active().is_none() {
            add(&self.node, 1).await?;
        }
        let followed = self.follow().await;
        // Before the renewal, so that a next authority whose key is here is used, and not replaced.
        let has_given_up = self.has_given_up();
        self.renew().await?;
        if self.signer().is_some() || self.issuer().is_some() {
            // A full disk does not stop a node that has run before.
            let has_bundle = with_files(&self.node, |files| Ok(files.bundle().exists())).await?;
            return followed
                .or_else(|error| if has_bundle { Ok(()) } else { Err(error) })
                .map(|()| true);
        }
        followed?;
        if has_given_up {
            add(&self.node, self.state.highest_number().saturating_add(1)).await?;
        } else {
            self.key_problem
                .set(self.missing_key("waiting for the other nodes"));
        }
        Ok(false)
    }

    pub async fn run(mut self) {
        let mut image = self.node.image.clone();
        loop {
            let is_due = self.node.env.monotonic() >= self.look_up_at;
            if is_due || current(&self.node) != self.state {
                let problem = self.follow().await.err();
                self.file_problem.set(problem.map(|it| it.to_string()));
            }
            if let Err(error) = self.renew().await {
                self.file_problem.set(Some(error.to_string()));
            }
            self.report();
            let state = &self.state;
            let changed = image.wait_for(|it| it.security().authorities != *state);
            let wait = CHECK_INTERVAL.min(self.lifetime / 10).max(FOLLOW_INTERVAL);
            if matches!(timeout(wait, changed).await, Ok(Err(_))) {
                return;
            }
        }
    }

    /// Does every step even if one fails, and returns the first error.
    async fn follow(&mut self) -> Result<(), ControlError> {
        let state = current(&self.node);
        let node = Arc::clone(&self.node);
        if let Some(hosts) = blocking(move || hosts::all(&node.config)).await {
            self.hosts = hosts;
        }
        self.state = Arc::clone(&state);
        let mut result = with_files(&self.node, {
            let state = Arc::clone(&state);
            move |files| (files.write_bundle(&state)).and(files.remove_obsolete_keys(&state))
        })
        .await;
        let mut known = std::mem::take(&mut self.keys);
        let mut interval = LOOKUP_INTERVAL;
        self.is_key_lost = true;
        for stored in state.active().into_iter().chain(state.next()) {
            match self.obtain(stored, known.remove(&stored.number)).await {
                Ok(Some(key)) => drop(self.keys.insert(stored.number, key)),
                Ok(None) if self.is_key_lost => {}
                Ok(None) => interval = CHECK_INTERVAL,
                Err(error) => result = result.and(Err(error)),
            }
        }
        self.look_up_at = self.node.env.monotonic() + interval;
        result
    }

    /// Returns the key from its file. If that is missing or wrong, it stores the one from memory or from another node.
    async fn obtain(
        &mut self,
        stored: &StoredAuthority,
        known: Option<Authority>,
    ) -> Result<Option<Authority>, ControlError> {
        let wanted = stored.clone();
        let stored = stored.clone();
        let read = with_files(&self.node, move |files| Ok(files.read_key(&wanted).ok())).await?;
        if read.is_some() {
            return Ok(read);
        }
        let found = match known {
            None => self.fetch(&stored).await,
            known => known,
        };
        let Some(authority) = found else {
            return Ok(None);
        };
        let store = move |files: &AuthorityFiles| {
            files
                .write_key(&stored, &authority.key())
                .map(|()| Some(authority))
        };
        with_files(&self.node, store).await
    }

    async fn fetch(&mut self, stored: &StoredAuthority) -> Option<Authority> {
        let number = stored.number;
        let certificate = certificate_of(stored).ok()?;
        let responses =
            ask_others::<Option<String>>(&self.node, AuthorityRequest::Key { number }).await;
        for (other, response) in responses {
            let key = response.and_then(|pem| {
                let parse = |pem: String| {
                    Authority::new(&certificate, &Content::new("its response", pem.as_bytes()))
                };
                pem.map(parse).transpose().map_err(ControlError::refused)
            });
            match key {
                Ok(Some(authority)) => {
                    tracing::info!(from = %other, number, "received the key of the certificate authority");
                    return Some(authority);
                }
                Ok(None) => {}
                Err(error) => {
                    tracing::debug!(%other, %error, "cannot get the key of the certificate authority");
                    self.is_key_lost = false;
                }
            }
        }
        None
    }

    /// The authority of the node's certificate, if that is valid.
    fn issuer(&self) -> Option<(u32, Certificate)> {
        let tls = &self.node.security.tls;
        let identity = tls
            .identity()
            .filter(|it| it.leaf().is_valid_at(tls.now()))?;
        let mut all =
            (self.state.all()).filter_map(|it| Some((it.number, certificate_of(it).ok()?)));
        all.find(|(_, issuer)| identity.leaf().names_as_issuer(issuer))
    }

    fn has_given_up(&self) -> bool {
        self.is_key_lost || self.node.env.monotonic() >= self.wait_until
    }

    fn signer(&self) -> Option<&Authority> {
        let key = |stored: Option<&StoredAuthority>| self.keys.get(&stored?.number);
        let next = self.state.next();
        let may_use_next = match self.issuer() {
            Some((number, _)) => next.is_some_and(|it| it.number == number),
            None => self.has_given_up(),
        };
        key(self.state.active()).or(key(next).filter(|_| may_use_next))
    }

    async fn renew(&mut self) -> Result<(), ControlError> {
        let Some(signer) = self.signer() else {
            return Ok(());
        };
        let tls = &self.node.security.tls;
        let now_ms = self.node.env.now_ms();
        let lifetime_ms = i64::try_from(self.lifetime.as_millis()).unwrap_or(i64::MAX);
        let is_current = tls.identity().is_some_and(|identity| {
            let leaf = identity.leaf();
            leaf.names_as_issuer(signer.certificate())
                && leaf.hosts == self.hosts
                && !is_due(leaf.not_after, now_ms, lifetime_ms)
        });
        if is_current {
            return Ok(());
        }
        let end = now_ms.saturating_add(lifetime_ms).saturating_add(999) / 1000;
        let name = format!("laminarmq node {}", self.node.node_id);
        let issued = signer.issue(&name, &self.hosts, tls.now() - BACKDATED_SECONDS..=end);
        let (identity, pem) = issued.map_err(ControlError::refused)?;
        tls.set_identity(identity);
        let hosts = self.hosts.join(",");
        let issuer = &signer.certificate().subject;
        tracing::info!(
            hosts,
            issuer,
            expires = utc(end),
            "issued a certificate for this node"
        );
        // The file only spares the next start a new one.
        if let Err(error) = with_files(&self.node, move |files| files.write_identity(&pem)).await {
            self.file_problem.set(Some(error.to_string()));
        }
        Ok(())
    }

    fn report(&mut self) {
        let tls = &self.node.security.tls;
        let issuer = self.issuer();
        let ends = (tls.identity().map(|it| it.expiry()))
            .into_iter()
            .chain(issuer.as_ref().map(|it| it.1.not_after));
        self.node
            .metrics
            .security
            .certificate_expiry
            .set(ends.min().unwrap_or(0));
        let active = self.state.active().and_then(|it| certificate_of(it).ok());
        let when = active.and_then(|it| expiry(it.not_after, tls.now(), AUTHORITY_WARNING_SECONDS));
        self.expiry.set(when.map(|when| {
            format!("the cluster's certificate authority {when}; replace it, starting with `laminarmq cluster ca rotate`")
        }));
        let consequence = match issuer {
            Some((number, _)) if self.state.next().is_some_and(|it| it.number == number) => {
                "this node uses the next authority, which clients trust only with the current ca.pem; if the key is lost, give them \
                 that file, and run `laminarmq cluster ca activate`"
            }
            _ => {
                "this node cannot renew its certificate; if the key is lost, start its replacement with `laminarmq cluster ca rotate`"
            }
        };
        self.key_problem.set(self.missing_key(consequence));
    }

    fn missing_key(&self, consequence: &str) -> Option<String> {
        let active = self
            .state
            .active()
            .filter(|it| !self.keys.contains_key(&it.number))?;
        let path = AuthorityFiles::of(&self.node.config.data_dir).key(active);
        Some(format!(
            "no reachable node has the key of the certificate authority; start one that has it, or restore {}; {consequence}",
            path.display()
        ))
    }
}

/// A certificate is renewed when a third of `lifetime_ms` is left. If more than all of it is left, the setting was lowered or the
/// clock was set back.
fn is_due(not_after: i64, now_ms: i64, lifetime_ms: i64) -> bool {
    let left_ms = not_after.saturating_mul(1000).saturating_sub(now_ms);
    left_ms < lifetime_ms / 3 || left_ms > lifetime_ms.saturating_add(60_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_renewed_after_two_thirds_of_its_life() {
        let due = [-100, 0, 599, 601, 2000].map(|now| is_due(900, now * 1000, 900_000));
        assert_eq!(due, [true, false, false, true, true]);
    }
}
