//! The threads of a store. They are its own, so that a store that hangs delays neither clients nor a shutdown.

use crate::error::OpenError;
use crate::limits::REQUESTS_MAX;
use crate::location::Location;
use laminarmq_backup::StoreError;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

pub(crate) struct Threads {
    pub(crate) location: Location,
    /// Set until the drop.
    runtime: Option<Runtime>,
}

impl Threads {
    pub(crate) fn start(location: &Location) -> Result<Self, OpenError> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .max_blocking_threads(REQUESTS_MAX)
            .thread_name("bucket")
            .enable_time()
            .build();
        Ok(Self {
            location: location.clone(),
            runtime: Some(runtime.map_err(|error| OpenError::Other(error.to_string()))?),
        })
    }

    /// The request ends if the result is dropped.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        request: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, StoreError> {
        let mut task = JoinSet::new();
        task.spawn_on(request, self.runtime().handle());
        self.join(task).await
    }

    /// The request does not begin if the result is dropped before.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        &self,
        request: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, StoreError> {
        let mut task = JoinSet::new();
        task.spawn_blocking_on(request, self.runtime().handle());
        self.join(task).await
    }

    fn runtime(&self) -> &Runtime {
        self.runtime.as_ref().expect("not dropped")
    }

    async fn join<T: 'static>(&self, mut task: JoinSet<T>) -> Result<T, StoreError> {
        let ended = task.join_next().await.expect("it has a task");
        ended.map_err(|error| {
            StoreError::Permanent(format!(
                "a request to {} has failed: {error}",
                self.location
            ))
        })
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
