//! Logins, authorization, quotas and the audit log, and the requests that administer them.

pub(crate) mod access;
pub(crate) mod acls;
pub(crate) mod administration;
pub(crate) mod audit;
pub(crate) mod authorities;
pub(crate) mod certificates;
pub(crate) mod denials;
pub(crate) mod explain;
pub(crate) mod limits;
pub(crate) mod logins;
pub(crate) mod quotas;
pub(crate) mod throttles;
pub(crate) mod tokens;
pub(crate) mod users;

use crate::config::{AclMode, BrokerConfig};
use crate::net::tls::ServerTls;
use laminarmq_core::access::{Authorizer, Enforcement};
use std::sync::Arc;

/// What all connections of a node share.
#[derive(Debug)]
pub(crate) struct Security {
    pub(crate) tls: Arc<ServerTls>,
    pub(crate) logins: logins::Logins,
    pub(crate) authorizer: Authorizer,
    pub(crate) throttles: throttles::Throttles,
    pub(crate) audit: audit::Audit,
}

impl Security {
    /// The error names the setting, and says what to do.
    pub(crate) fn new(config: &BrokerConfig, tls: Arc<ServerTls>) -> Result<Self, String> {
        let enforcement = match (config.has_logins(), config.security.acl_mode) {
            (false, _) => Enforcement::Off,
            (true, AclMode::Log) => Enforcement::Log,
            (true, AclMode::Enforce) => Enforcement::Enforce,
        };
        Ok(Self {
            tls,
            logins: logins::Logins::new(&config.security)?,
            authorizer: Authorizer::new(enforcement, config.security.super_users.clone()),
            throttles: throttles::Throttles::new(&config.limits),
            audit: audit::Audit::new(config),
        })
    }
}
