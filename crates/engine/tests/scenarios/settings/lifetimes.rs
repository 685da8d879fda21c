//! A changed TTL reaches the messages whose TTL does not simply count from their publish.

use tanda_model::{ApplyTo, PolicyKind, Settlement};

use crate::scenarios::broker::{Broker, job};
use crate::scenarios::policies::small;

/// Enough to fill pages.
const COUNT: u64 = 40;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Path {
    Delayed,
    OwnTtl,
    DelayedWithOwnTtl,
    DeadLettered,
    Redriven,
}

const PATHS: [Path; 5] = [
    Path::Delayed,
    Path::OwnTtl,
    Path::DelayedWithOwnTtl,
    Path::DeadLettered,
    Path::Redriven,
];

fn set_policy(b: &mut Broker, path: Path, pairs: &str) {
    let pattern = if path == Path::DeadLettered {
        "dlq$"
    } else {
        "^jobs"
    };
    b.apply_policy((PolicyKind::Regular, ApplyTo::FilaQueues), pattern, pairs)
        .unwrap();
}

/// Returns the queue with the messages. Its TTL of 1 s, and their own of 9 s, start now.
fn fill(b: &mut Broker, path: Path) -> &'static str {
    b.define_queue("jobs", "queue-type=fila").unwrap();
    set_policy(b, path, "message-ttl=1000");
    let message = match path {
        Path::Delayed => job("m").delay(100),
        Path::OwnTtl => job("m").ttl(9_000),
        Path::DelayedWithOwnTtl => job("m").delay(100).ttl(9_000),
        Path::DeadLettered | Path::Redriven => job("m"),
    };
    for _ in 0..COUNT {
        b.offer(message.clone());
    }
    if path != Path::OwnTtl {
        b.advance(100);
    }
    if let Path::DeadLettered | Path::Redriven = path {
        while b.take("jobs", Settlement::Reject).is_some() {}
    }
    if path == Path::Redriven {
        assert_eq!(b.redrive("jobs.dlq", COUNT), COUNT);
    }
    if path == Path::DeadLettered {
        "jobs.dlq"
    } else {
        "jobs"
    }
}

#[test]
fn a_message_expires_by_the_present_ttl_or_its_own() {
    let changes: [(&[&str], u64); 5] = [
        (&[], 1_000),
        (&["message-ttl=500"], 500),
        (&["message-ttl=20000"], 20_000),
        (&["history=off"], u64::MAX),
        (&["history=off", "message-ttl=3000"], 3_000),
    ];
    for (path, restarts) in PATHS.into_iter().flat_map(|it| [(it, 0), (it, 1), (it, 2)]) {
        for (policies, ttl_ms) in changes {
            let mut b = small();
            let queue = fill(&mut b, path);
            if restarts == 2 {
                b.snapshot();
            }
            if restarts > 0 {
                b.restart(0);
            }
            policies.iter().for_each(|it| set_policy(&mut b, path, it));
            let has_own = matches!(path, Path::OwnTtl | Path::DelayedWithOwnTtl);
            let ttl_ms = if has_own { ttl_ms.min(9_000) } else { ttl_ms };
            let case = format!("{path:?} {restarts} {policies:?}");
            b.advance(ttl_ms.min(60_000) - 1);
            assert_eq!(b.counts(queue).depth, COUNT, "{case}");
            b.advance(10);
            let left = if ttl_ms == u64::MAX { COUNT } else { 0 };
            assert_eq!(b.counts(queue).depth, left, "{case}");
        }
    }
}

#[test]
fn ordered_messages_that_expire_together_are_dead_lettered_in_order() {
    for ttl_ms in [None, Some(500)] {
        let settings = "ordering-key=g message-ttl=1000 dead-letter-queue=dead";
        // One step expires only three messages.
        let mut b = small();
        b.define_queue("dead", "").unwrap();
        b.define_queue("jobs", settings).unwrap();
        let message = |name: &String| crate::harness::Msg {
            ttl_ms,
            ..job(name).header("g", "all")
        };
        // The second round reuses slots in reverse order, because a delayed message remains.
        b.send(&[job("later").header("g", "other").delay(60_000)]);
        for round in 0..2 {
            let names = Vec::from_iter((0..7).map(|n| format!("m{round}.{n}")));
            b.send(&Vec::from_iter(names.iter().map(message)));
            b.advance(1_000);
            assert_eq!(b.take_all("dead"), names.join(" "), "{ttl_ms:?}");
        }
    }
}
