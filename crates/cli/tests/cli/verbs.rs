//! The standard verbs and the flags of lists behave alike for every noun.

use std::{fs, os::unix::fs::PermissionsExt};

use serde_json::json;
use tanda_test_support::TempDir;

use super::broker::Broker;

#[test]
fn every_noun_is_created_listed_shown_updated_and_deleted() {
    let broker = Broker::start();
    broker.ok("user create anna --no-password");
    // `first` sets something to "one", and `second` to "two".
    for (noun, name, first, second, yes) in [
        (
            "queue",
            "it",
            "--ttl-header one",
            "--ttl-header two",
            "--yes",
        ),
        ("exchange", "it", "--alternate one", "--alternate two", ""),
        ("vhost", "it", "--tags one", "--tags two", "--yes"),
        (
            "user",
            "it",
            "--no-password --tag one",
            "--tag two",
            "--yes",
        ),
        ("config", "it", "one", "two", ""),
        ("policy", "it", ". --ttl-header one", "--ttl-header two", ""),
        ("permission", "anna", "one . .", "two . .", ""),
        ("topic-permission", "anna", "x one .", "x two .", ""),
    ] {
        let expect = |verb: &str, rest: &str, code| {
            let ran = broker.run(&format!("{noun} {verb} {name} {rest}"));
            assert_eq!(ran.code, code, "{noun} {verb} {rest}: {ran:?}");
            ran.out + &ran.err
        };
        let (is_mutable, other) = (noun != "exchange", first.replace("one", "two"));
        expect("create", &format!("{first} --if-absent"), 0);
        assert!(
            expect("create", &other, 1).contains("--if-absent"),
            "{noun}"
        );
        let kept = broker.json(&format!("{noun} create {name} {other} --if-absent"));
        assert_eq!(kept, json!({"name": name, "created": false}));
        let shown = expect("show", "--json", 0);
        assert!(
            shown.contains("\"one\"") && !shown.contains("password_hash"),
            "{shown}"
        );
        for (condition, count) in [(format!("name={name}"), 1), ("nothing".to_owned(), 0)] {
            let listed = broker.json(&format!("{noun} list --sort name --filter {condition}"));
            assert_eq!(listed.as_array().unwrap().len(), count, "{noun}: {listed}");
        }
        if is_mutable {
            expect("update", second, 0);
            assert!(expect("show", "", 0).contains("two"), "{noun}");
        }
        expect("delete", yes, 0);
        expect("update", second, if is_mutable { 3 } else { 2 });
        assert!(expect("show", "", 3).contains(name), "{noun}");
    }
}

#[test]
fn a_key_is_absent_unless_its_virtual_host_has_one_of_its_name() {
    let broker = Broker::start();
    for flags in ["--vhost /", ""] {
        let dir = TempDir::new();
        let file = dir.join("worker.key");
        let create = format!(
            "key create worker --if-absent {flags} --output {}",
            file.display()
        );
        let key = broker.json(&create);
        assert_eq!(broker.ok(&create), "");
        let id = key["key_id"].as_str().unwrap();
        broker.ok(&format!("key update {id} --grant consume:q"));
        assert!(broker.ok(&format!("key show {id}")).contains("consume:q"));
    }
}

#[test]
fn a_repeated_creation_of_a_key_loses_no_secret() {
    let (broker, dir) = (Broker::start(), TempDir::new());
    let file = dir.join("worker.key");
    let create = |name| format!("key create {name} --if-absent --output {}", file.display());
    assert_eq!(broker.ok(&create("worker")), "");
    let secret = fs::read_to_string(&file).unwrap();
    assert!(secret.starts_with("tanda_"), "{secret}");
    assert_eq!(
        fs::metadata(&file).unwrap().permissions().mode() & 0o777,
        0o600
    );
    broker.ok(&create("worker"));
    assert!(broker.run(&create("other")).err.contains("is not empty"));
    assert_eq!(fs::read_to_string(&file).unwrap(), secret);

    fs::remove_file(&file).unwrap();
    for line in [
        &create("worker"),
        "key create worker --if-absent",
        "key create worker --if-absent --json",
        "key create unsaved --output /dev/full",
    ] {
        let ran = broker.run(line);
        assert_eq!((ran.code, &*ran.out), (1, ""), "{line}: {ran:?}");
    }
    assert_eq!(broker.json("key list").as_array().unwrap().len(), 1);
}

#[test]
fn an_update_of_a_policy_keeps_what_it_does_not_name() {
    let broker = Broker::start();
    let definition = json!({"delivery-limit": 1, "expires": 9});
    let policy = json!({"name": "p", "pattern": "a", "priority": 4, "definition": definition});
    let document = json!({"rabbit_version": "4.2.5", "policies": [policy]});
    broker.ok_with("definitions import -", &document.to_string());
    let mut expected = broker.json("policy list");
    assert_eq!(expected[0]["queue-types"], json!(["quorum"]));
    broker.ok("policy update p --unset expires --max-length 2");
    for flags in ["", "--unset expirse", "--unset max-length,delivery-limit"] {
        assert_eq!(
            broker.run(&format!("policy update p {flags}")).code,
            2,
            "{flags}"
        );
    }
    expected[0]["definition"] = json!({"delivery-limit": 1, "max-length": 2});
    assert_eq!(broker.json("policy list"), expected);
}

#[test]
fn a_state_has_one_word_and_its_released_name_still_selects_it() {
    let broker = Broker::start();
    broker.ok("queue create q --ordering queue");
    broker.ok("send q first second");
    for line in [
        "queue show q",
        "queue explain q",
        "top --count 1",
        "queue peek q --state behind",
        "queue peek q --state waiting-for-order",
    ] {
        let text = broker.ok(line).to_lowercase();
        assert!(
            text.contains("waiting for order") && !text.contains("leased"),
            "{text}"
        );
    }
    assert_eq!(
        broker.json("queue peek q")["messages"][1]["state"],
        "behind"
    );
    for line in [
        "queue peek q --state in-flight",
        "redrive q --reclassify unclassified",
    ] {
        broker.ok(line);
    }
    assert_eq!(broker.run("redrive q --limit 1").code, 2);
}
