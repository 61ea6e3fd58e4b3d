//! Access to data directories. It needs the code of the broker, on which this crate does not depend, so the binary provides it.

use std::sync::OnceLock;

use laminarmq_text::failure::Failure;

use crate::RecoverArgs;
use crate::local_login::SecurityDir;

static PROVIDED: OnceLock<DataDirs> = OnceLock::new();

#[derive(Debug, Clone, Copy)]
pub struct DataDirs {
    /// Runs `cluster recover`.
    pub recover: fn(&RecoverArgs) -> Result<(), Failure>,
    /// Reads the settings of `serve`, to find the brokers that may run on this machine.
    pub security_dirs: fn() -> Vec<SecurityDir>,
}

impl DataDirs {
    /// Must be called once, before a command runs.
    pub fn provide(self) {
        PROVIDED.set(self).expect("a process runs one command");
    }
}

pub(crate) fn get() -> &'static DataDirs {
    PROVIDED.get().expect("the binary provides them first")
}
