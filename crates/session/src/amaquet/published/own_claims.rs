//! The messages that a connection has claimed.
//!
//! ACK and NACK name only the producer's ID, which several claimed messages may have. The store
//! prefers the connection's own, so that a worker does not settle the message of another.

use std::collections::VecDeque;

use sha2::{Digest, Sha256};
use tanda_model::typed::Claim;
use tanda_model::{Millis, WallOffset};

const CLAIMS_MAX: usize = 256;

/// The newest claims, oldest first.
#[derive(Debug, Default)]
pub(in crate::amaquet) struct OwnClaims(VecDeque<OwnClaim>);

#[derive(Debug)]
struct OwnClaim {
    /// Of the queue's name and the producer's ID. The store ignores a message with other names.
    hash: [u8; 32],
    message: u128,
    /// In wall time.
    until: Millis,
}

impl OwnClaims {
    pub(super) fn add(&mut self, queue: &str, claim: &Claim, offset: WallOffset) {
        let (hash, message) = (hash(queue, &claim.id), claim.message);
        self.0.retain(|it| it.message != message);
        if self.0.len() == CLAIMS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(OwnClaim {
            hash,
            message,
            until: offset.to_wall(claim.until),
        });
    }

    /// The message that a settlement most likely means. An expired claim comes last, and stays, so
    /// that the engine also refuses a repetition of a late settlement.
    pub(super) fn take(&mut self, now: Millis, queue: &str, id: &str) -> Option<u128> {
        let hash = hash(queue, id);
        match self
            .0
            .iter()
            .position(|it| it.hash == hash && now < it.until)
        {
            Some(held) => self.0.remove(held).map(|it| it.message),
            None => self
                .0
                .iter()
                .rfind(|it| it.hash == hash)
                .map(|it| it.message),
        }
    }
}

fn hash(queue: &str, id: &str) -> [u8; 32] {
    Sha256::digest([queue, id].join("\0")).into()
}
