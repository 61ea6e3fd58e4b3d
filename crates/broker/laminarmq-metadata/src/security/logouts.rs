//! The sessions of browsers that were ended before they expired. A session is known by its user and its expiry.
//!
//! No limit revives a session: beyond that of a user, older sessions end too, and beyond that of all users, a logout is rejected.

use super::SecurityRejection;
use crate::codec::{CommandError, Decoder, Encoder};
use laminarmq_replica::wire::Decode;
use std::collections::{BTreeMap, BTreeSet};

/// Once a user has this many, the earliest expiry also stands for all sessions that expire before it.
const LOGOUTS_OF_USER_MAX: usize = 64;
/// With names of up to 1 KiB, all logouts take at most 7 MB.
const LOGOUT_USERS_MAX: usize = 4096;

const END: u8 = 1;

/// Ends sessions of one user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Logout {
    /// The principal, such as `User:shop`.
    pub user: String,
    /// In milliseconds since the epoch.
    pub expiries: BTreeSet<i64>,
    /// The users whose ended sessions have all expired by this time are forgotten. Snapshots have 0.
    pub now_ms: i64,
}

/// The expiries of the ended sessions, by principal.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Logouts(BTreeMap<String, BTreeSet<i64>>);

impl Logouts {
    pub fn contains(&self, user: &str, expires_ms: i64) -> bool {
        self.0.get(user).is_some_and(|ended| {
            let is_full = ended.len() == LOGOUTS_OF_USER_MAX;
            ended.contains(&expires_ms) || (is_full && Some(&expires_ms) < ended.first())
        })
    }

    pub fn apply(&mut self, logout: Logout) -> Result<(), SecurityRejection> {
        let is_needed = |ended: &BTreeSet<i64>| ended.last() > Some(&logout.now_ms);
        if self.0.len() >= LOGOUT_USERS_MAX
            && !self.0.contains_key(&logout.user)
            && self.0.values().all(is_needed)
        {
            return Err(SecurityRejection::Conflict(
                "too many users have logged out recently",
            ));
        }
        let ended = self.0.entry(logout.user).or_default();
        ended.extend(logout.expiries);
        while ended.len() > LOGOUTS_OF_USER_MAX {
            ended.pop_first();
        }
        self.0.retain(|_, ended| is_needed(ended));
        Ok(())
    }

    pub(super) fn snapshot(&self) -> impl Iterator<Item = Logout> {
        self.0.iter().map(|(user, expiries)| Logout {
            user: user.clone(),
            expiries: expiries.clone(),
            now_ms: 0,
        })
    }
}

impl Logout {
    pub(super) fn encode(&self, out: &mut Encoder) {
        out.kind(END).text(&self.user);
        out.count(self.expiries.len());
        for expires_ms in &self.expiries {
            out.u64(expires_ms.cast_unsigned());
        }
        out.u64(self.now_ms.cast_unsigned());
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Result<Self, CommandError> {
        if input.u8()? != END {
            return Err(CommandError::Field("logout command"));
        }
        Ok(Self {
            user: input.text()?,
            expiries: input.list(|item| Ok(item.u64()?.cast_signed()))?,
            now_ms: input.u64()?.cast_signed(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::acls::tests::from_hex;
    use crate::{SecurityCommand, SecurityState};

    fn logout(user: &str, expires_ms: i64, now_ms: i64) -> Logout {
        Logout {
            user: user.to_owned(),
            expiries: [expires_ms].into(),
            now_ms,
        }
    }

    #[test]
    fn a_logout_keeps_its_format() {
        let bytes = from_hex("06 01 0100 75 01000000 0900000000000000 0700000000000000");
        let command = SecurityCommand::Logout(logout("u", 9, 7));
        let mut out = Encoder(Vec::new());
        command.encode(&mut out);
        assert_eq!(out.0, bytes);
        assert_eq!(SecurityCommand::decode(&mut Decoder(&bytes)), Ok(command));
    }

    #[test]
    fn many_logouts_take_bounded_space_and_a_checkpoint_revives_no_session() {
        let mut state = SecurityState::default();
        for expires_ms in 1..=1000 {
            let command = SecurityCommand::Logout(logout("shop", expires_ms, 0));
            state.apply(command).unwrap();
        }
        let mut out = Encoder(Vec::new());
        state.encode(&mut out);
        let logouts = SecurityState::decode(&mut Decoder(&out.0)).unwrap().logouts;
        assert_eq!(logouts, state.logouts);
        assert_eq!(logouts.0["shop"].len(), LOGOUTS_OF_USER_MAX);
        assert!((1..=1000).all(|expires_ms| logouts.contains("shop", expires_ms)));
        assert!(!logouts.contains("shop", 1001));
        assert!(!logouts.contains("other", 1));
    }

    #[test]
    fn the_logout_of_one_user_too_many_is_rejected_until_the_others_expire() {
        let users = (0..LOGOUT_USERS_MAX).map(|number| (number.to_string(), [100].into()));
        let mut logouts = Logouts(users.collect());
        assert!(logouts.apply(logout("shop", 200, 99)).is_err());
        assert_eq!(logouts.apply(logout("0", 99, 98)), Ok(()));
        assert_eq!(logouts.apply(logout("shop", 200, 100)), Ok(()));
        assert_eq!(Vec::from_iter(logouts.0.keys()), ["shop"]);
    }
}
