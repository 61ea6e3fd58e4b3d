//! Limits of logins, certificates, ACLs, quotas and the audit log.

pub(crate) mod administration;
pub(crate) mod certificates;
pub(crate) mod logins;
pub(crate) mod nodes;
pub(crate) mod throttles;
