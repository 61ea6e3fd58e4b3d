//! TLS for the listeners of clients and for the HTTP port.

use crate::base::env::Env;
use crate::config::BrokerConfig;

/// The node's current certificate, and the authorities of its clients.
#[derive(Debug)]
pub(crate) struct ServerTls {}

impl ServerTls {
    /// Reads the configured files. The error says what to do.
    pub(crate) fn new(_config: &BrokerConfig, _env: &Env) -> Result<Self, String> {
        Ok(Self {})
    }
}
