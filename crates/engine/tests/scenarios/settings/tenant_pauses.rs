//! The pause of a tenant in a whole virtual host.

use tanda_model::Settlement;
use tanda_model::manage::controls::ControlChange;
use tanda_model::manage::policy::{PauseTenant, ResumeTenant, ShowTenantPause};

use super::{VHOST, scripted};
use crate::scenarios::broker::{Broker, fail, job};

impl Broker {
    fn pause_tenant(&mut self, key: &str, duration_ms: Option<u64>) -> Result<(), String> {
        let request = PauseTenant {
            vhost: VHOST,
            key: key.to_owned(),
            duration_ms,
        };
        self.call(request).map_err(|it| it.text)
    }

    fn resume_tenant(&mut self, key: &str) {
        let key = key.to_owned();
        self.call(ResumeTenant { vhost: VHOST, key });
    }
}

#[test]
fn a_pause_covers_a_later_queue_and_survives_restarts() {
    let mut b = scripted();
    b.pause_tenant("a", None).unwrap();
    b.define_queue("jobs", "").unwrap();
    b.send(&[job("a1").key("a"), job("b1").key("b")]);
    assert_eq!(b.take_all("jobs"), "b1");
    b.restart(0);
    assert_eq!(b.take_all("jobs"), "");
    b.snapshot();
    b.restart(0);
    b.worker("w", "jobs", Some(9));
    assert!(b.order().is_empty());
    let refusal = b.control("jobs", Some("a"), ControlChange::Resume);
    assert!(refusal.unwrap_err().contains("tanda tenant resume"));
    b.resume_tenant("a");
    assert_eq!(b.order(), ["a1"]);
}

#[test]
fn a_timed_pause_is_never_shortened_and_ends_by_itself() {
    let mut b = Broker::with_settings("");
    b.send(&[job("a1").key("a")]);
    for ms in [500, 1_000, 10] {
        b.pause_tenant("a", Some(ms)).unwrap();
    }
    b.restart(400);
    b.worker("w", "jobs", Some(9));
    b.advance(599);
    assert!(b.order().is_empty());
    b.advance(1);
    assert_eq!(b.order(), ["a1"]);
    let key = "a".to_owned();
    assert_eq!(b.call(ShowTenantPause { vhost: VHOST, key }), None);
}

#[test]
fn a_pause_leaves_dead_letters_and_the_controls_of_a_queue() {
    let mut b = Broker::with_settings("queue-type=fila max-attempts=1");
    b.send(&[job("dead").key("a"), job("a1").key("a"), job("b1").key("b")]);
    b.take("jobs", fail(None));
    b.control("jobs", Some("b"), ControlChange::Pause(None))
        .unwrap();
    for key in ["a", "b"] {
        b.pause_tenant(key, None).unwrap();
        b.control("jobs", Some(key), ControlChange::Limit(Some(3)))
            .unwrap();
    }
    assert_eq!(b.take("jobs.dlq", Settlement::Ack).unwrap(), "dead");
    assert_eq!(b.take_all("jobs"), "");
    b.resume_tenant("a");
    b.resume_tenant("b");
    assert_eq!(b.take_all("jobs"), "a1");
}

#[test]
fn a_pause_needs_a_valid_tenant_and_time() {
    let mut b = scripted();
    for (key, ms) in [("", None), (&"k".repeat(256), None), ("a", Some(0))] {
        assert!(
            b.pause_tenant(key, ms)
                .unwrap_err()
                .contains("must be 1 to")
        );
    }
}
