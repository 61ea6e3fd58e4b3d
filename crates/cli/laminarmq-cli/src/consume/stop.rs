//! Events that stop a reader: Ctrl-C, SIGTERM, and a closed output pipe.

use laminarmq_text::failure::Failure;
use laminarmq_text::output::closed_pipe::ClosedPipe;

use crate::interrupt::Interrupt;

#[derive(Debug)]
pub(super) struct StopSignal {
    interrupt: Interrupt,
    pipe: ClosedPipe,
}

impl StopSignal {
    /// Installs the handlers: from now on signals do not terminate the process.
    pub(super) fn listen() -> Result<Self, Failure> {
        Ok(Self {
            interrupt: Interrupt::listen()?,
            pipe: ClosedPipe::watch(),
        })
    }

    /// Returns after a signal. Cancel safe.
    pub(super) async fn signal(&mut self) {
        self.interrupt.wait().await;
    }

    /// Returns `Ok` after a signal, and [`Failure::ClosedPipe`] when the reader of stdout has closed
    /// the pipe. Cancel safe.
    pub(super) async fn wait(&mut self) -> Result<(), Failure> {
        tokio::select! {
            () = self.interrupt.wait() => Ok(()),
            () = self.pipe.wait() => Err(Failure::ClosedPipe),
        }
    }
}
