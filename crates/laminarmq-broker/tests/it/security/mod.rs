//! TLS, logins, ACLs and quotas.

mod access;
mod administration;
mod audit;
mod certificates;
mod common;
mod logins;
mod nodes;
mod quotas;
