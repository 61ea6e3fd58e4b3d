//! The limit of connections from one IP address, over all listeners.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};

#[derive(Debug)]
pub struct PerAddress {
    limit: usize,
    /// Only addresses with open connections.
    counts: Mutex<HashMap<IpAddr, usize>>,
}

/// Counts a connection until it is dropped.
#[derive(Debug)]
pub struct Counted {
    address: IpAddr,
    table: Arc<PerAddress>,
}

impl PerAddress {
    pub fn new(limit: Option<usize>) -> Arc<Self> {
        Arc::new(Self {
            limit: limit.unwrap_or(usize::MAX),
            counts: Mutex::default(),
        })
    }

    /// `None` if the address is at its limit.
    pub fn count(self: &Arc<Self>, address: IpAddr) -> Option<Counted> {
        let mut counts = self.counts();
        let address = address.to_canonical();
        let count = counts.get(&address).copied().unwrap_or(0);
        (count < self.limit).then(|| {
            counts.insert(address, count + 1);
            let table = Arc::clone(self);
            Counted { address, table }
        })
    }

    fn counts(&self) -> MutexGuard<'_, HashMap<IpAddr, usize>> {
        self.counts.lock().expect("no holder panics")
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let mut counts = self.table.counts();
        if let Some(count @ 2..) = counts.remove(&self.address) {
            counts.insert(self.address, count - 1);
        }
    }
}
