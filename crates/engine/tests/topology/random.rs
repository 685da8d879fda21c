//! Random histories: the engine and the model agree after every step.

use std::collections::BTreeSet;

use proptest::prelude::*;
use tanda_model::{
    AdminReply, AdminRequest, Event, ExchangeSpec, Output, PublishResult, QueueEvent, QueueRequest,
    Request, TopologyCode, WatchEvent, WatchRequest,
};
use tanda_wire::amqp::Value;

use crate::topology::model::{Exchange, HASH, Model, RANDOM, Watch};
use crate::topology::watches;
use crate::topology::world::{Msg, QUEUES, World, batch_of, durable, table};

const EXCHANGES: [&str; 5] = ["a", "b", "c", "d", "e"];
const KINDS: [&str; 6] = ["direct", "fanout", "topic", "headers", HASH, RANDOM];
const KEYS: [&str; 12] = [
    "", "", "1", "1", "3", "x", "x.y", "#", "*", "x.#", "#.y", "*.*",
];
const ARGUMENTS: u8 = 6;
const ROUTING_KEYS: [&str; 6] = ["", "x", "x.y", "y.y", ".", "x.z.y"];

#[derive(Clone, Debug)]
enum Op {
    Declare {
        name: usize,
        /// An index of `KINDS`, plus its length for a delayed exchange.
        kind: usize,
        durable: bool,
        auto_delete: bool,
        alternate: Option<usize>,
    },
    Delete(usize, bool),
    Bind(usize, usize, usize, u8),
    Unbind(usize, usize, usize, u8),
    /// Unbinds a binding that exists, with integers of this width.
    UnbindKnown(prop::sample::Index, u8),
    DeleteQueue(usize),
    CreateQueue(usize),
    Publish(usize, usize, u8),
    Watch(u32, usize, usize, u32),
    Unwatch(u32),
    Drained(u32, u32),
    Restart,
    Snapshot,
}

fn op() -> impl Strategy<Value = Op> {
    let name = || 0..EXCHANGES.len();
    let to = || 0..EXCHANGES.len() + QUEUES.len();
    let key = || 0..KEYS.len();
    let args = || 0..2 * ARGUMENTS;
    prop_oneof![
        4 => (name(), 0..12_usize, any::<bool>(), any::<bool>(), prop::option::of(name())).prop_map(
            |(name, kind, durable, auto_delete, alternate)| Op::Declare {
                name,
                kind,
                durable,
                auto_delete,
                alternate,
            }
        ),
        1 => (name(), any::<bool>()).prop_map(|(name, unused)| Op::Delete(name, unused)),
        8 => (name(), to(), key(), args()).prop_map(|(a, b, c, d)| Op::Bind(a, b, c, d)),
        4 => (name(), to(), key(), args()).prop_map(|(a, b, c, d)| Op::Unbind(a, b, c, d)),
        2 => (any::<prop::sample::Index>(), 0..2_u8).prop_map(|(a, b)| Op::UnbindKnown(a, b)),
        1 => (0..QUEUES.len()).prop_map(Op::DeleteQueue),
        2 => (0..QUEUES.len()).prop_map(Op::CreateQueue),
        8 => (name(), 0..ROUTING_KEYS.len(), 0..4_u8).prop_map(|(a, b, c)| Op::Publish(a, b, c)),
        4 => (1..5_u32, name(), key(), 1..3_u32).prop_map(|(a, b, c, d)| Op::Watch(a, b, c, d)),
        1 => (1..5_u32).prop_map(Op::Unwatch),
        2 => (1..5_u32, 0..3_u32).prop_map(|(a, b)| Op::Drained(a, b)),
        1 => Just(Op::Restart),
        1 => Just(Op::Snapshot),
    ]
}

fn destination(to: usize) -> &'static str {
    EXCHANGES
        .get(to)
        .copied()
        .unwrap_or_else(|| QUEUES[to - EXCHANGES.len()])
}

/// Arguments of the model's number `number % ARGUMENTS`, whose integers have the width that the
/// rest of `number` selects. See [`crate::topology::model::headers_match`].
fn args(number: u8) -> Vec<(&'static str, Value<'static>)> {
    let one = [Value::I8(1), Value::I64(1)][usize::from(number / ARGUMENTS)];
    match number % ARGUMENTS {
        0 => Vec::new(),
        1 => vec![("h1", Value::Void)],
        2 => vec![("h2", Value::Void)],
        3 => vec![("h1", one), ("h2", Value::Bool(true))],
        4 => vec![
            ("x-match", Value::text("any")),
            ("h1", one),
            ("h2", Value::Void),
        ],
        _ => vec![("h1", one), ("h2", Value::Bool(false))],
    }
}

