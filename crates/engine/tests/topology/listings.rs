//! Exchange counters, and the sliced lists of the management API.

use tanda_model::manage::routing::{
    BindingCursor, BindingFilter, ExchangeCounts, ReadBindings, SampleExchange,
};
use tanda_model::{AdminCall, Destination, QueueRequest, Request, SettleBatch, VhostId};
use tanda_wire::amqp::Value;

use crate::topology::world::{Msg, World, batch_of};

fn ask<C: AdminCall>(w: &mut World, call: C) -> C::Reply {
    C::from_reply(w.h.admin(call.into_request())).unwrap()
}

#[test]
fn publishes_and_transactions_count_at_the_exchange_that_they_name() {
    let mut w = World::new();
    w.exchange("x", "direct");
    w.bind("x", "q1", "k");
    w.bind("x", "q2", "k");
    let keys = ["k", "k", "a", "b", "c", "d", "e", "f", "b"];
    let messages = keys.map(|key| Msg {
        exchange: "x",
        key,
        ..Msg::default()
    });
    let mut batch = batch_of(&messages);
    batch.items[2].mandatory = true;
    let transaction = QueueRequest::Transaction(batch.clone(), SettleBatch::default());
    for request in [QueueRequest::Publish(batch), transaction] {
        let reply = w.reply();
        w.h.handle(Request::Queue(reply, request));
        w.to("", "q1");
    }
    let sample = |w: &mut World| {
        let (vhost, name) = (VhostId::DEFAULT, "x".to_owned());
        ask(w, SampleExchange { vhost, name }).unwrap()
    };
    let it = sample(&mut w);
    let ExchangeCounts {
        publish_in,
        publish_out,
        dropped,
        returned,
    } = it.rates;
    let readings = [publish_in, publish_out, dropped, returned];
    assert_eq!(readings.map(|it| it.total), [18, 8, 12, 2]);
    assert!(readings.iter().all(|it| it.rate_milli > 0));
    let recent: Vec<_> = it.recent_keys.iter().map(|it| it.key.as_str()).collect();
    assert_eq!(recent, ["b", "f", "e", "d", "c"]);
    assert_eq!(it.recent_keys[0].count, 4);

    w.delete("x", false).unwrap();
    w.exchange("x", "direct");
    let it = sample(&mut w);
    assert_eq!((it.rates.publish_in.total, it.recent_keys.len()), (0, 0));
    assert_eq!(w.h.engine.status().exchange_totals().publish_in, 20);
}

#[test]
fn slices_return_every_binding_once() {
    let mut w = World::new();
    w.exchange("x", "direct");
    // Large arguments fill a slice with few bindings.
    let text = "a".repeat(60_000);
    for n in 0..120 {
        let (source, to) = (["x", "amq.direct"][n % 2], ["q1", "q2", "q2"][n % 3]);
        let args = [("a", Value::text(&text))];
        w.try_bind(source, to, &n.to_string(), &args).unwrap();
    }
    let q2 = Some(Destination::Queue("q2".to_owned()));
    let x = Some("x".to_owned());
    for (source, destination, expected) in [
        (None, None, 124),
        (x.clone(), None, 60),
        (None, q2.clone(), 81),
        (x, q2, 40),
    ] {
        let vhost = Some(VhostId::DEFAULT);
        let filter = BindingFilter {
            vhost,
            source,
            destination,
        };
        let (mut keys, mut slices, mut next) = (Vec::new(), 0, Some(BindingCursor::default()));
        while let Some(cursor) = next {
            let filter = filter.clone();
            let slice = ask(&mut w, ReadBindings { filter, cursor }).unwrap();
            keys.extend(slice.items.into_iter().map(|it| it.key));
            (slices, next) = (slices + 1, slice.next);
        }
        assert_eq!(keys.len(), expected, "{filter:?}");
        keys.sort_unstable();
        keys.dedup();
        assert_eq!(keys.len(), expected, "{filter:?}");
        assert!(slices > 1, "{filter:?}");
    }
}
