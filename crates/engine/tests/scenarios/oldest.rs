//! Peeking at the oldest ready message.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{QueueSpec, Settlement, Take};

use crate::harness::{Harness, build};
use crate::scenarios::broker::{Broker, CLIENT, job, queue};

/// Pages hold four messages, starting at a lane's ninth.
fn broker() -> Broker {
    let mut b = Broker::over(Harness::with_config(build::paging_config(4, 8)));
    b.h.create(QueueSpec {
        lease_ms: 3_600_000,
        ..queue("jobs")
    });
    b
}

impl Broker {
    /// The names of the peeked or leased messages, without delivery counts.
    fn taken(&mut self, take: Take) -> Vec<String> {
        self.ask_once((CLIENT, "p"), "jobs", take);
        let said = self.got();
        let names = said.iter().flat_map(|line| line.split(' ').skip(2));
        let names = names.filter(|name| *name != "nothing");
        let without_count = |name: &str| name.split('#').next().unwrap_or_default().to_owned();
        names.map(without_count).collect()
    }
}

const fn pop(max: u32) -> Take {
    Take::Leased {
        max,
        lease_ms: None,
        wait_ms: 0,
    }
}

#[test]
fn the_oldest_message_is_independent_of_the_delivery_order() {
    let mut b = broker();
    assert!(b.taken(Take::Oldest).is_empty());
    b.send(&[job("a1").key("a"), job("a2").key("a"), job("b1").key("b")]);
    assert_eq!(b.taken(Take::Oldest), ["a1"]);
    assert_eq!(b.taken(pop(1)), ["a1"]);
    // The other key is next in the ring.
    assert_eq!(b.taken(Take::PeekNext { max: 1 }), ["b1"]);
    assert_eq!(b.taken(Take::Oldest), ["a2"]);
    assert_eq!(b.held("jobs"), (2, 1), "nothing was taken");
    // Delayed messages are not ready.
    assert_eq!(b.taken(pop(2)), ["b1", "a2"]);
    b.send(&[job("later").delay(1000), job("b2").key("b")]);
    assert_eq!(b.taken(Take::Oldest), ["b2"]);
    // A requeued message keeps its age.
    b.settle("jobs", &[("a2", Settlement::Requeue)]);
    assert_eq!(b.taken(Take::Oldest), ["a2"]);
}

/// Compares with a set of ready messages, across paged backlogs and restarts.
#[test]
fn the_oldest_message_is_the_first_ready_one() {
    let mut b = broker();
    let mut random: u64 = 11;
    let mut draw = |below: u64| {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (random >> 33) % below
    };
    let (mut sent, mut ready) = (0, BTreeSet::new());
    let mut numbers = BTreeMap::new();
    let mut pages = 0;
    for round in 0..200 {
        for _ in 0..draw(if round < 100 { 12 } else { 6 }) {
            sent += 1;
            let name = format!("m{sent}");
            let key = ["a", "b", "c", ""][usize::try_from(draw(4)).unwrap()];
            b.send(&[job(&name).key(key)]);
            numbers.insert(name, sent);
            ready.insert(sent);
        }
        pages = pages.max(b.h.journal.pages.iter().flatten().count());
        let first = ready.first().map(|number| format!("m{number}"));
        assert_eq!(b.taken(Take::Oldest).pop(), first, "round {round}");
        for name in b.taken(pop(u32::try_from(draw(8)).unwrap())) {
            ready.remove(&numbers[&name]);
            if draw(3) == 0 {
                b.settle("jobs", &[(&name, Settlement::Requeue)]);
                ready.insert(numbers[&name]);
            } else {
                b.settle("jobs", &[(&name, Settlement::Ack)]);
            }
        }
        if draw(40) == 0 {
            b.restart(1);
        }
    }
    assert!(pages > 10, "{pages} pages are not enough to show anything");
}
