use std::task::{Context, Waker};

use super::*;

const MIB: usize = 1 << 20;

struct Peer {
    reservation: Reservation,
    now: Instant,
}

fn peers<const N: usize>() -> [Peer; N] {
    let (admission, now) = (Admission::new(256 * MIB), Instant::now());
    std::array::from_fn(|_| Peer {
        reservation: Reservation::new(&admission, &Arc::default()),
        now,
    })
}

impl Peer {
    /// Sizes are in MiB. Returns whether the connection may read.
    fn holds(&mut self, partial: usize, missing: usize, unanswered: usize) -> bool {
        let buffers = Buffers {
            partial_bytes: partial * MIB,
            missing_bytes: missing * MIB,
            unanswered_bytes: unanswered * MIB,
            delivery_bytes: 0,
        };
        self.reservation.update(self.now, &buffers);
        !self.reservation.is_paused()
    }

    fn is_woken(&self) -> bool {
        let cx = Context::from_waker(Waker::noop());
        self.reservation.mailbox.poll_arrived(&cx).is_ready()
    }
}

#[test]
fn large_requests_are_read_in_turn_while_small_ones_pass() {
    let [mut first, mut second, mut third, mut small] = peers();
    assert!(first.holds(1, 49, 0));
    assert!(!second.holds(1, 49, 0));
    assert!(!third.holds(1, 49, 0));
    assert!(small.holds(1, 0, 0));
    assert!(first.holds(0, 0, 50));
    assert!(!second.is_woken(), "the request is still in memory");
    assert!(!first.holds(1, 49, 50), "its next request");
    assert!(!first.holds(1, 49, 0), "goes behind the others");
    assert!(second.is_woken() && !third.is_woken());
    assert!(!third.holds(1, 49, 0));
    assert!(second.holds(1, 49, 0));
    drop(second);
    assert!(third.is_woken());
    assert!(third.holds(1, 49, 0));
}

#[test]
fn requests_of_unknown_size_do_not_wait_for_each_other() {
    let mut peers = peers::<10>().map(|peer| (peer, 1));
    let mut peak = 0;
    while peers.iter().any(|(_, received)| *received > 0) {
        let mut is_moving = false;
        for (peer, received) in peers.iter_mut().filter(|it| it.1 > 0) {
            if peer.holds(*received, 1, 0) {
                is_moving = true;
                *received = (*received + 1) % 50;
                peer.holds(*received, 0, 0);
            }
        }
        assert!(is_moving, "every connection is paused");
        peak = peak.max(peers.iter().map(|it| it.1).sum());
    }
    assert!(peak <= 128, "{peak} MiB were partly received");
}

#[test]
fn stalled_peers_keep_only_what_they_sent_and_are_named_once_that_is_too_much() {
    let [mut silent, mut a, mut b, mut waiting] = peers();
    for (peer, sent) in [(&mut silent, 1), (&mut a, 48), (&mut b, 48)] {
        assert!(peer.holds(sent, 100 - sent, 0));
        peer.now += STALL;
        assert!(peer.holds(sent, 100 - sent, 0));
        assert_eq!(peer.reservation.obstructs_since(), None);
    }
    assert!(!waiting.holds(1, 49, 0));
    assert_eq!(a.reservation.obstructs_since(), Some(a.now - STALL));
    drop(a);
    assert!(waiting.is_woken() && waiting.holds(1, 49, 0));
    assert_eq!(b.reservation.obstructs_since(), None);
}

#[test]
fn a_request_keeps_its_turn_while_frame_headers_come_and_go() {
    let [mut first, mut second] = peers();
    assert!(first.holds(1, 49, 0));
    assert!(!second.holds(1, 49, 0));
    for (step, header_bytes) in (2..50).zip([8, 0].into_iter().cycle()) {
        let buffers = Buffers {
            partial_bytes: step * MIB + header_bytes,
            missing_bytes: (50 - step) * MIB,
            ..Buffers::default()
        };
        first.reservation.update(first.now, &buffers);
        assert!(!first.reservation.is_paused() && !second.is_woken());
    }
}
