//! Limits of requests about users and ACLs.
