//! Policies change between single passes of a busy queue. The harness checks the invariants after
//! each step, and replica equality at each restart.

use proptest::prelude::*;
use tanda_model::manage::policy::SetPolicy;
use tanda_model::{AdminCall, PolicyKind, Request};
use tanda_wire::amqp::Value;

use super::{VHOST, int, policy, small, throttled};
use crate::harness::build;
use crate::harness::late_reads::ReadMode;
use crate::scenarios::broker::{Broker, CLIENT, job};
use crate::scenarios::declared::{ACK, REJECT, REQUEUE, args, durable};

fn change_policy(b: &mut Broker, bits: u16) {
    let number = i64::from(bits >> 9);
    let all = [
        ("message-ttl", int(number * 10)),
        ("max-length", int(number)),
        ("max-length-bytes", int(number * 4)),
        ("ordering-key", Value::text("tenant")),
        ("fairness-key", Value::text("tenant")),
        ("retry-initial-ms", int(200)),
        ("dead-letter-exchange", Value::text("amq.fanout")),
        ("dead-letter-strategy", Value::text("at-least-once")),
    ];
    let chosen = (0..).zip(all).filter(|(bit, _)| bits >> bit & 1 == 1);
    let mut keys: Vec<_> = chosen.map(|(_, it)| it).collect();
    keys.push(("queue-mode", Value::text("lazy")));
    let mut policy = policy("p", "jobs", &keys);
    if bits >> 8 & 1 == 1 {
        policy.definition = [args(&keys), throttled(1, Some("tenant"))].concat().into();
    }
    let call = SetPolicy {
        vhost: VHOST,
        kind: PolicyKind::Regular,
        policy,
    };
    let reply = build::reply_to(CLIENT, 0);
    b.handle(Request::Admin {
        reply,
        request: call.into_request(),
    });
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_byte_limit_is_exact_after_any_changes(
        steps in prop::collection::vec((0..10_u8, any::<u16>(), any::<u16>()), 1..50),
        mode in prop::sample::select(&[ReadMode::Immediate, ReadMode::Late, ReadMode::LateOnly]),
    ) {
        let mut b = small();
        b.declared(CLIENT, durable("jobs"));
        let mut sent = 0;
        for (step, a, mask) in steps {
            match step {
                0..=2 => {
                    let some = (sent..sent + a % 30).map(|n| {
                        let tenant = (n % 3).to_string();
let message = job(&format!("{n:04}")).header("tenant", &tenant);
                        message.delay(if mask % 7 == n % 7 { 300 } else { 0 })
                    });
                    b.publish(&some.collect::<Vec<_>>());
                    sent += a % 30;
                }
                3 | 4 => change_policy(&mut b, a & (mask | 0xfe00)),
                5 | 6 => {
                    let name = b.get(CLIENT, "jobs").0;
                    if let Some(name) = name.get(..4) {
                        b.settle("jobs", &[(name, [ACK, REQUEUE, REJECT][usize::from(a % 3)])]);
                    }
                }
                7 => {
                    b.h.now = b.h.now.after_ms(u64::from(a % 200));
                    b.pass();
                }
                8 => b.h.take_snapshot(),
                _ => b.h.restart(1),
            }
        }
        b.clear_policy("p");
        b.advance(1_000_000);
        let depth = b.counts("jobs").depth;
        b.h.journal.reads.mode = mode;
        b.h.journal.reads.caches_one = mode == ReadMode::Late;
        b.define(&[("max-length-bytes", int(4 * 7))]);
        prop_assert_eq!(b.counts("jobs").depth, depth.min(7));
        b.h.assert_replicated();
    }
}
