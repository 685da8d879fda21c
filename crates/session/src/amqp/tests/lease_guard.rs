//! A connection whose cluster node has no lease.

use tanda_model::{ConnId, Millis, Request, SubId, SubRequest, SubscribeSpec};

use super::Peer;
use crate::{LeaseGuard, Session};

#[test]
fn a_connection_is_closed_only_if_the_lease_does_not_return() {
    for (is_consumer, has_returned) in [(true, false), (true, true), (false, false), (false, true)]
    {
        let (mut peer, mut guard) = (Peer::open(), LeaseGuard::default());
        if is_consumer {
            let sub = SubId {
                conn: ConnId(1),
                token: 1,
            };
            guard.on_request(&Request::Sub(
                sub,
                SubRequest::Subscribe(SubscribeSpec::default()),
            ));
        }
        let end = peer.now;
        let mut lease = Millis(0)..end;
        assert!(guard.check(end, &lease, &mut peer.session));
        assert_eq!(guard.deadline(), Some(end.after_ms(7_000)));
        if has_returned {
            lease = end.after_ms(3_000)..end.after_ms(6_000);
        }
        assert!(guard.check(end.after_ms(7_000), &lease, &mut peer.session));
        // The client does not confirm the close.
        peer.session.on_timer(end.after_ms(8_000));
        let is_told = peer.lines().concat().contains("connect to another node");
        let closes = !has_returned;
        assert_eq!((is_told, peer.session.is_closing()), (closes, closes));
    }
}
