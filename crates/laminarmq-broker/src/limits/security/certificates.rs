//! Limits of certificates and their files.
