//! A disk can return corrupt bytes for the headers that a throttle needs, and intact bytes for the
//! delivery that follows.

use tanda_model::manage::policy::SetPolicy;
use tanda_model::{
    AdminCall, ApplyTo, LeaseMode, Policy, PolicyKind, Request, SubRequest, SubscribeSpec, VhostId,
};

use crate::old_data::declared::{Argument, table};
use crate::support::{CONSUMER, World, named, publish_batch, span, sub};

/// Allows one job in ten seconds, either by a bucket for each value of `h` or by its cost.
fn throttle(world: &mut World, by_cost: bool) {
    use Argument::{Number, OneTable, Text};
    let mut fields = vec![("name", Text("api")), ("window_ms", Number(10_000))];
    fields.extend(match by_cost {
        true => [("counts", Text("cost")), ("max_deliveries", Number(6))],
        false => [("key", Text("header:h")), ("max_deliveries", Number(1))],
    });
    let mut settings = vec![("throttles", OneTable(table(&fields)))];
    settings.extend(by_cost.then_some(("cost-header", Text("h"))));
    let policy = Policy {
        name: "api".to_owned(),
        pattern: "^jobs$".to_owned(),
        apply_to: ApplyTo::Queues,
        priority: 0,
        definition: table(&settings),
    };
    let request = SetPolicy {
        vhost: VhostId::DEFAULT,
        kind: PolicyKind::Regular,
        policy,
    };
    let token = world.admin(request.into_request());
    world.run_until_idle();
    SetPolicy::from_reply(world.admin_reply(token).unwrap())
        .unwrap()
        .unwrap();
}

/// Sends 100 jobs with the header `h: 5`, so that the first are no longer in memory.
fn send(world: &mut World) {
    for n in 0..100_u8 {
        let mut batch = publish_batch("jobs", &[vec![n; 4_000]]);
        let without_headers = &batch.data[b"jobs\0\0".len()..];
        let data = [b"jobs\0\x01\0\x01h\0\x015", without_headers].concat();
        batch.items[0].content = span(4, data.len() - 4);
        batch.data = data.into();
        world.publish_all(batch);
        world.run_until_idle();
    }
}

#[test]
fn a_job_whose_headers_were_corrupt_once_waits_for_its_throttle() {
    for by_cost in [false, true] {
        for lease in [LeaseMode::Timed, LeaseMode::Connection, LeaseMode::NoAck] {
            let mut world = World::new();
            world.create(named("jobs"));
            throttle(&mut world, by_cost);
            send(&mut world);
            for name in world.disk.names() {
                let content = world.disk.content(&name).unwrap();
                if let Some(at) = content.windows(100).position(|it| it == [1; 100]) {
                    world.disk.rot(&name, at);
                }
            }
            let consumer = sub(CONSUMER, 9);
            let spec = SubscribeSpec {
                queue: "jobs".to_owned(),
                lease,
                ..SubscribeSpec::default()
            };
            world.handle(Request::Sub(consumer, SubRequest::Subscribe(spec)));
            // The deliveries wait for the flush.
            world.run();
            world.disk.mend();
            let leased = world.stats("jobs").counts.in_flight;
            assert_eq!(leased, 2, "the headers were readable: {by_cost} {lease:?}");

            let mut windows = Vec::new();
            for ms in [5_000, 10_000, 10_000] {
                world.pass(ms, 100);
                let received = world.received(consumer).into_iter();
                windows.push(Vec::from_iter(
                    received.map(|it| *it.payload.last().unwrap()),
                ));
            }
            // The next job can take the turn of the withheld one.
            windows.sort();
            assert_eq!(windows, [[0], [1], [2]], "{by_cost} {lease:?}");
        }
    }
}
