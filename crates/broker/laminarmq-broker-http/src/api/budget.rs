//! How requests take the memory for their bodies, from the same budgets as those of Kafka's protocol.

use super::call::Call;
use super::problem::Problem;
use bytes::Bytes;
use laminarmq_broker_node::base::budget::Reservation;
use laminarmq_broker_node::limits::api::MEMORY_WAIT_MAX;
use tokio::time::timeout;

pub(super) async fn in_time<F: Future>(taking: F) -> Result<F::Output, Problem> {
    let result = timeout(MEMORY_WAIT_MAX, taking).await;
    result.map_err(|_| Problem::busy())
}

/// Takes memory for work on a body that has arrived, until the reservation has at least this size.
pub(super) async fn grow_to(memory: &mut Reservation, bytes: usize) -> Result<(), Problem> {
    let growing = async {
        while memory.bytes() < bytes {
            memory.grow(bytes - memory.bytes()).await;
        }
    };
    in_time(growing).await
}

impl Call {
    /// Takes memory for a read. It pays for the fetches of this call too.
    pub(super) async fn reserve(&self, bytes: usize) -> Result<Reservation, Problem> {
        in_time(self.accounts.responses.take(bytes)).await
    }

    /// As [`hold`], for a response that has no memory yet.
    pub(super) fn hold(&self, bytes: Vec<u8>) -> Bytes {
        hold(bytes, self.accounts.responses.empty())
    }
}

/// Returns bytes that count against the budget until they are sent.
pub(super) fn hold(mut bytes: Vec<u8>, mut memory: Reservation) -> Bytes {
    bytes.shrink_to_fit();
    memory.resize(bytes.len());
    Bytes::from_owner(Held {
        bytes,
        _memory: memory,
    })
}

struct Held {
    bytes: Vec<u8>,
    _memory: Reservation,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
