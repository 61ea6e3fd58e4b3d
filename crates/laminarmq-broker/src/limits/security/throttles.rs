//! Limits of quotas and the audit log.
