//! What health says about the file of `serve --apply`. The binary applies that file, as a client of its own node.

use laminarmq_control::health::{Finding, Kind, Severity};
use std::sync::{Arc, Mutex, PoisonError};

#[derive(Debug, Clone, Default)]
pub struct StartFile(Arc<Mutex<Option<Finding>>>);

impl StartFile {
    /// Until [`Self::finish`], the node is not healthy, so that clients which wait for its health find their topics.
    pub fn begin(&self) {
        let finding = Finding::new(
            Kind::UnappliedFile,
            "the file of --apply is being applied",
            "wait",
        );
        self.set(Some(finding.with_severity(Severity::Problem)));
    }

    /// The reminder names no change, because a caller may lack the right to see its topic.
    pub fn finish(&self, is_complete: bool) {
        self.set((!is_complete).then(|| {
            Finding::new(
                Kind::UnappliedFile,
                "at its start, the node has skipped changes of the file of --apply",
                "see its log, and run `laminarmq apply` with that file; the next start checks again",
            )
        }));
    }

    pub(super) fn finding(&self) -> Option<Finding> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    fn set(&self, finding: Option<Finding>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = finding;
    }
}
