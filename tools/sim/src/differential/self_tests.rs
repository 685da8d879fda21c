//! A scenario for the differential test's own checks; see [`crate::self_tests`].

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test may panic"
)]

use tanda_model::settings::{Setting, Values};

use super::audit::Audit;
use super::client::Client;
use super::script::{Action, Step, Verdict};
use super::side::Side;
use super::topology::{ROUTING_KEYS, Scope, Topology};
use crate::Canary;
use crate::faultless::{Broker, Layout};
use crate::random::Random;

pub fn letters_for_several_full_keys_race_when_their_target_gains_room() {
    let topology = Topology::draw_congested(&mut Random::stream(0, "test"), Scope::Plain);
    let source = &topology.0[0];
    let target = source.targets[0];
    let mut limited = Values::default();
    limited.set(Setting::MaxLengthPerKey, Some(1.into()));
    let mut routed = Values::default();
    let exchange = source.dead_letter_exchange();
    routed.set(Setting::DeadLetterExchange, Some(exchange.as_str().into()));
    routed.set(Setting::DeadLetterStrategy, Some("at-least-once".into()));
    let key = ROUTING_KEYS[0];
    let steps = [
        (target, Action::Create(limited)),
        (source.name, Action::Create(routed)),
        (source.name, Action::Publish { tags: 0..20, key }),
        (source.name, Action::Receive),
        (source.name, Action::Settle(&[Verdict::Reject], None)),
        (target, Action::Purge),
    ];
    let steps = steps.map(|(queue, action)| Step {
        queue: queue.to_owned(),
        action,
    });
    for shards in [0, 2] {
        let broker = Broker::start(0, Layout::new(1, shards), Canary::None).unwrap();
        let mut side = Side::new(Client::connect(broker).unwrap(), &topology).unwrap();
        let mut audit = Audit::new(&topology);
        for step in &steps {
            audit.check(step, side.run(step).unwrap()).unwrap();
            let is_race = matches!(step.action, Action::Purge);
            assert_eq!(audit.raced.contains(target), is_race, "{step}");
        }
    }
}
