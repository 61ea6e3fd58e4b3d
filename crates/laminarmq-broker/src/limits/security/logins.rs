//! Limits of connections that have not logged in.
