//! The thread of the raft-state file. It saves all pending states with one write and one sync.

use super::jobs::{Forget, StateJob};
use super::shared::Shared;
use laminarmq_replica::{RaftStateFile, StateFs};

pub(super) fn run<F: StateFs>(shared: &Shared, mut file: RaftStateFile<F>) {
    let probe = shared.router.disk.probe("saving raft-state", None);
    let metrics = &shared.metrics;
    loop {
        let jobs = shared.states.pop_all();
        if jobs.is_empty() {
            return;
        }
        let mut saved = Vec::new();
        let mut states = Vec::new();
        let mut forgets = Vec::new();
        let mut waiting = Vec::new();
        for job in jobs {
            match job {
                StateJob::Save(mut it) => {
                    states.extend(it.job.state.take());
                    saved.push(it);
                }
                StateJob::SaveClosed(closed, done) => {
                    states.extend(closed);
                    waiting.push(done);
                }
                StateJob::Forget(forget) => forgets.push(forget),
            }
        }
        if !states.is_empty() {
            let began = metrics.now();
            let groups = states.len();
            let result = probe.during(|| file.save(states));
            if let Err(error) = &result {
                saved.iter_mut().for_each(|it| it.job.fail(error.clone()));
            }
            for done in waiting {
                let _ = done.send(result.clone());
            }
            metrics.flush.saved(groups, metrics.since(began));
        }
        shared.pass_on(saved);
        for Forget { groups, done } in forgets {
            if let Err(error) = probe.during(|| file.remove(groups)) {
                // If the file is poisoned, the next save fails. A group that was not removed is harmless.
                tracing::error!(%error, "cannot remove deleted partitions from raft-state");
            }
            let _ = done.send(());
        }
    }
}
