//! Requests that the cluster could not answer.

use tanda_model::{Event, Outcome, QueueEvent};
use tanda_wire::amqp::{basic, queue, tx};

use super::confirms::nack;
use super::{Peer, START, client_properties, connection_close, deliveries, line, plain, short};
use crate::Session;
use crate::amqp::AmqpConfig;
use crate::login::{LoginError, STALE_NODE};

const OUTCOMES: [Outcome; 2] = [Outcome::NotExecuted, Outcome::Unknown];

/// Fails the newest request that has a reply.
fn fail(peer: &mut Peer, outcome: Outcome) {
    let reply = peer.requests().iter().rev().find_map(|it| it.reply_to());
    let token = reply.unwrap().token;
    peer.event(Event::Unavailable { token, outcome });
}

#[test]
fn confirms_are_nacked_and_consumers_continue() {
    for outcome in OUTCOMES {
        let mut peer = Peer::open();
        peer.confirm_select(1);
        let consumer = peer.consume_q();
        peer.send(&plain(1, "q", b"x").repeat(2));
        fail(&mut peer, outcome);
        assert_eq!(peer.lines(), [nack(1), nack(2)]);
        peer.queue_event(consumer, QueueEvent::Delivery(deliveries(1, 1)));
        assert_eq!(peer.lines().len(), 3);
    }
}

#[test]
fn a_method_without_another_way_to_fail_closes_only_its_channel() {
    let queue = short("q");
    for outcome in OUTCOMES {
        let mut peer = Peer::open();
        let expect_close = |peer: &mut Peer, method| {
            fail(peer, outcome);
            let text = format!("PRECONDITION_FAILED - {outcome}");
            peer.expect_channel_close(1, 406, &text, method);
        };
        peer.send(&plain(1, "q", b"x"));
        expect_close(&mut peer, (60, 40));
        peer.say(
            1,
            queue::Purge {
                queue,
                ..Default::default()
            },
        );
        expect_close(&mut peer, (50, 30));
        peer.say(
            1,
            basic::Get {
                queue,
                ..Default::default()
            },
        );
        expect_close(&mut peer, (60, 70));
        peer.say(
            1,
            basic::Consume {
                queue,
                ..Default::default()
            },
        );
        expect_close(&mut peer, (60, 20));
        peer.say(1, tx::Select {});
        peer.bytes();
        peer.send(&plain(1, "q", b"x"));
        peer.say(1, tx::Commit {});
        expect_close(&mut peer, (90, 20));
    }
}

#[test]
fn a_cancel_succeeds_without_the_leader() {
    let mut peer = Peer::open();
    peer.consume_q();
    let (consumer_tag, no_wait) = (short("c"), false);
    peer.say(
        1,
        basic::Cancel {
            consumer_tag,
            no_wait,
        },
    );
    fail(&mut peer, Outcome::Unknown);
    assert_eq!(peer.lines(), [line(1, basic::CancelOk { consumer_tag })]);
}

#[test]
fn a_stale_node_does_not_blame_the_password() {
    let mut peer = Peer::logging_in(AmqpConfig::default(), &client_properties());
    peer.session.on_login(START, Err(LoginError::Stale));
    let text = format!("CONNECTION_FORCED - {STALE_NODE}");
    assert_eq!(peer.lines(), [connection_close(320, &text, (0, 0))]);
}
