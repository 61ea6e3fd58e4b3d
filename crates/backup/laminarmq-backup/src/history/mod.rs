//! What needs only the store and the key: lists, restores and expiry.

pub(crate) mod check;
pub(crate) mod damage;
pub(crate) mod download;
pub(crate) mod expiry;
pub(crate) mod folder;
mod gaps;
pub(crate) mod inventory;
pub(crate) mod others;
pub(crate) mod points;
pub(crate) mod removal;
pub(crate) mod replay;
mod suspects;
