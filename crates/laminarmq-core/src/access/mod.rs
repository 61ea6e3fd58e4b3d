//! The authorizer: decides by the ACLs what a principal may do.

mod principal;

pub use principal::Principal;
