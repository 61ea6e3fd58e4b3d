//! Limits of certificates, ACLs, quotas and the audit log.

pub(crate) mod administration;
pub(crate) mod certificates;
pub(crate) mod throttles;
