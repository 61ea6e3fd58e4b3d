//! The coordinators of groups and of transactions, which share one thread.

mod groups;
mod handle;
mod interface;
mod service;
mod transactions;

pub use handle::{GroupsHandle, ServedGroups, ServiceRequest};
pub use interface::CoordinatorWiring;
pub use service::CoordinatorService;
pub use transactions::TransactionRequest;
