//! Keeps the node's certificate and the authorities of its clients current, and warns before they expire.

mod health;
mod hosts;
mod managed;
mod notice;
mod reload;

pub(crate) use health::findings;
pub use managed::Managed;
pub use reload::watch_files;
