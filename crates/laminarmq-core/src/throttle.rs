//! Throttles clients that exceed their quotas.
