//! Starts and stops a node.
//!
//! ```text
//! startup:   bind ports -> serve HTTP -> lock the data directory -> (connect to other nodes) -> start shards and
//!            flusher -> replay and migrate metadata -> open partitions -> listen, ready
//! shutdown:  not ready -> accept no connections and requests -> complete pending requests -> stop groups ->
//!            stop controller -> close the logs -> stop flusher -> disconnect from other nodes ->
//!            unlock the data directory -> close the HTTP port
//! ```

mod background;
mod blocking;
mod broker;
mod discovery;
mod error;
mod ports;
mod running;
mod secured;
mod security;
mod temporary;
mod threads;
mod topics;

pub use broker::Broker;
pub use error::StartError;
pub use running::Running;
pub use temporary::{TempBroker, temporary_data_dir};
