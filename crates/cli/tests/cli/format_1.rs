//! A data directory and a backup written by the first release open without loss.
//!
//! `fixtures/README.md` describes their contents.

use tanda_test_support::amqp::AmqpPeer;

use crate::cli::{broker::Broker, fixture::Fixture};

fn assert_contents(broker: &Broker) {
    let jobs: String = (10..=10_000).map(|n| format!("job {n}\n")).collect();
    assert_eq!(broker.ok("consume jobs --ack --raw --count 9991"), jobs);
    // The first of each pair is in the snapshot, the second only in the log.
    for (orders, dead) in [("orders", "dead"), ("orders-late", "dead-late")] {
        let taken = broker.ok(&format!("consume {orders} --ack --raw --count 2"));
        assert_eq!(taken, "first\nsecond\n");
        let left = broker.json(&format!("queue explain {orders}"));
        assert_eq!(left.pointer("/counts/delayed").unwrap(), 1, "{left}");
        let taken = broker.ok(&format!("consume {dead} --ack --raw --count 1"));
        assert_eq!(taken, "rejected\n");
    }
    assert_eq!(broker.ok("config show region"), "eu\n");
    let api_keys = broker.json("key list");
    assert_eq!(api_keys.pointer("/0/name").unwrap(), "worker");
    let amaquet = format!("amaquet --amaquet {}", broker.address("amaquet"));
    let keys = broker.ok_with(&amaquet, "value.get greeting\ncounter.get visits\n");
    assert!(keys.contains("\"hello\"") && keys.contains(":7"), "{keys}");
    let (user, password) = ("anna", "a-long-password");
    let mut anna = AmqpPeer::open_in(&broker.address("amqp"), user, password, "shop").unwrap();
    assert_eq!(anna.declare("anna-1"), Ok(()));
    assert!(anna.declare("anna-é").is_err());
}

#[test]
fn a_format_1_data_directory_opens_intact() {
    assert_contents(&Fixture::unpack(1).open(&[]));
}

#[test]
fn a_format_1_backup_restores_intact() {
    assert_contents(&Fixture::unpack(1).restore());
}
