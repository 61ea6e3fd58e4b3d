//! Tells callers about the failure of appends that they have not awaited.
//!
//! An append that fails takes all queued ones with it. If a future of those does not return the error, the failure is *announced*:
//!
//! ```text
//! no append is accepted until a call has returned the error
//! no append through a handle whose own append has failed is accepted until a call of that handle has returned it
//! each handle returns it once, at the latest from its next flush or close
//! ```

use std::sync::{Arc, Mutex};

use super::error::Error;
use super::pending::Receiver;
use super::process::lock;

/// The number of failures that have been announced. All appends that fail belong to the generation in which they were accepted.
pub(super) type Generation = u64;

/// What one handle has been told. It is locked only while the queue is.
#[derive(Default)]
pub(super) struct Witness(Mutex<Knowledge>);

#[derive(Default)]
struct Knowledge {
    told: Generation,
    last_append: Option<(Generation, Receiver<u64>)>,
}

#[derive(Default)]
pub(super) struct Failures {
    generation: Generation,
    /// The failed appends of this generation whose future has not returned its error.
    unawaited: usize,
    latest: Option<Error>,
}

impl Failures {
    pub(super) fn generation(&self) -> Generation {
        self.generation
    }

    /// A new handle is not told of what was announced before it existed.
    pub(super) fn new_witness(&self) -> Arc<Witness> {
        Arc::new(Witness(Mutex::new(Knowledge {
            told: self.generation,
            last_append: None,
        })))
    }

    pub(super) fn accepted(&self, witness: &Witness, result: &Receiver<u64>) {
        lock(&witness.0).last_append = Some((self.generation, result.clone()));
    }

    pub(super) fn failed(&mut self, appends: usize, error: &Error) {
        self.unawaited += appends;
        self.latest = Some(error.clone());
    }

    /// The future of an append has returned its error.
    pub(super) fn awaited(&mut self, accepted_in: Generation) {
        if accepted_in == self.generation {
            self.unawaited = self.unawaited.saturating_sub(1);
        }
    }

    /// A failure that no call has returned.
    pub(super) fn unannounced(&self) -> Option<&Error> {
        self.latest.as_ref().filter(|_| self.unawaited > 0)
    }

    /// Fails if a further append through the handle could follow a lost one without its caller's knowledge.
    pub(super) fn check_append(&mut self, witness: &Witness) -> Result<(), Error> {
        let has_lost_own = || {
            let last_append = &lock(&witness.0).last_append;
            last_append.as_ref().is_some_and(|(generation, result)| {
                *generation < self.generation && !result.has_succeeded()
            })
        };
        if self.unawaited > 0 || (self.generation > 0 && has_lost_own()) {
            return self.report(witness);
        }
        Ok(())
    }

    /// Returns a failure that the handle has not been told of.
    pub(super) fn report(&mut self, witness: &Witness) -> Result<(), Error> {
        if std::mem::take(&mut self.unawaited) > 0 {
            self.generation += 1;
        }
        let mut knowledge = lock(&witness.0);
        if knowledge.told == self.generation {
            return Ok(());
        }
        knowledge.told = self.generation;
        // An append that was accepted after the announcement can still fail.
        (knowledge.last_append).take_if(|(generation, _)| *generation < self.generation);
        Err(self.latest.clone().expect("a failure has its error"))
    }
}
