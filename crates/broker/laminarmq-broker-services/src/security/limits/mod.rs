//! Limits of certificates, ACLs, quotas and the audit log.

pub mod administration;
pub mod certificates;
pub mod throttles;
