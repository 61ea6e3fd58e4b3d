//! Lists and changes quotas.
