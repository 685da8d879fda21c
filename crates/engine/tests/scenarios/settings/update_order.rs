//! Updates of a queue apply in the order of their arrival.

use tanda_model::manage::settings::ChangeSettings;
use tanda_model::settings::{Changes, Setting, SettingValue};
use tanda_model::{AdminCall, AdminReply, ConnId, ConnRequest, Request};

use super::{VHOST, scripted, table};
use crate::harness::build;
use crate::scenarios::broker::{Broker, CLIENT};

const INVALID: &str = "on-enqueue=syntax";
const SCRIPTS: [&str; 4] = ["", "on-enqueue=nil", "on-failure=nil", INVALID];

fn with_queues() -> Broker {
    let mut b = scripted();
    b.define_queue("jobs", "max-attempts=1").unwrap();
    b.define_queue("other", "").unwrap();
    b
}

/// Sends an update without running the script host, and returns its token.
fn begin(b: &mut Broker, conn: ConnId, name: &str, pairs: &str) -> u32 {
    let update = ChangeSettings {
        vhost: VHOST,
        name: name.to_owned(),
        changes: Changes::parse(&table("", pairs)).unwrap(),
    };
    let (reply, request) = (build::reply_to(conn, b.h.token()), update.into_request());
    b.handle(Request::Admin { reply, request });
    reply.token
}

fn max_attempts(b: &mut Broker) -> Option<SettingValue> {
    b.out.extend(b.h.run_scripts());
    b.settings("jobs")
        .into_iter()
        .find(|it| it.0 == Setting::MaxAttempts)?
        .1
}

#[test]
fn the_last_valid_update_wins_even_if_the_clients_have_left() {
    for case in 0..64 {
        let scripts = [case % 4, case / 4 % 4, case / 16].map(|it| SCRIPTS[it]);
        let (mut b, mut expected) = (with_queues(), 1);
        for (value, script) in (2..).zip(scripts) {
            let conn = b.connect(build::conn_limits(1, 1));
            begin(
                &mut b,
                conn,
                "jobs",
                &format!("max-attempts={value} {script}"),
            );
            b.handle(Request::Conn(conn, ConnRequest::Disconnect));
            if script != INVALID {
                expected = value;
            }
        }
        assert_eq!(
            max_attempts(&mut b),
            Some(SettingValue::Integer(expected)),
            "{scripts:?}"
        );
        assert_eq!(b.h.engine.waiting_replies().count(), 0);
    }
}

#[test]
fn a_check_holds_a_limited_number_of_updates_and_only_those_of_its_queue() {
    let mut b = with_queues();
    begin(&mut b, CLIENT, "jobs", "on-enqueue=nil");
    for value in 1..=256 {
        begin(&mut b, CLIENT, "jobs", &format!("max-attempts={value}"));
    }
    let excess = begin(&mut b, CLIENT, "jobs", "max-attempts=1");
    assert!(matches!(b.answer(excess), AdminReply::Updated(Err(_))));
    let other = begin(&mut b, CLIENT, "other", "max-attempts=1");
    assert_eq!(b.answer(other), AdminReply::Updated(Ok(())));
    assert_eq!(max_attempts(&mut b), Some(SettingValue::Integer(256)));
}
