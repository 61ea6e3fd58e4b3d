//! The coordinators of groups and of transactions, which share one thread.

mod groups;
mod handle;
mod interface;
mod service;
mod transactions;

pub(crate) use handle::{GroupsHandle, ServiceRequest};
pub(crate) use interface::CoordinatorWiring;
pub(crate) use service::CoordinatorService;
pub(crate) use transactions::TransactionRequest;
