//! Limits of logins, of TLS, and of the trust between nodes.

pub mod logins;
pub(crate) mod nodes;
