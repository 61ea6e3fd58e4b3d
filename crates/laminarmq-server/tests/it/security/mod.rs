//! Secured brokers and the commands for them.

mod access;
mod administration;
mod certificates;
mod common;
mod logins;
mod nodes;
mod quotas;
mod serve;
