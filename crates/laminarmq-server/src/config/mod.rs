//! The settings of `serve`, from flags, environment, file, Kafka's settings and defaults, in this order of precedence.
//!
//! One table ([`settings::SETTINGS`]) defines the flags and their help, the names of the environment
//! variables, the keys of the file, the types and bounds, the output of `config show`, and the
//! documentation. A value is validated where it is read, and an error names its source. An unknown key is an error.

mod cluster;
mod critical;
pub(crate) mod file;
pub(crate) mod flags;
mod home;
mod kafka;
pub(crate) mod layers;
mod listeners;
pub(crate) mod log_filter;
mod log_names;
mod origins;
pub(crate) mod reference;
mod secret_path;
mod security;
pub(crate) mod setting;
pub(crate) mod settings;
mod sources;
mod topics;
mod variables;

pub(crate) use flags::ServeFlags;
pub(crate) use layers::Resolved;
pub(crate) use log_filter::LogFilter;
pub(crate) use settings::{LogFormat, ServeSettings};
