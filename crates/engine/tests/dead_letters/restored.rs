//! A restored message has the ID of one whose dead letter its target may still remember.

use super::letters::{TO_FANOUT, fill, reject_next};
use super::network::Network;
use crate::scenarios::settings::queue_restore::save_from;

#[test]
fn a_restored_message_gets_its_dead_letter_while_the_old_receipt_lasts() {
    let net = &mut Network::new(3, 0);
    net.queue("source", &[TO_FANOUT]);
    net.queue("dead", &[]);
    net.bind("amq.fanout", "dead", &[]);
    fill(net, "source", 1, |it| it);
    let home = net.home("source");
    let saved = save_from(&mut net.groups[home], "source");
    for count in 1..=3 {
        reject_next(net, "source");
        while net.step() {}
        assert_eq!((net.counts("dead").depth, net.receipts()), (count, 1));
        let outcome = net.ask("source", saved.clone()).unwrap().unwrap();
        assert_eq!(outcome.import.stored, 1);
    }
    net.advance(3_000);
    assert_eq!(net.receipts(), 0);
}
