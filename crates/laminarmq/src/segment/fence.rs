//! Fencing of rewrites: a segment's new files belong to its newest rewrite, until the owner of the log changes or removes
//! the segment.
//!
//! The lock is held while the files are created and removed, because their names are always the same.

use std::sync::{Arc, Mutex, MutexGuard};

#[derive(Debug, Default)]
struct State {
    /// Number of the newest token.
    newest: u64,
    is_closed: bool,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state
        .lock()
        .expect("no code panics while it holds this lock")
}

/// Held by the segment. Dropping it makes all tokens invalid.
#[derive(Debug, Default)]
pub(crate) struct Fence(Arc<Mutex<State>>);

impl Fence {
    pub(crate) fn tokens(&self) -> Tokens {
        Tokens(Arc::clone(&self.0))
    }

    pub(crate) fn is_source_of(&self, tokens: &Tokens) -> bool {
        Arc::ptr_eq(&self.0, &tokens.0)
    }

    /// Whether a token is the newest one of this segment.
    pub(crate) fn accepts(&self, token: &Token) -> bool {
        Arc::ptr_eq(&self.0, &token.state) && lock(&self.0).newest == token.number
    }
}

impl Drop for Fence {
    fn drop(&mut self) {
        lock(&self.0).is_closed = true;
    }
}

/// Issues tokens for one segment.
#[derive(Debug)]
pub(crate) struct Tokens(Arc<Mutex<State>>);

impl Tokens {
    /// Whether the segment has been changed or removed.
    pub(crate) fn is_closed(&self) -> bool {
        lock(&self.0).is_closed
    }

    /// Calls `create` with a new token, unless the segment has been changed. Earlier tokens become invalid.
    pub(crate) fn issue<T>(&self, create: impl FnOnce(Token) -> T) -> Option<T> {
        let mut state = lock(&self.0);
        if state.is_closed {
            return None;
        }
        state.newest += 1;
        Some(create(Token {
            state: Arc::clone(&self.0),
            number: state.newest,
        }))
    }
}

/// Belongs to one rewrite.
#[derive(Debug, Clone)]
pub(crate) struct Token {
    state: Arc<Mutex<State>>,
    number: u64,
}

impl Token {
    /// Whether the names of the new files still belong to this rewrite.
    pub(crate) fn is_valid(&self) -> bool {
        self.is_newest(&lock(&self.state))
    }

    /// Calls `act` if the token is valid, which it then stays until the end of the call.
    pub(crate) fn if_valid(&self, act: impl FnOnce()) {
        let state = lock(&self.state);
        if self.is_newest(&state) {
            act();
        }
    }

    fn is_newest(&self, state: &State) -> bool {
        !state.is_closed && state.newest == self.number
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_newest_token_of_an_unchanged_segment_is_valid() {
        let (fence, other) = (Fence::default(), Fence::default());
        let tokens = fence.tokens();
        let old = tokens.issue(|token| token).unwrap();
        assert!(fence.accepts(&old) && old.is_valid() && !other.accepts(&old));
        let new = tokens.issue(|token| token).unwrap();
        assert!(!fence.accepts(&old) && !old.is_valid());
        assert!(fence.accepts(&new) && new.is_valid());
        drop(fence);
        assert!(!new.is_valid() && tokens.issue(|_| ()).is_none());
    }
}
