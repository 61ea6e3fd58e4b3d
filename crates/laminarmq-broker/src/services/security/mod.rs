//! Logins, authorization, quotas and the audit log, and the requests that administer them.

pub(crate) mod access;
pub(crate) mod acls;
pub(crate) mod administration;
pub(crate) mod audit;
pub(crate) mod authorities;
pub(crate) mod explain;
pub(crate) mod logins;
pub(crate) mod quotas;
pub(crate) mod throttles;
pub(crate) mod tokens;
pub(crate) mod users;

use crate::base::env::Env;
use crate::config::{BrokerConfig, Memory};
use crate::metrics::Metrics;
use crate::net::tls::ServerTls;
use std::sync::Arc;

/// What all connections of a node share.
#[derive(Debug)]
pub(crate) struct Security {
    pub(crate) tls: Arc<ServerTls>,
    pub(crate) logins: logins::Logins,
    pub(crate) access: access::Access,
    pub(crate) throttles: throttles::Throttles,
    pub(crate) audit: audit::Audit,
}

/// What the parts of [`Security`] are made from. The data directory is open and locked.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Setup<'a> {
    pub(crate) config: &'a BrokerConfig,
    pub(crate) env: &'a Env,
    pub(crate) memory: &'a Memory,
    pub(crate) metrics: &'a Arc<Metrics>,
}

impl Security {
    /// The error names the setting, and says what to do.
    pub(crate) fn new(setup: Setup<'_>, tls: Arc<ServerTls>) -> Result<Self, String> {
        Ok(Self {
            tls,
            logins: logins::Logins::new(setup)?,
            access: access::Access::new(setup)?,
            throttles: throttles::Throttles::new(setup)?,
            audit: audit::Audit::new(setup)?,
        })
    }
}
