//! The broker detects a peer that disappears silently.
//!
//! It pings after 15 s of silence and closes after 30 s without a Pong. `limits.frame_timeout`
//! covers a peer that does not read or stops mid-frame.

use tanda_model::Millis;

use crate::failure::{Check, ensure};
use crate::host::SOCKET_TIMEOUT_MS;

pub(crate) const NAME: &str = "a peer that is gone is noticed";

/// The frame timeout, the ping interval, the Pong timeout and the wait of a closing session.
const NOTICED_MS: u64 = SOCKET_TIMEOUT_MS + 15_000 + 30_000 + 30_000;

/// Checks a connection that is still open although its peer vanished at `since`.
pub(crate) fn when_there(now: Millis, since: Millis) -> Check {
    ensure(now <= since.after_ms(NOTICED_MS), NAME, || {
        format!("the peer vanished at {since:?}, and its connection is still open at {now:?}")
    })
}
