//! Publishes through an exchange on every node, while its bindings change.

use tanda_test_support::amqp::short;
use tanda_wire::amqp::{basic, confirm, queue};

use super::{across_nodes::amqp, harness::Cluster};

#[test]
fn a_publish_sees_the_bind_or_unbind_that_another_node_has_confirmed() {
    let cluster = Cluster::start();
    let mut peers = [0, 1, 2].map(|index| amqp(&cluster, index));
    for peer in &mut peers {
        peer.ask(1, confirm::Select::default(), "SelectOk");
    }
    let (queue, exchange, routing_key) = (short("q"), short("amq.topic"), short("key"));
    let publish = basic::Publish {
        exchange,
        routing_key,
        ..basic::Publish::default()
    };
    let mut expected = Vec::new();
    for round in 0..13 {
        let (binder, binds) = (&mut peers[round % 3], round % 2 == 0);
        if binds {
            binder.bind("q", "amq.topic", "key");
        } else {
            binder.ask(
                1,
                queue::Unbind {
                    queue,
                    exchange,
                    routing_key,
                    ..queue::Unbind::default()
                },
                "UnbindOk",
            );
        }
        for number in 0..6 {
            let (peer, body) = (&mut peers[number % 3], format!("{round}.{number}"));
            peer.publish_all(&publish, [&body], None);
            peer.confirm().unwrap();
            expected.extend(binds.then_some(body));
        }
    }
    peers[0].consume("q", true).unwrap();
    for body in expected {
        assert_eq!(peers[0].delivery().unwrap().body, body);
    }
}
