//! Secured brokers and the commands for them.

#![allow(clippy::unwrap_used, reason = "this is test code")]

mod access;
mod administration;
mod certificates;
mod logins;
mod nodes;
mod quotas;
mod serve;
