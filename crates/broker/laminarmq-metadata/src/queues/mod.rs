//! The configs of queues and share groups (`docs/adr/0041-queues.md`).

pub(crate) mod former_names;
pub(crate) mod rules;
pub mod schedules;
pub mod settings;
pub mod share_settings;
