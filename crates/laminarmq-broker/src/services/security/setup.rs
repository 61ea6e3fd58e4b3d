//! What the parts of the node's security are made from.

use crate::base::env::Env;
use crate::config::{AclMode, BrokerConfig, Memory};
use crate::metrics::Metrics;
use laminarmq_core::access::{Authorizer, Enforcement};
use std::sync::Arc;

/// The data directory is open and locked.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Setup<'a> {
    pub(crate) config: &'a BrokerConfig,
    pub(crate) env: &'a Env,
    pub(crate) memory: &'a Memory,
    pub(crate) metrics: &'a Arc<Metrics>,
}

impl Setup<'_> {
    pub(super) fn authorizer(self) -> Authorizer {
        let security = &self.config.security;
        let enforcement = match (self.config.has_logins(), security.acl_mode) {
            (false, _) => Enforcement::Off,
            (true, AclMode::Log) => Enforcement::Log,
            (true, AclMode::Enforce) => Enforcement::Enforce,
        };
        Authorizer::new(enforcement, security.super_users.clone())
    }
}
