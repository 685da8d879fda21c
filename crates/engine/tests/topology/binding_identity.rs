//! Bindings whose arguments differ only in their encoding are one binding.

use tanda_model::ExchangeSpec;
use tanda_wire::amqp::{Array, Table, Value};

use crate::topology::world::{Msg, World, durable, table};

#[test]
fn the_width_of_numbers_does_not_count_at_any_depth() {
    let narrow = table(&[("b", Value::U8(2)), ("a", Value::I16(-1))]);
    let wide = table(&[("a", Value::I64(-1)), ("b", Value::I64(2))]);
    let nested = |entries| Value::Table(Table::new(entries).unwrap());
    let array = |items| Value::Array(Array::new(items).unwrap());
    for (first, second) in [
        (Value::I32(1), Value::I64(1)),
        (Value::U32(1), Value::I8(1)),
        (Value::F32(1.5), Value::F64(1.5)),
        (nested(&narrow), nested(&wide)),
        (array(b"b\x01"), array(b"I\0\0\0\x01")),
    ] {
        for exchange in ["amq.direct", "amq.fanout", "amq.topic", "amq.headers"] {
            let mut w = World::new();
            let (first, second) = ([("k", first)], [("k", second)]);
            assert_eq!(w.try_bind(exchange, "q1", "", &first), Ok(()));
            assert_eq!(w.try_bind(exchange, "q1", "", &second), Ok(()));
            assert_eq!(w.bindings().len(), 1, "{first:?}");
            let msg = Msg {
                exchange,
                headers: &second,
                ..Msg::default()
            };
            assert_eq!(w.route(&msg), [1], "{first:?}");
            assert_eq!(w.unbind(exchange, "q1", "", &second), Ok(()));
            assert_eq!(w.route(&msg), [0; 0], "{first:?}");
            w.h.restart(0);
            assert!(w.bindings().is_empty(), "{first:?}");
        }
    }
}

#[test]
fn other_values_and_types_are_other_bindings() {
    let mut w = World::new();
    let values = [
        Value::I8(-1),
        Value::U8(255),
        Value::I8(1),
        Value::F64(1.0),
        Value::Bool(true),
        Value::text("1"),
    ];
    for value in values {
        assert_eq!(w.try_bind("amq.direct", "q1", "", &[("k", value)]), Ok(()));
    }
    assert_eq!(w.bindings().len(), values.len());
}

/// A broker whose log binds `{"k": 1}` with two integer widths and optionally unbinds the narrow
/// one. A client cannot do that, so the test binds `{"K": 1}` and patches the records.
fn with_both_widths(unbinds_narrow: bool) -> World {
    let mut w = World::new();
    let spec = ExchangeSpec {
        auto_delete: true,
        ..durable("x", "headers")
    };
    assert_eq!(w.declare(spec), Ok(()));
    let narrow = [("K", Value::I32(1))];
    assert_eq!(w.try_bind("x", "q1", "", &[("k", Value::I64(1))]), Ok(()));
    assert_eq!(w.try_bind("x", "q1", "", &narrow), Ok(()));
    if unbinds_narrow {
        assert_eq!(w.unbind("x", "q1", "", &narrow), Ok(()));
    }
    w.rewrite_log(&table(&narrow), &table(&[("k", Value::I32(1))]));
    w
}

#[test]
fn stored_equivalent_bindings_replay_one_by_one_and_are_unbound_together() {
    for (unbinds_narrow, count) in [(false, 2), (true, 1)] {
        let mut w = with_both_widths(unbinds_narrow);
        assert_eq!(w.bindings().len(), count);
        w.h.take_snapshot();
        w.h.restart(0);
        assert_eq!(w.bindings().len(), count);
        let headers = &[("k", Value::I8(1))];
        let msg = Msg {
            exchange: "x",
            headers,
            ..Msg::default()
        };
        assert_eq!(w.route(&msg), [1]);
        assert_eq!(w.unbind("x", "q1", "", headers), Ok(()));
        assert_eq!((w.bindings(), w.exchanges()), (vec![], vec![]));
        w.h.restart(0);
        assert_eq!((w.bindings(), w.exchanges()), (vec![], vec![]));
    }
}
