//! Logins, authorization, quotas and the audit log, and the requests that administer them.

pub mod access;
pub mod acls;
pub mod administration;
pub mod audit;
pub(crate) mod authorities;
pub mod certificates;
pub mod denials;
pub mod explain;
pub mod limits;
pub mod logins;
pub(crate) mod passwords;
pub mod quotas;
pub mod removed_users;
pub mod rights;
pub mod throttles;
pub mod tokens;
pub mod users;

use laminarmq_broker_node::config::{AclMode, BrokerConfig};
use laminarmq_broker_node::net::tls::ServerTls;
use laminarmq_metadata::access::{Authorizer, Enforcement};
use std::sync::Arc;

/// What all connections of a node share.
#[derive(Debug)]
pub struct Security {
    pub tls: Arc<ServerTls>,
    pub logins: logins::Logins,
    pub(crate) authorizer: Authorizer,
    pub throttles: throttles::Throttles,
    pub audit: audit::Audit,
}

impl Security {
    /// The error names the setting, and says what to do.
    pub fn new(config: &BrokerConfig, tls: Arc<ServerTls>) -> Result<Self, String> {
        let enforcement = match (config.has_logins(), config.security.acl_mode) {
            (false, _) => Enforcement::Off,
            (true, AclMode::Log) => Enforcement::Log,
            (true, AclMode::Enforce | AclMode::AllowIfNone) => Enforcement::Enforce,
        };
        let mut authorizer = Authorizer::new(enforcement, config.security.super_users.clone());
        if config.security.acl_mode == AclMode::AllowIfNone {
            authorizer.allow_resources_without_acls();
        }
        Ok(Self {
            tls,
            logins: logins::Logins::new(&config.security)?,
            authorizer,
            throttles: throttles::Throttles::default(),
            audit: audit::Audit::new(config),
        })
    }
}
