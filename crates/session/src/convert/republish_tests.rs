//! How delivery changes `x-delay` and `x-idempotency-key` in AMQP and FireMQ.

use tanda_model::Form;
use tanda_wire::amqp::{self, Properties, Property, ShortStr, Table, TableWriter};
use tanda_wire::firemq::writer::MapWriter;
use tanda_wire::firemq::{Props, RawMap, Value};
use tanda_wire::mapping::FireMessage;

use super::tests::{delivered, envelope};
use super::{FireScratch, Scratch, keeps_properties, to_amqp, to_fire};
use crate::republish::Republish;

/// The content of a message with a delay, an idempotency key and another header.
fn published(form: Form, delay_ms: u32) -> Vec<u8> {
    let (mut headers, mut properties) = (Vec::new(), Vec::new());
    if form == Form::Amqp {
        TableWriter::new(&mut headers)
            .value(ShortStr::clip("x-delay"), &amqp::Value::U32(delay_ms))
            .value(ShortStr::clip("x-idempotency-key"), &amqp::Value::text("k"))
            .value(ShortStr::clip("other"), &amqp::Value::Bool(true));
        let headers = Property::Headers(Table::new(&headers).unwrap());
        Properties::EMPTY.with(&mut properties, headers);
        assert!(!keeps_properties(&properties));
    } else {
        let mut writer = MapWriter::begin(&mut headers);
        writer.entry("x-delay", &Value::Uint(delay_ms.into()));
        writer.entry("x-idempotency-key", &Value::Str("k"));
        writer.entry("other", &Value::Bool(true));
        writer.finish();
        let message = FireMessage {
            persistent: true,
            props: Props::default(),
            headers: RawMap::decode(&headers).unwrap(),
        };
        message.encode(&mut properties);
    }
    envelope(&properties)
}

#[test]
fn a_delivery_negates_the_delay_and_marks_the_key() {
    for form in [Form::Amqp, Form::Fire] {
        for delay_ms in [1, u32::MAX] {
            let (batch, item) = delivered(form, &published(form, delay_ms));
            let negated = -i64::from(delay_ms);

            let mut scratch = Scratch::default();
            let message = to_amqp(&batch, &item, 4_096, &mut scratch).unwrap();
            let properties = Properties::decode(message.properties).unwrap();
            let headers = properties.headers().unwrap();
            let find = |name: &str| headers.find(name.as_bytes()).unwrap().unwrap();
            assert_eq!(find("x-delay").as_i64(), Some(negated));
            assert_eq!(find("x-idempotency-key"), amqp::Value::text("k"));
            assert_eq!(headers.iter().count(), 4);
            assert!(Republish::of_amqp(headers).is_copy());

            let mut scratch = FireScratch::default();
            let headers = to_fire(&batch, &item, 4_096, &mut scratch).unwrap().headers;
            assert_eq!(headers.find("x-delay"), Some(Value::Int(negated)));
            assert_eq!(headers.find("x-idempotency-key"), Some(Value::Str("k")));
            assert_eq!(headers.into_iter().count(), 4);
            assert!(Republish::of_fire(headers).is_copy());
        }
    }
}

#[test]
fn headers_that_fill_the_frame_are_delivered_unchanged() {
    let content = published(Form::Amqp, 500);
    let (batch, item) = delivered(Form::Amqp, &content);
    let properties = tanda_model::Content::new(Form::Amqp, &content).properties();
    let mut scratch = Scratch::default();
    let message = to_amqp(&batch, &item, properties.len(), &mut scratch).unwrap();
    assert_eq!(message.properties, properties);
}

#[test]
fn a_copy_is_delivered_with_the_headers_that_it_was_published_with() {
    let deliver = |content: &[u8]| {
        let (batch, item) = delivered(Form::Amqp, content);
        let mut scratch = Scratch::default();
        let message = to_amqp(&batch, &item, 4_096, &mut scratch).unwrap();
        envelope(message.properties)
    };
    let copy = deliver(&published(Form::Amqp, 500));
    assert_eq!(deliver(&copy), copy);
}

#[test]
fn a_delay_may_be_text_or_a_float() {
    use crate::republish::{amqp_delay_ms, fire_delay_ms};
    for (text, ms) in [("500", Some(500)), ("-500", None), ("soon", None)] {
        assert_eq!(amqp_delay_ms(&amqp::Value::text(text)), ms);
        assert_eq!(fire_delay_ms(&Value::Str(text)), ms);
    }
    for (float, ms) in [(500.9, Some(500)), (-1.0, None), (f64::INFINITY, None)] {
        assert_eq!(amqp_delay_ms(&amqp::Value::F64(float)), ms);
        assert_eq!(fire_delay_ms(&Value::F64(float)), ms);
    }
}
