//! Limits of logins, of TLS, and of the trust between nodes.

pub(crate) mod logins;
pub(crate) mod nodes;
