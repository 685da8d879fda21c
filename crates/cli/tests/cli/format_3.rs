//! The data directory and a backup of a node with data groups open without loss.
//!
//! `fixtures/README.md` describes their contents.

use crate::cli::{broker::Broker, fixture::Fixture};

fn assert_contents(broker: &Broker) {
    // The queue has kept its deduplication key through its move.
    broker.ok("send moved duplicate --idempotency-key k --quiet");
    let queues = [
        ("moved", "first second"),
        ("source", "alive"),
        ("target", "dead"),
        ("limited", "two"),
    ];
    for (queue, payloads) in queues {
        let count = payloads.split(' ').count();
        let line = format!("consume {queue} --ack --raw --wait 30s --count {count}");
        assert_eq!(broker.ok(&line).trim().replace('\n', " "), payloads);
    }
    // Only the delayed message is left.
    assert_eq!(broker.json("queue show moved")["counts"]["depth"], 1);
}

#[test]
fn a_format_3_data_directory_opens_intact() {
    assert_contents(&Fixture::unpack(3).open(&["--shards=2"]));
}

#[test]
fn a_format_3_backup_restores_intact() {
    assert_contents(&Fixture::unpack(3).restore());
}
