//! The share of the disk's time that background work may use (ADR 0040).
//!
//! Such work runs in steps of about a millisecond, and pays for each with a pause. Time is the unit, because it needs no setting for
//! the speed of the disk, and because a step takes longer while clients use it. No lock is held during a step, so one that hangs stops no
//! other work.

use crate::base::env::Env;
use crate::limits::{
    BACKGROUND_PAUSE_MAX, BACKGROUND_PAUSES_PER_WORK, BACKGROUND_PAUSES_PER_WORK_MAX,
    CATCH_UP_FACTOR,
};
use std::sync::Mutex;
use std::time::Duration;

/// How much of the disk some work may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// It shares the budget with all other work.
    Normal,
    /// It has short pauses, at the expense of normal work.
    Behind,
    /// It has none: the disk or the journal is filling up.
    Critical,
}

/// See the module documentation.
#[derive(Debug)]
pub struct DiskBudget {
    env: Env,
    /// The time at which all steps so far are paid for.
    paid_at: Mutex<Duration>,
}

impl DiskBudget {
    pub fn new(env: Env) -> Self {
        Self {
            env,
            paid_at: Mutex::default(),
        }
    }

    pub fn now(&self) -> Duration {
        self.env.monotonic()
    }

    /// Counts a step that ends now, and returns the pause before the next one.
    #[must_use]
    pub fn charge(&self, began: Duration, urgency: Urgency) -> Duration {
        self.charge_until(began, self.now(), urgency)
    }

    /// As [`Self::charge`], and blocks for the pause.
    pub fn pause_after(&self, began: Duration, urgency: Urgency) {
        std::thread::park_timeout(self.charge(began, urgency));
    }

    fn charge_until(&self, began: Duration, now: Duration, urgency: Urgency) -> Duration {
        let work = now.saturating_sub(began);
        let own_pause = work * BACKGROUND_PAUSES_PER_WORK;
        let mut paid_at = self.paid_at.lock().expect("no holder panics");
        *paid_at = (began.max(*paid_at) + work + own_pause).min(now + BACKGROUND_PAUSE_MAX);
        let pause_max = match urgency {
            Urgency::Normal => work * BACKGROUND_PAUSES_PER_WORK_MAX,
            Urgency::Behind => own_pause / CATCH_UP_FACTOR,
            Urgency::Critical => Duration::ZERO,
        };
        paid_at.saturating_sub(now).min(pause_max)
    }
}

#[cfg(test)]
mod tests {
    use super::Urgency::{Behind, Critical, Normal};
    use super::*;

    /// The percentage of a simulated minute in which each worker runs, with steps of a millisecond.
    fn shares<const N: usize>(workers: [Urgency; N]) -> [u32; N] {
        let (budget, step) = (DiskBudget::new(Env::system()), Duration::from_millis(1));
        let (mut next, mut steps) = ([Duration::ZERO; N], [0; N]);
        while let Some(it) = (0..N)
            .filter(|it| next[*it].as_secs() < 60)
            .min_by_key(|it| next[*it])
        {
            next[it] += step + budget.charge_until(next[it], next[it] + step, workers[it]);
            steps[it] += 1;
        }
        steps.map(|count| (count + 300) / 600)
    }

    #[test]
    fn all_normal_work_shares_half_of_the_time() {
        assert_eq!(shares([Normal]), [50]);
        assert_eq!(shares([Normal; 3]), [17; 3]);
    }

    #[test]
    fn urgent_work_has_priority_and_starves_no_other() {
        assert_eq!(shares([Normal, Behind]), [11, 75]);
        assert_eq!(shares([Normal, Critical]), [11, 100]);
    }

    #[test]
    fn step_that_hung_leaves_no_long_debt() {
        let (budget, ms) = (DiskBudget::new(Env::system()), Duration::from_millis);
        assert_eq!(
            budget.charge_until(ms(0), ms(60_000), Normal),
            BACKGROUND_PAUSE_MAX
        );
        assert_eq!(budget.charge_until(ms(61_000), ms(61_002), Normal), ms(2));
    }
}
