//! TLS, logins, ACLs and quotas.

mod access;
mod administration;
mod audit;
mod certificates;
mod common;
mod http;
mod logins;
mod nodes;
mod quotas;
mod startup;
