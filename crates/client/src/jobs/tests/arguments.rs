//! A handler gets the arguments that were sent, or an error names the argument.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::*;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Args<T> {
    first: Option<u8>,
    value: T,
}

fn encode<T: Serialize + DeserializeOwned>(
    definition: Definition<Args<T>>,
    value: T,
) -> Result<String, String> {
    let message = definition.job(&Args { first: None, value }).message();
    message.map(|it| it.payload).map_err(|it| it.to_string())
}

fn plain<T: Serialize + DeserializeOwned>(value: T) -> Result<String, String> {
    encode(Definition::new("a"), value)
}

#[track_caller]
fn assert_refused(result: Result<String, String>, parts: &[&str]) {
    let error = result.unwrap_err();
    assert!(parts.iter().all(|it| error.contains(it)), "{error}");
}

#[test]
fn a_float_that_json_lacks_is_refused() {
    #[derive(Serialize, Deserialize)]
    enum Shape {
        Circle { radius: f32 },
        Point(f64, f64),
    }

    assert_refused(plain(Some(f64::NAN)), &["\"value\"", "NaN"]);
    assert_refused(plain([1.0, f64::INFINITY]), &["\"value[1]\"", "inf"]);
    assert_refused(plain(BTreeMap::from([(7, f64::NAN)])), &["\"value.7\""]);
    assert_refused(plain(Shape::Circle { radius: f32::NAN }), &["radius"]);
    assert_refused(plain(Shape::Point(0.0, f64::NEG_INFINITY)), &["-inf"]);
}

#[test]
fn a_some_that_would_arrive_as_none_is_refused() {
    assert_refused(plain(Some(Value::Null)), &["another value"]);
    assert_refused(plain(Some(None::<u8>)), &["another value"]);
    assert_refused(plain([Some(())]), &["another value"]);
}

#[test]
fn the_order_of_a_set_or_map_does_not_matter() {
    plain((0..100).collect::<HashSet<u8>>()).unwrap();
    plain((0..100).zip(1..).collect::<HashMap<u8, u8>>()).unwrap();
}

#[tokio::test]
async fn a_job_with_an_unknown_argument_does_not_run() {
    #[derive(Deserialize)]
    struct Book {
        cover: Option<Page>,
    }

    type Shelves = Args<BTreeMap<String, Vec<Book>>>;
    const OLD: Definition<Shelves> =
        Definition::new("a").former_arguments(&["gone", "value.cover.gone"]);
    let fake = Jobs::builder().fake();
    let worker = fake.jobs().worker().handle(OLD, |job| async move {
        assert_eq!(job.args.value["secret"][0].cover, Some(page(1)));
        Ok(())
    });
    let with_book = |book| json!({"gone": 1, "value": {"secret": [book]}});
    for (payload, unknown) in [
        (with_book(json!({"cover": {"number": 1, "gone": 1}})), None),
        (json!({"value": {}, "cents": 1, "more": 1}), Some("cents")),
        (json!({"renamed": {}}), Some("renamed")),
        (with_book(json!({"gone": 1})), Some("value.gone")),
        (with_book(json!({"cover": {"a": 1}})), Some("value.cover.a")),
    ] {
        let mut message = Definition::new("a").job(&page(1)).message().unwrap();
        message.payload = payload.to_string();
        fake.jobs().send_message(message).await.unwrap();
        let reason = fake.drain(&worker).await.err().map(|it| it.to_string());
        let expected =
            |it| format!(r#"the worker does not know the argument "{it}" of the job "a""#);
        assert_eq!(reason, unknown.map(expected));
    }
}

#[test]
fn other_nulls_are_sent() {
    let value = (
        Some([None::<u8>]),
        Some(Ok::<_, u8>(())),
        u128::MAX,
        "null".to_owned(),
    );
    let expected = format!(r#"[[null],{{"Ok":null}},{},"null"]"#, u128::MAX);
    assert!(plain(value).unwrap().contains(&expected));
}

#[test]
fn nesting_beyond_the_decoders_limit_names_that_limit() {
    // The arguments' object is the first level.
    let nested = |levels| (1..levels).fold(serde_json::json!(0), |it, _| vec![it].into());
    plain(nested(127)).unwrap();
    assert_refused(plain(nested(128)), &["more than 127 levels"]);
}

#[test]
fn an_encoding_error_names_the_argument() {
    assert_refused(plain(BTreeMap::from([((1, 2), 3)])), &["\"value", "key"]);
}

#[test]
fn what_decodes_as_another_value_or_not_at_all_is_refused() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Change {
        Grant { user: u8 },
        Revoke { user: u8 },
        Limit { user: u8, days: u8 },
        Large { number: u128 },
    }

    let verified = |value| encode(Definition::new("a").verify(), value);
    verified(Change::Grant { user: 7 }).unwrap();
    assert_refused(verified(Change::Revoke { user: 7 }), &["another value"]);
    let limit = Change::Limit { user: 7, days: 1 };
    assert_refused(plain(limit), &["\"value\"", "another value"]);
    let large = Change::Large { number: u128::MAX };
    assert_refused(plain(large), &["\"value\"", "could not decode"]);
    let not_finite = encode(Definition::new("a").verify(), Some(f64::NAN));
    assert_refused(not_finite, &["\"value\"", "NaN"]);
}

#[test]
fn a_some_of_none_that_its_type_decodes_is_sent() {
    #[derive(PartialEq, Serialize, Deserialize)]
    struct Patch {
        #[serde(
            default,
            deserialize_with = "some",
            skip_serializing_if = "Option::is_none"
        )]
        limit: Option<Option<u8>>,
    }

    fn some<'de, D: serde::Deserializer<'de>>(it: D) -> Result<Option<Option<u8>>, D::Error> {
        Option::deserialize(it).map(Some)
    }

    encode(Definition::new("a").verify(), Patch { limit: Some(None) }).unwrap();
}

#[tokio::test]
async fn a_decoding_error_has_the_argument_and_the_cause_but_no_value() {
    const TYPED: Definition<Args<BTreeMap<String, Page>>> = Definition::new("a");
    let fake = Jobs::builder().fake();
    let worker = fake.jobs().worker().handle(TYPED, |_| async { Ok(()) });
    for (payload, parts) in [
        (r#"{"first":"secret"}"#, ["\"first\"", "expected u8"]),
        (r#"{"value":null}"#, ["\"value\"", "expected a map"]),
        (
            r#"{"value":{"secret":{}}}"#,
            ["\"value\"", "field `number`"],
        ),
        (r#"{"first":1}"#, ["\"a\"", "missing field `value`"]),
        (r#"{"first":secret}"#, ["not valid JSON", "column 10"]),
        (r#"{"value":{}} secret"#, ["not valid JSON", "trailing"]),
    ] {
        let mut message = Definition::new("a").job(&page(1)).message().unwrap();
        message.payload = payload.to_owned();
        fake.jobs().send_message(message).await.unwrap();
        let error = fake.drain(&worker).await.unwrap_err();
        assert!(error.is::<PermanentError>());
        assert!(!error.to_string().contains("secret"), "{error}");
        assert_refused(Err(error.to_string()), &parts);
    }
}
