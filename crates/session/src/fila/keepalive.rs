//! Detects dead peers: pings after idle time, and closes if no pong follows.
//!
//! It also ends the waits for the header of an oversized frame and for a request with a lost key.

use tanda_model::Millis;
use tanda_wire::fila::control::Ping;
use tanda_wire::fila::frame::FrameError;

use super::input::check_lone_length;
use super::link::{Fila, Link};
use crate::earlier;
use crate::lifecycle::{CloseReason, PeerTimer};

/// Marks server-originated request IDs.
const SERVER_ID_BIT: u32 = 1 << 31;

#[derive(Clone, Copy, Debug)]
struct SentPing {
    id: u32,
    sent_at: Millis,
}

#[derive(Debug, Default)]
pub(crate) struct Keepalive {
    received_at: Millis,
    ping: Option<SentPing>,
    /// Without [`SERVER_ID_BIT`].
    last_id: u32,
    /// The socket is being read, so a pong can arrive.
    is_reading: bool,
    /// An oversized length that awaits its header, and the deadline for that.
    pub(super) lone_length: Option<(Millis, FrameError)>,
}

impl Keepalive {
    /// The next server-originated request ID.
    pub(super) const fn next_id(&mut self) -> u32 {
        self.last_id = self.last_id % (SERVER_ID_BIT - 1) + 1;
        SERVER_ID_BIT | self.last_id
    }

    /// Handles a pong, ignoring those for other pings.
    pub(super) fn on_pong(&mut self, id: u32) {
        if self.ping.is_some_and(|ping| ping.id == id) {
            self.ping = None;
        }
    }
}

impl PeerTimer<Fila> for Keepalive {
    #[inline]
    fn on_received(link: &mut Link) {
        link.timer.received_at = link.now;
    }

    #[inline]
    fn update(link: &mut Link, is_reading: bool) {
        let timer = &mut link.timer;
        if is_reading && !timer.is_reading {
            timer.received_at = link.now;
            if let Some(ping) = &mut timer.ping {
                ping.sent_at = link.now;
            }
        }
        timer.is_reading = is_reading;
    }

    #[inline]
    fn deadline(link: &Link) -> Option<Millis> {
        let keepalive = link.timer.is_reading.then(|| match link.timer.ping {
            Some(ping) => ping.sent_at.after_ms(link.config.pong_timeout_ms),
            None => link.timer.received_at.after_ms(link.config.ping_idle_ms),
        });
        let lone_length = link.timer.lone_length.map(|(deadline, _)| deadline);
        let lost_key = link.protocol.lost.map(|lost| lost.close_at);
        earlier(keepalive, earlier(lone_length, lost_key))
    }

    fn on_timer(link: &mut Link) -> Option<CloseReason<Fila>> {
        let now = link.now;
        if Self::deadline(link)? > now {
            return None;
        }
        if check_lone_length(link).is_err() {
            return Some(CloseReason::Ended);
        }
        if let Some(lost) = link.protocol.lost.filter(|lost| lost.close_at <= now) {
            link.unauthorized(0, lost);
            return Some(CloseReason::Ended);
        }
        if link.timer.ping.is_some() {
            return Some(CloseReason::Unresponsive);
        }
        let id = link.timer.next_id();
        link.timer.ping = Some(SentPing { id, sent_at: now });
        link.outbound.on_idle();
        link.outbound.body(id, &Ping {});
        None
    }
}
