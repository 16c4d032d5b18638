//! The sessions that were lately sent to nodes.
//!
//! A caller's own session is removed from what a node answers. But ids are asked for again and again, also by the daemon itself,
//! and then shown to everybody. So a node that repeats somebody else's session as its id must not be believed either.

use std::{
    collections::VecDeque,
    hash::{BuildHasher, RandomState},
    sync::{Mutex, MutexGuard, PoisonError},
};

/// More people than look at one daemon within a session's hour.
const REMEMBERED: usize = 256;

/// A shorter text is no session. Otherwise, a cookie with the value `n1` would hide that node's id.
const SHORTEST: usize = 16;

/// Only hashes are kept, so no session outlives its request.
#[derive(Default)]
pub(super) struct SentSessions {
    hasher: RandomState,
    hashes: Mutex<VecDeque<u64>>,
}

impl SentSessions {
    pub(super) fn note(&self, session: &str) {
        let (hash, mut hashes) = (self.hasher.hash_one(session), self.hashes());
        if session.len() >= SHORTEST && !hashes.contains(&hash) {
            hashes.push_front(hash);
            hashes.truncate(REMEMBERED);
        }
    }

    pub(super) fn has(&self, text: &str) -> bool {
        self.hashes().contains(&self.hasher.hash_one(text))
    }

    fn hashes(&self) -> MutexGuard<'_, VecDeque<u64>> {
        self.hashes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
