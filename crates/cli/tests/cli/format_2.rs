//! A data directory and a backup with the additions of format version 2 open without loss.
//!
//! `fixtures/README.md` describes their contents.

use serde_json::json;

use crate::cli::{broker::Broker, fixture::Fixture};

fn assert_contents(broker: &Broker) {
    // The first of each pair is in the snapshot, the second only in the log.
    for (suffix, routes) in [("", ["1 2 4 6", "3 5"]), ("-late", ["2 4 5 6", "1 3"])] {
        let jobs = format!("jobs{suffix}");
        let dead = &broker.json(&format!("queue peek {jobs}.dlq"))["messages"][0];
        assert_eq!(dead["payload"], "poison");
        let cause = json!({"error": "exit code 3", "queue": jobs, "reason": "max_attempts"});
        assert_eq!(dead["dead_letter"], cause);

        let queue = broker.json(&format!("queue show a{suffix}"));
        assert_eq!(queue["policy"], format!("fair{suffix}"));
        assert_eq!(queue["effective_policy_definition"]["max-length"], 500);

        // A consistent hash must keep sending each key to the same queue.
        for key in 1..=6 {
            broker.ok(&format!(
                "exchange send hash{suffix} --routing-key {key} {key}"
            ));
        }
        for (queue, keys) in ["a", "b"].into_iter().zip(routes) {
            let count = keys.split(' ').count();
            let line = format!("consume {queue}{suffix} --ack --raw --wait 30s --count {count}");
            assert_eq!(broker.ok(&line).trim().replace('\n', " "), keys);
        }
    }
}

#[test]
fn a_format_2_data_directory_opens_intact() {
    assert_contents(&Fixture::unpack(2).open(&[]));
}

#[test]
fn a_format_2_backup_restores_intact() {
    assert_contents(&Fixture::unpack(2).restore());
}
