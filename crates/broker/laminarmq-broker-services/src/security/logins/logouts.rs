//! The sessions that were ended before they expired. A session is known by its user and its expiry.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Mutex, MutexGuard};

/// A further logout also ends the user's sessions that are older than all of these.
const LOGOUTS_OF_USER_MAX: usize = 64;
/// Beyond this, the logout of another user only removes the cookie.
const USERS_MAX: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct Logouts(Mutex<HashMap<String, Ended>>);

#[derive(Debug, Default)]
struct Ended {
    expiries: BTreeSet<i64>,
    all_up_to: i64,
}

impl Logouts {
    fn lock(&self) -> MutexGuard<'_, HashMap<String, Ended>> {
        self.0.lock().expect("no holder panics")
    }

    pub(super) fn insert(&self, user: String, expires_ms: i64, now_ms: i64) {
        let mut users = self.lock();
        users.retain(|_, ended| ended.expiries.last() > Some(&now_ms));
        if users.len() >= USERS_MAX && !users.contains_key(&user) {
            return;
        }
        let ended = users.entry(user).or_default();
        ended.expiries.insert(expires_ms);
        if ended.expiries.len() > LOGOUTS_OF_USER_MAX
            && let Some(oldest) = ended.expiries.pop_first()
        {
            ended.all_up_to = ended.all_up_to.max(oldest);
        }
    }

    pub(super) fn contains(&self, user: &str, expires_ms: i64) -> bool {
        self.lock().get(user).is_some_and(|ended| {
            expires_ms <= ended.all_up_to || ended.expiries.contains(&expires_ms)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_logouts_take_bounded_memory_and_revive_no_session() {
        let logouts = Logouts::default();
        for expires_ms in 1..=1000 {
            logouts.insert("shop".to_owned(), expires_ms, 0);
        }
        assert_eq!(logouts.lock()["shop"].expiries.len(), LOGOUTS_OF_USER_MAX);
        assert!((1..=1000).all(|expires_ms| logouts.contains("shop", expires_ms)));
        assert!(!logouts.contains("shop", 1001));
        assert!(!logouts.contains("other", 1));

        logouts.insert("other".to_owned(), 2000, 1000);
        assert!(!logouts.lock().contains_key("shop"));
    }
}
