//! Findings about dead letters.

use tanda_wire::amqp::{Value as Field, basic};

use super::{Broker, consume, declare, file, finding, follow_advice, peer};

#[test]
fn the_reason_and_last_error_survive_a_crash_and_a_restart() {
    let mut broker = Broker::start();
    broker.ok("queue create q --max-attempts 1");
    let id = broker.ok("send q payload");
    broker.ok("consume q --count 1 --exec false");
    let check = |broker: &Broker| {
        for subject in ["q", "q.dlq", &format!("q {id}"), &format!("q.dlq {id}")] {
            let texts = [id.trim(), "(max_attempts)", "\"exit code 1\""];
            finding(broker, subject, "dead_letters", &texts);
        }
    };
    check(&broker);
    broker.kill_and_restart();
    check(&broker);
    let broker = broker.stop_and_start(&[]);
    check(&broker);
    follow_advice(&broker, &finding(&broker, "q", "dead_letters", &[]));
    assert_eq!(broker.json("queue explain q.dlq")["counts"]["depth"], 1);

    broker.ok("redrive q");
    assert!(
        !broker
            .ok(&format!("queue explain q {id}"))
            .contains("dead_letters")
    );
    assert_eq!(broker.ok("consume q --ack --raw --count 1"), "payload\n");
}

#[test]
fn scripts_and_expired_leases_have_reasons_of_their_own() {
    let broker = Broker::start();
    let script = file(
        &broker,
        b"function on_enqueue(m) error('no tenant') end
          function on_failure(m) return { action = 'dlq' } end",
    );
    let parks = "--script-failure park --park-dead-letter-after 1";
    broker.ok(&format!(
        "queue create parked --on-enqueue {script} {parks}"
    ));
    broker.ok("send parked x");
    finding(
        &broker,
        "parked",
        "dead_letters",
        &["(unclassified)", "no tenant"],
    );

    broker.ok(&format!("queue create decided --on-failure {script}"));
    broker.ok("send decided x");
    broker.ok("consume decided --count 1 --exec false");
    finding(
        &broker,
        "decided",
        "dead_letters",
        &["(on_failure)", "exit code 1"],
    );

    broker.ok("queue create slow --max-attempts 1 --visibility-timeout 100ms");
    broker.ok("send slow x");
    let amaquet = broker.address("amaquet");
    broker.ok(&format!("amaquet --amaquet {amaquet} queue.pop slow"));
    finding(&broker, "slow", "dead_letters", &["(lease_expired)"]);
}

#[test]
fn a_dead_letter_exchange_is_explained_at_both_ends() {
    let broker = Broker::start();
    let mut peer = peer(&broker);
    let exchange = ("x-dead-letter-exchange", Field::text("amq.fanout"));
    let quorum = ("x-queue-type", Field::text("quorum"));
    declare(&mut peer, "dead", &[]);
    declare(
        &mut peer,
        "limited",
        &[exchange, quorum, ("x-delivery-limit", Field::I64(0))],
    );
    declare(&mut peer, "work", &[exchange]);
    broker.ok("exchange bind amq.fanout dead");

    broker.ok("send work x");
    consume(&mut peer, "work", "w");
    finding(&broker, "work", "in_flight", &[]);
    let reject = basic::Reject {
        delivery_tag: 1,
        requeue: false,
    };
    peer.say(1, reject);
    finding(
        &broker,
        "work",
        "dead_lettered",
        &["\"amq.fanout\"", "(rejected)"],
    );
    let found = finding(
        &broker,
        "dead",
        "dead_letters",
        &["from queue \"work\"", "(rejected)"],
    );
    follow_advice(&broker, &found);

    broker.ok("send limited x");
    broker.ok("consume limited --count 1 --exec false");
    let texts = ["from queue \"limited\"", "(delivery_limit)", "exit code 1"];
    finding(&broker, "dead", "dead_letters", &texts);
}

#[test]
fn dead_letters_without_a_route_are_reported() {
    let broker = Broker::start();
    let mut peer = peer(&broker);
    let expires = [
        ("x-message-ttl", Field::I64(1)),
        ("x-dead-letter-exchange", Field::text("missing")),
    ];
    let keeps = [
        ("x-queue-type", Field::text("quorum")),
        ("x-overflow", Field::text("reject-publish")),
        ("x-dead-letter-strategy", Field::text("at-least-once")),
    ];
    declare(&mut peer, "drops", &expires);
    declare(&mut peer, "keeps", &[&expires[..], &keeps].concat());
    for (name, code) in [
        ("drops", "dead_letters_dropped"),
        ("keeps", "dead_letters_waiting"),
    ] {
        broker.ok(&format!("send {name} x"));
        let found = finding(&broker, name, code, &["1 dead letter", "does not exist"]);
        assert_eq!(found["object"]["name"], "missing");
    }
}

#[test]
fn a_running_redrive_is_reported_with_the_command_that_cancels_it() {
    let broker = Broker::start();
    let mut peer = peer(&broker);
    declare(&mut peer, "from", &[]);
    declare(&mut peer, "to", &[]);
    broker.ok(&format!("send from{}", " x".repeat(500)));
    let mut redrive = broker.command("redrive from --exact --to to --rate 1");
    let mut redrive = redrive.stderr(std::process::Stdio::null()).spawn().unwrap();
    let found = finding(&broker, "from", "redrive", &["of 500 jobs"]);
    follow_advice(&broker, &found);
    redrive.wait().unwrap();
    assert!(!broker.ok("queue explain from").contains("[redrive]"));
}
