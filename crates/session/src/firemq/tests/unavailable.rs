//! Requests that the cluster could not answer.

use tanda_model::{Event, Outcome};
use tanda_wire::firemq::consume::Unsubscribe;
use tanda_wire::firemq::topology::PurgeQueue;

use super::{Peer, message, to_q};
use crate::Session;

#[test]
fn each_request_fails_alone_with_the_code_of_its_outcome() {
    for (outcome, code) in [(Outcome::NotExecuted, 506), (Outcome::Unknown, 541)] {
        let mut peer = Peer::open();
        let fail = |peer: &mut Peer| {
            let reply = peer.requests().iter().rev().find_map(|it| it.reply_to());
            let token = reply.unwrap().token;
            peer.event(Event::Unavailable { token, outcome });
            assert!(!peer.session.is_closing());
            peer.requests();
            peer.lines().join("\n")
        };
        let error = format!("code={code} msg={outcome}");
        peer.send(&message(1, "q", b"x"));
        assert_eq!(fail(&mut peer), format!("confirm seq=1 nack=true {error}"));
        peer.send(&message(0, "q", b"x"));
        assert_eq!(fail(&mut peer), format!("error {error}"));
        peer.say(&PurgeQueue { rid: 8, name: "q" });
        assert_eq!(fail(&mut peer), format!("error rid=8 {error}"));
        peer.say(&to_q(1));
        assert_eq!(
            fail(&mut peer),
            format!("error rid={} {error}", to_q(1).rid)
        );
        peer.subscribe_q();
        peer.say(&Unsubscribe { rid: 9, sub: 1 });
        assert_eq!(fail(&mut peer), "ok rid=9");
    }
}

#[test]
fn a_node_without_a_lease_closes_a_publisher_and_refuses_a_login() {
    let mut peer = Peer::open();
    peer.send(&message(1, "q", b"x"));
    peer.pass_ms_without_lease(7_000);
    let mut new = Peer::greeted(super::FireConfig::default(), &super::hello());
    new.arrive_without_lease(7_000);
    new.session.on_login(new.now, Ok(crate::test_peer::guest()));
    for told in [peer.lines().concat(), new.lines().concat()] {
        assert!(
            told.contains("code=320") && told.contains("another node"),
            "{told}"
        );
    }
}
