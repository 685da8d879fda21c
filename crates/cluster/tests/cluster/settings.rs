//! Confirmed policies and updates govern every group. Host 0 leads the meta group, and host 1 the
//! queue.

use tanda_cluster::{Packet, TrafficClass};
use tanda_model::manage::policy::{ClearPolicy, SetPolicy};
use tanda_model::manage::settings::ChangeSettings;
use tanda_model::settings::{Changes, Setting};
use tanda_model::{
    AdminCall, AdminReply, ApplyTo, Event, Outcome, Policy, PolicyKind, QueueRequest, Request,
    VhostId,
};

use crate::client::{QUEUE, batch};
use crate::net::Net;

const VHOST: VhostId = VhostId::DEFAULT;

pub(crate) fn with_queue() -> Net {
    let mut net = Net::with_groups(3);
    net.create(0);
    net.move_queue(QUEUE, 1);
    net
}

fn set_policy(net: &mut Net, key: &str, value: u32) {
    let len = [key.len().try_into().unwrap()];
    let policy = Policy {
        name: "p".to_owned(),
        pattern: format!("^{QUEUE}$"),
        apply_to: ApplyTo::FilaQueues,
        definition: [&len, key.as_bytes(), b"I", &value.to_be_bytes()]
            .concat()
            .into(),
        priority: 0,
    };
    let call = SetPolicy {
        vhost: VHOST,
        kind: PolicyKind::Regular,
        policy,
    };
    SetPolicy::from_reply(net.admin(0, call.into_request()))
        .unwrap()
        .unwrap();
}

fn clear_policy(net: &mut Net) {
    let call = ClearPolicy {
        vhost: VHOST,
        kind: PolicyKind::Regular,
        name: "p".to_owned(),
    };
    assert_eq!(
        ClearPolicy::from_reply(net.admin(0, call.into_request())),
        Some(true)
    );
}

/// The queue's group keeps its leader, but gets no order.
fn drop_orders(net: &mut Net) {
    let group = net.led_by(1)[0];
    net.drops = Box::new(move |_, _, it| {
        it.class == TrafficClass::Forwarding && Packet::group_of(&it.bytes) == group
    });
}

/// No call or result leaves the queue's host.
fn drop_calls(net: &mut Net) {
    net.drops = Box::new(|from, _, it| from == 1 && it.class == TrafficClass::Forwarding);
}

fn heal(net: &mut Net) {
    net.drops = Box::new(|_, _, _| false);
    net.pass(5_000);
}

#[test]
fn a_group_that_misses_the_removal_of_a_policy_discards_nothing() {
    let outages: [fn(&mut Net); 4] = [
        drop_orders,
        |net| net.drops = Box::new(|_, to, it| to == 1 && it.class == TrafficClass::Forwarding),
        |net| {
            let group = net.led_by(1)[0];
            net.drops = Box::new(move |_, _, it| Packet::group_of(&it.bytes) == group);
        },
        |net| {
            drop_orders(net);
            net.move_leader(2);
        },
    ];
    for outage in outages {
        for key in ["message-ttl", "expires"] {
            let mut net = with_queue();
            set_policy(&mut net, key, 12_000);
            net.publish(0, 0..5);
            net.publish_delayed(0, 5..10, 100);
            outage(&mut net);
            clear_policy(&mut net);
            net.pass(12_000);
            heal(&mut net);
            net.assert_holds(0, 0..10);
        }
    }
}

#[test]
fn a_publish_waits_for_the_confirmed_policies_or_is_refused() {
    for heals_in_time in [true, false] {
        let mut net = with_queue();
        set_policy(&mut net, "max-length", 1);
        drop_orders(&mut net);
        clear_policy(&mut net);
        let conn = net.send(1, |reply| {
            Request::Queue(reply, QueueRequest::Publish(batch(0..10, 0)))
        });
        net.pass(if heals_in_time { 1_000 } else { 6_000 });
        assert_eq!(net.has_answer(1, conn), !heals_in_time);
        heal(&mut net);
        let is_refused = matches!(
            net.answer(1, conn),
            Event::Unavailable {
                outcome: Outcome::NotExecuted,
                ..
            }
        );
        assert_eq!(is_refused, !heals_in_time);
        net.assert_holds(0, 0..if heals_in_time { 10 } else { 0 });
    }
}

#[test]
fn a_data_group_serves_throughout_a_meta_election() {
    let mut net = with_queue();
    let publish = |reply| Request::Queue(reply, QueueRequest::Publish(batch(0..1, 0)));
    let conn = net.send(1, publish);
    net.next_event(1, conn);
    net.crash(0);
    for token in 2..60 {
        let now = net.now;
        net.member(1)
            .on_request(now, publish(tanda_model::ReplyTo { conn, token }));
        net.pass(100);
        assert!(net.has_answer(1, conn), "{token}");
        assert!(matches!(net.next_event(1, conn), Event::Queue(..)));
    }
}

/// Whether the meta group's follower on host 2 has received this text.
fn has_meta_replicated(net: &Net, text: &[u8]) -> bool {
    net.recorded.iter().flatten().any(|(to, bytes)| {
        *to == 2
            && Packet::group_of(bytes).is_meta()
            && bytes.windows(text.len()).any(|it| it == text)
    })
}

#[test]
fn an_update_reaches_the_meta_group_although_its_report_is_lost() {
    for crashes in [false, true] {
        let mut net = with_queue();
        net.recorded = Some(Vec::new());
        let update = |reply, header: &str| {
            let changes = Changes(vec![(Setting::TtlHeader, Some(header.into()))]);
            let request = ChangeSettings {
                vhost: VHOST,
                name: QUEUE.to_owned(),
                changes,
            }
            .into_request();
            Request::Admin { reply, request }
        };
        let conn = net.send(1, |reply| update(reply, "first-update"));
        net.next_event(1, conn);
        net.pass(500);
        drop_calls(&mut net);
        let now = net.now;
        net.member(1).on_request(
            now,
            update(tanda_model::ReplyTo { conn, token: 2 }, "second-update"),
        );
        let event = net.answer(1, conn);
        assert!(
            matches!(event, Event::Admin { reply, .. } if *reply == AdminReply::Updated(Ok(())))
        );
        net.pass(500);
        assert!(has_meta_replicated(&net, b"first-update"));
        assert!(!has_meta_replicated(&net, b"second-update"));
        if crashes {
            net.crash(1);
        }
        heal(&mut net);
        assert!(has_meta_replicated(&net, b"second-update"));
    }
}
