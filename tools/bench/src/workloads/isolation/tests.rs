//! Small versions of the scenarios, against a broker in this process.

use std::path::Path;
use std::time::Duration;

use tanda_server::Embedded;
use tanda_test_support::{PATIENCE, TempDir};

use super::bystander::Bystander;
use super::scenario::{BACKLOG, Consumers, Header, Scenario};
use super::tenant::{Endpoints, Load, Tenant};
use crate::http::accounted_bytes;

const LIMIT_BYTES: u64 = 8 << 20;
/// Unpaged, the entries of this many messages exceed the limit.
const MESSAGES: u64 = 140_000;

fn start(dir: &Path) -> (Embedded, Endpoints) {
    let broker = Embedded::start_with(&[
        ("ephemeral", "false"),
        ("data_dir", dir.to_str().unwrap()),
        ("memory.limit", &format!("{LIMIT_BYTES}B")),
    ]);
    let broker = broker.unwrap();
    let endpoints = Endpoints {
        amqp: broker.address("amqp").unwrap(),
        http: broker.address("http").unwrap(),
    };
    (broker, endpoints)
}

/// Checks that the broker accepts the whole load within its limit, also after a restart, that it
/// serves the other tenant throughout, and that all messages that are due can be consumed.
fn assert_isolated(scenario: Scenario) -> Load {
    let dir = TempDir::new();
    let (broker, endpoints) = start(dir.path());
    let mut tenant = Tenant::declare(endpoints, scenario).unwrap();
    let bystander = Bystander::start(endpoints).unwrap();
    let load = tenant.load(PATIENCE, Duration::from_millis(200)).unwrap();
    assert_served(bystander, endpoints);
    assert_eq!(load.answers.confirmed, scenario.messages, "{load:?}");
    assert_eq!(load.disconnects, [""; 0]);
    let assert_drained = |tenant: &mut Tenant| {
        let drained = tenant.drain(&load).unwrap();
        assert!(drained.is_correct(), "{drained:?}");
    };
    if !scenario.is_persistent {
        assert_drained(&mut tenant);
    }
    tenant.disconnect();
    drop(broker);
    let (_broker, endpoints) = start(dir.path());
    tenant.endpoints = endpoints;
    assert_served(Bystander::start(endpoints).unwrap(), endpoints);
    if scenario.is_persistent && !scenario.is_delayed() {
        assert_drained(&mut tenant);
    }
    load
}

fn assert_served(bystander: Bystander, endpoints: Endpoints) {
    let service = bystander.stop().unwrap();
    assert_eq!(service.interruption, None);
    assert!(service.confirms > 0);
    let accounted = accounted_bytes(endpoints.http).unwrap();
    assert!(accounted < LIMIT_BYTES, "{accounted} bytes");
}

const fn backlog(header: Header) -> Scenario {
    Scenario {
        messages: MESSAGES,
        header,
        ..BACKLOG
    }
}

#[test]
fn a_transient_backlog_exceeds_the_limit() {
    for (messages, body_bytes) in [(MESSAGES / 2, 128), (64, 256 << 10)] {
        let scenario = Scenario {
            messages,
            body_bytes,
            is_persistent: false,
            ..BACKLOG
        };
        assert_isolated(scenario);
    }
}

#[test]
fn a_backlog_with_equal_delays_exceeds_the_limit() {
    assert_isolated(backlog(Header::EqualDelay));
}

#[test]
fn a_backlog_with_random_delays_exceeds_the_limit() {
    assert_isolated(backlog(Header::RandomDelay));
}

#[test]
fn an_ordered_backlog_exceeds_the_limit() {
    assert_isolated(backlog(Header::Groups(200)));
}

#[test]
fn consumers_that_never_acknowledge_get_a_part_of_the_backlog() {
    let scenario = Scenario {
        consumers: Consumers::Competing(4),
        ..backlog(Header::None)
    };
    let delivered = assert_isolated(scenario).delivered;
    assert!((1..MESSAGES).contains(&delivered), "{delivered}");
}

#[test]
fn a_large_message_reaches_every_consumer() {
    for is_persistent in [true, false] {
        let scenario = Scenario {
            messages: 1,
            body_bytes: 3 << 19,
            is_persistent,
            queues: 20,
            consumers: Consumers::OnePerQueue,
            ..BACKLOG
        };
        assert_eq!(assert_isolated(scenario).delivered, 20);
    }
}

#[test]
fn a_wide_fanout_exceeds_the_limit() {
    for is_persistent in [true, false] {
        let scenario = Scenario {
            messages: 16,
            body_bytes: 4096,
            is_persistent,
            queues: 200,
            ..BACKLOG
        };
        assert_isolated(scenario);
    }
}
