//! JSON objects whose fields are indexed during validation.

use tanda_wire::amaquet::json::{IndexedObject, Json, JsonKind};

#[test]
fn indexed_fields_match_a_full_scan() {
    let nested = r#"{"a":{"b":[1,{"c":"}"}],"d":{}},"e":[{"f":1},[]], "g" : "x,\"y" ,"h":null}"#;
    let many = (0..40).map(|n| format!("\"k{n}\":{n}")).collect::<Vec<_>>();
    // One of these has exactly as many fields as the index holds.
    let prefixes = (0..many.len()).map(|count| format!("{{{}}}", many[..count].join(",")));
    let prefixes: Vec<_> = prefixes.collect();
    for text in [
        "{}",
        " { } ",
        r#"{"a":1}"#,
        r#"{"\u0061":"\n","a":2}"#,
        nested,
        &format!("{{{}}}", many.join(", ")),
    ]
    .into_iter()
    .chain(prefixes.iter().map(String::as_str))
    {
        let object = IndexedObject::parse(text.as_bytes()).unwrap().unwrap();
        let walked: Vec<_> = Json::parse(text.as_bytes())
            .unwrap()
            .as_object()
            .unwrap()
            .collect();
        assert_eq!(object.fields().collect::<Vec<_>>(), walked, "{text}");
    }
}

#[test]
fn a_non_object_reports_its_type() {
    for (text, kind) in [
        ("[{\"a\":1}]", JsonKind::Array),
        ("\"{}\"", JsonKind::String),
        ("7", JsonKind::Number),
    ] {
        let found = IndexedObject::parse(text.as_bytes()).unwrap();
        assert_eq!(found.err(), Some(kind));
    }
    assert!(IndexedObject::parse(b"{\"a\":1,}").is_err());
    assert!(IndexedObject::parse(b"{\"a\":\xff}").is_err());
}