#[expect(clippy::too_many_lines, reason = "one arm for each step")]
fn step(w: &mut World, model: &mut Model, op: &Op) {
    match *op {
        Op::Declare {
            name,
            kind,
            durable: durable_too,
            auto_delete,
            alternate,
        } => {
            let name = EXCHANGES[name];
            let alternate = alternate.map(|it| EXCHANGES[it]);
            let (is_delayed, kind) = (kind >= KINDS.len(), KINDS[kind % KINDS.len()]);
            let args = alternate.map(|it| ("alternate-exchange", Value::text(it)));
            let wrapped = is_delayed.then(|| ("x-delayed-type", Value::text(kind)));
            let args: Vec<_> = args.into_iter().chain(wrapped).collect();
            let spec = ExchangeSpec {
                durable: durable_too,
                auto_delete,
                args: table(&args).into(),
                ..durable(
                    name,
                    if is_delayed {
                        "x-delayed-message"
                    } else {
                        kind
                    },
                )
            };
            let declared = Exchange {
                name: name.to_owned(),
                kind,
                is_delayed,
                durable: durable_too,
                auto_delete,
                alternate: alternate.map(str::to_owned),
            };
            let result = w.declare(spec);
            match model.exchange(name) {
                None => {
                    assert_eq!(result, Ok(()));
                    model.exchanges.push(declared);
                }
                Some(known) => {
                    let declared = Exchange {
                        is_delayed: is_delayed && known.is_delayed,
                        ..declared
                    };
                    let same = format!("{known:?}") == format!("{declared:?}");
                    assert_eq!(result.is_ok(), same, "{result:?}");
                }
            }
        }
        Op::Delete(name, if_unused) => {
            let name = EXCHANGES[name];
            let used = model.bindings.iter().any(|it| it.0 == name)
                || model.watches.iter().any(|it| it.exchange == name);
            let result = w.delete(name, if_unused);
            if if_unused && used {
                assert_eq!(result.unwrap_err().0, TopologyCode::PreconditionFailed);
            } else {
                assert_eq!(result, Ok(()));
                model.delete_exchange(name);
            }
        }
        Op::Bind(from, to, key, number) => {
            let (from, to, key) = (EXCHANGES[from], destination(to), KEYS[key]);
            let result = w.try_bind(from, to, key, &args(number));
            let bound = model.bind((from.into(), to.into(), key.into(), number % ARGUMENTS));
            assert_eq!(result.is_ok(), bound, "{result:?}");
        }
        Op::Unbind(from, to, key, number) => {
            let (from, to, key) = (EXCHANGES[from], destination(to), KEYS[key]);
            assert_eq!(w.unbind(from, to, key, &args(number)), Ok(()));
            model.unbind(&(from.into(), to.into(), key.into(), number % ARGUMENTS));
        }
        Op::UnbindKnown(at, width) => {
            let at = at.index(model.bindings.len().max(1));
            if let Some(it) = model.bindings.iter().nth(at).cloned() {
                let args = args(it.3 + width * ARGUMENTS);
                assert_eq!(w.unbind(&it.0, &it.1, &it.2, &args), Ok(()));
                model.unbind(&it);
            }
        }
        Op::DeleteQueue(at) => {
            if model.queues.contains(QUEUES[at]) {
                w.delete_queue(QUEUES[at]);
                model.delete_queue(QUEUES[at]);
            }
        }
        Op::CreateQueue(at) => {
            if model.queues.insert(QUEUES[at].to_owned()) {
                w.h.create_plain(QUEUES[at]);
            }
        }
        Op::Publish(exchange, key, headers) => {
            publish(w, model, (EXCHANGES[exchange], ROUTING_KEYS[key], headers));
        }
        Op::Watch(token, exchange, key, buffer) => {
            watch(w, model, (token, EXCHANGES[exchange], KEYS[key], buffer));
        }
        Op::Unwatch(token) => {
            let sub = watches::sub(token);
            w.h.handle(Request::Watch(sub, WatchRequest::Stop));
            model.watches.retain(|it| it.token != token);
        }
        Op::Drained(token, events) => {
            let sub = watches::sub(token);
            w.h.handle(Request::Watch(sub, WatchRequest::Drained(events)));
            for watch in model.watches.iter_mut().filter(|it| it.token == token) {
                watch.under_way = watch.under_way.saturating_sub(events);
            }
        }
        Op::Restart => {
            w.h.restart(0);
            model.restart();
        }
        Op::Snapshot => w.h.take_snapshot(),
    }
}

