//! Logins, authorization, quotas and the audit log, and the requests that administer them.

pub(crate) mod access;
pub(crate) mod acls;
pub(crate) mod administration;
pub(crate) mod audit;
pub(crate) mod authorities;
pub(crate) mod explain;
pub(crate) mod logins;
pub(crate) mod quotas;
mod setup;
pub(crate) mod throttles;
pub(crate) mod tokens;
pub(crate) mod users;

use crate::net::tls::ServerTls;
use laminarmq_core::access::Authorizer;
pub(crate) use setup::Setup;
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
    pub(crate) fn new(setup: Setup<'_>, tls: Arc<ServerTls>) -> Result<Self, String> {
        Ok(Self {
            tls,
            logins: logins::Logins::new(setup)?,
            authorizer: setup.authorizer(),
            throttles: throttles::Throttles::new(setup)?,
            audit: audit::Audit::new(setup)?,
        })
    }
}
