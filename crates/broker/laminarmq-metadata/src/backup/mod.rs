//! What the metadata does for a backup: it stores the claims, and describes the topics (`docs/adr/0042-backups.md`).

pub(crate) mod codec;
mod layout;
