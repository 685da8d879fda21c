//! One Amaquet connection.
//!
//! ```text
//!                 on_bytes
//!  socket ──────► frames ─► Link::serve ─► hello, authority, command, ..
//!                               │ answers at once   │
//!                               ▼                   ▼ next_request
//!  socket ◄────── Outbound ◄─ replies ◄─────────  engine
//!         output                        on_event
//! ```
//!
//! A driver treats it as [`crate::Session`] says. Commands are told apart by their request id and
//! answered as the engine answers them. Everything else is done before the next frame is looked at.
//!
//! Where the specification is silent:
//!
//! - What is looked at first: whether somebody has logged in (UNAUTHENTICATED), whether there is
//!   such an opcode, whether the request id is free, whether there is room (OVERLOADED), the
//!   payload, the permissions. Faults of the frame itself come before all that.
//! - The time for a frame begins with its first byte and grows by a second for each 64 KiB that
//!   came, so that a slow line can bring a large payload. It does not run while the server does
//!   not read.
//! - A payload counts as declared until its command is answered or may wait; small ones do not
//!   count (`claims`). One that finds no room: the connection closes without an answer to it.
//! - Before a close for a fault of a frame, and when the peer sends no more, commands that came
//!   before are answered; those that wait are cancelled: a connection that was closed looks like
//!   one whose peer still reads, and what was taken for it would be lost. What such a command has
//!   taken already goes back.
//! - CANCEL finds every command that is not answered; one that does not wait goes on and answers as
//!   it does.
//! - Answers that took something and were not wholly written when the connection ended go back: the
//!   item to its list, the lock to who waits for it, messages to their queue. Events that come
//!   after [`crate::Session::close`] count as not written; what is not offered to the session any
//!   more, its driver gives back.
//! - A subscription that ends without its client's doing (its exchange was deleted, the permission
//!   is gone) is answered once more, with the error.
//! - Settings of queues that are left out are the broker's defaults; `max_attempts` 0 is without
//!   end, and a message without a part of the ordering key is refused. A push to a queue that is
//!   not there, or to a dead-letter queue, fails as a whole, an id that is none by itself.
//! - `queue.stats` tells the age of the oldest message that could be delivered, and `queue.redrive`
//!   as `left` how many messages the dead-letter queue has then.
//! - Of messages that do not fit an answer together those that fit come, and the others go back;
//!   a pop passes over one that fits none. An event that fits no frame counts as dropped.
//! - An answer may be longer than `max_payload`, up to the hard limit: text has escapes, and bytes
//!   become base64.

mod active;
mod authority;
mod claims;
mod command;
mod config;
mod driven;
mod events;
mod fields;
mod hello;
mod input;
mod key_ops;
mod key_replies;
mod link;
mod message;
mod on_pubsub;
mod on_queue;
mod on_server;
mod outbound;
mod popped;
mod queue_replies;
mod queue_settings;
mod subs;
mod time;
mod undelivered;

#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::sync::Arc;

use tanda_engine::{ConnId, Millis};

use active::{Active, Stop};
use authority::Authority;
pub use claims::AmaquetShared;
pub use config::{AmaquetConfig, AmaquetLimits, NodeIdentity, ServerFacts};
use input::Partial;
use link::{Link, Vhost};
use outbound::Outbound;

use subs::Subs;

use crate::requests::Requests;

/// One connection's state. Without I/O, clock and threads.
#[derive(Debug)]
pub struct AmaquetSession {
    link: Link,
    state: State,
    /// The frame whose beginning is in the input.
    partial: Option<Partial>,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Open,
    Closing(Closing),
    Gone,
}

/// No request is taken any more; answers under way still go out.
#[derive(Clone, Copy, Debug)]
struct Closing {
    /// When to close although answers are missing.
    give_up_at: Millis,
}

impl AmaquetSession {
    /// A connection that was just accepted.
    #[must_use]
    pub fn new(conn: ConnId, config: Arc<AmaquetConfig>, now: Millis) -> Self {
        let authority = Authority::new(config.authentication);
        let link = Link {
            conn,
            config,
            now,
            alarm: None,
            active: Active::default(),
            requests: Requests::new(conn),
            outbound: Outbound::default(),
            authority,
            vhost: Vhost::Missing,
            subs: Subs::default(),
            deferred: VecDeque::new(),
            deferred_bytes: 0,
            is_connected: false,
            was_connected: false,
        };
        Self {
            link,
            state: State::Open,
            partial: None,
        }
    }

    fn tell(&mut self, now: Millis) {
        self.link.now = self.link.now.max(now);
        let deadline = self.link.authority.deadline();
        if deadline.is_some_and(|at| at <= self.link.now) {
            self.link.check_key();
        }
    }

    /// Takes no more, and closes when all that does not wait is answered.
    fn finish(&mut self) {
        if matches!(self.state, State::Open) {
            self.link.stop_all(Stop::Closing);
            self.link.end_subscriptions();
            self.close_after(self.link.config.limits.close_timeout_ms);
        }
    }

    fn close_after(&mut self, patience_ms: u64) {
        self.partial = None;
        let give_up_at = self.link.now.after_ms(patience_ms);
        self.state = State::Closing(Closing { give_up_at });
    }
}
