//! A disk whose syncs do not return: `strace` delays them.

use std::process::{Child, Command};

use laminarmq_testkit::{Deadline, eventually};

use super::WAIT_SECONDS;

/// The syncs continue when this is dropped.
pub(super) struct HungDisk(Child);

impl HungDisk {
    pub(super) fn of_process(pid: u32) -> Self {
        let mut strace = Command::new("strace");
        strace
            .args(["-f", "-q", "-o", "/dev/null", "-e", "trace=fdatasync,fsync"])
            .args(["-e", "inject=fdatasync,fsync:delay_enter=600s"])
            .args(["-p", &pid.to_string()]);
        let mut hung = Self(strace.spawn().expect("strace is installed"));
        let tracer = format!("TracerPid:\t{}\n", hung.0.id());
        eventually("strace attaches", Deadline::seconds(WAIT_SECONDS), || {
            let exit = hung.0.try_wait().expect("a child can be waited for");
            assert_eq!(exit, None, "strace cannot trace the broker");
            let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
            status.contains(&tracer).then_some(())
        });
        hung
    }
}

impl Drop for HungDisk {
    fn drop(&mut self) {
        // It may have exited already.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}