fn publish(w: &mut World, model: &mut Model, (exchange, key, mask): (&str, &str, u8)) {
    if model.exchange(exchange).is_none() {
        return;
    }
    let all = [("h1", Value::I32(1)), ("h2", Value::Bool(true))];
    let there: Vec<u8> = (1..3).filter(|n| mask & n != 0).collect();
    let headers: Vec<_> = there.iter().map(|n| all[usize::from(*n) - 1]).collect();
    let (before, copies_before) = (
        w.depths(),
        w.h.engine.status().exchange_totals().publish_out,
    );
    let batch = batch_of(&[Msg {
        exchange,
        key,
        headers: &headers,
        ..Msg::default()
    }]);
    // Planning the route first, successfully or not, must not change the result.
    let steps = [0, 8, 1 << 20][key.len() % 3];
    let fits = w.h.engine.items_within(&batch, &batch.items, steps);
    assert!(fits == 1 || steps < 1 << 20);
    let reply = w.reply();
    let out =
        w.h.handle(Request::Queue(reply, QueueRequest::Publish(batch)));
    let after = w.depths();
    let more = before
        .iter()
        .zip(&after)
        .map(|(before, after)| after - before);
    let got: Vec<_> = QUEUES
        .iter()
        .zip(more)
        .filter(|(_, more)| *more > 0)
        .collect();
    assert!(got.iter().all(|(_, more)| *more == 1), "{got:?}");
    let got: BTreeSet<_> = got
        .into_iter()
        .map(|(name, _)| (*name).to_owned())
        .collect();
    let mut events: Vec<_> = out.iter().filter_map(watched).collect();
    events.sort_unstable();
    let mut possible = (0..1000).map(|choice| model.route(exchange, key, &there, choice));
    let (expected, seen) = possible
        .find(|(queues, seen)| {
            let copies = (queues.len() + seen.len()) as u64;
            let counted = w.h.engine.status().exchange_totals().publish_out - copies_before;
            *queues == got && copies == counted && model.clone().tell(seen) == events
        })
        .unwrap_or_else(|| panic!("{exchange:?} {key:?} {there:?}: {got:?} {events:?}"));
    let told = model.tell(&seen);
    let Some(Event::Queue(_, QueueEvent::Published(results))) = out.last().map(|it| &it.event)
    else {
        panic!("{out:?}");
    };
    match results[0] {
        PublishResult::Stored(_) => assert!(!expected.is_empty()),
        PublishResult::Sent { receivers } => {
            assert!(expected.is_empty() && !seen.is_empty());
            assert_eq!(receivers as usize, told.len());
        }
        PublishResult::Unroutable => assert!(expected.is_empty() && seen.is_empty()),
        other => panic!("{other:?}"),
    }
}

fn watched(output: &Output) -> Option<(u32, u64)> {
    match &output.event {
        Event::Watch(token, WatchEvent::Message(message)) => Some((*token, message.dropped)),
        _ => None,
    }
}

fn watch(
    w: &mut World,
    model: &mut Model,
    (token, exchange, pattern, buffer): (u32, &str, &str, u32),
) {
    let (sub, spec) = (
        watches::sub(token),
        watches::spec(exchange, pattern, buffer),
    );
    let out = w.h.handle(Request::Watch(sub, WatchRequest::Start(spec)));
    let [Event::Watch(_, WatchEvent::Started(result))] = [&out[0].event] else {
        panic!("{out:?}");
    };
    model.watches.retain(|it| it.token != token);
    match model.exchange(exchange) {
        None => model.exchanges.push(Exchange {
            name: exchange.to_owned(),
            kind: "topic",
            is_delayed: false,
            durable: true,
            auto_delete: false,
            alternate: None,
        }),
        Some(it) if it.kind == "topic" => {}
        Some(_) => {
            let error = result.as_ref().unwrap_err();
            assert_eq!(error.code, TopologyCode::WrongType);
            return;
        }
    }
    assert_eq!(*result, Ok(()));
    model.watches.push(Watch {
        token,
        exchange: exchange.to_owned(),
        pattern: pattern.to_owned(),
        buffer,
        under_way: 0,
        dropped: 0,
    });
}

fn compare(w: &mut World, model: &Model) {
    let mut names: Vec<_> = model.exchanges.iter().map(|it| it.name.clone()).collect();
    names.sort();
    assert_eq!(w.exchanges(), names);
    let vhost = tanda_model::VhostId::DEFAULT;
    let AdminReply::Bindings(Ok(all)) = w.h.admin(AdminRequest::ListBindings { vhost }) else {
        panic!("no bindings");
    };
    assert_eq!(
        all.len(),
        model.bindings.len(),
        "{all:?}\n{:?}",
        model.bindings
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, ..ProptestConfig::default() })]

    #[test]
    fn the_engine_and_the_model_agree(ops in prop::collection::vec(op(), 1..60)) {
        let mut w = World::new();
        let mut model = Model {
            queues: QUEUES.iter().map(|it| (*it).to_owned()).collect(),
            ..Model::default()
        };
        for op in &ops {
            step(&mut w, &mut model, op);
            compare(&mut w, &model);
        }
        w.h.restart(0);
        model.restart();
        compare(&mut w, &model);
    }
}
