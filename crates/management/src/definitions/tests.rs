mod interruptions;
mod policies;
mod settings;

use serde_json::{Value, json};
use tanda_model::EngineConfig;

use super::{dry_run::DryRun, read, report::Report, target::Target};

fn broker() -> DryRun {
    let config = EngineConfig {
        has_script_host: true,
        ..EngineConfig::default()
    };
    DryRun::new(config, tanda_script::Limits::default()).unwrap()
}

fn import_into(broker: &mut DryRun, document: &Value, vhost: Option<&str>) -> Report {
    let definitions = read(document.to_string().as_bytes(), vhost).unwrap();
    broker.load(definitions).unwrap()
}

fn import(document: &Value) -> Report {
    import_into(&mut broker(), document, None)
}

/// Asserts that each message contains the expected text at the same index.
#[track_caller]
fn assert_says(messages: &[String], expected: &[&str]) {
    assert_eq!(messages.len(), expected.len(), "{messages:#?}");
    for (message, text) in messages.iter().zip(expected) {
        assert!(message.contains(text), "{text} in {messages:#?}");
    }
}

#[test]
fn a_pbkdf2_hash_needs_cluster_version_7() {
    let document = json!({"users": [
        {"name": "new", "password_hash": "A".repeat(64), "tags": [],
         "hashing_algorithm": "rabbit_password_hashing_pbkdf2_sha256"},
        {"name": "old", "password_hash": "A".repeat(48), "tags": []},
    ]});
    let refusal = "needs cluster version 7; upgrade every node and run `tanda cluster finalize`";
    for (version, refusals) in [(6, &[refusal][..]), (7, &[])] {
        let mut broker = broker();
        broker.cluster_version = version;
        let report = import_into(&mut broker, &document, None);
        assert_says(&report.refused.lines(), refusals);
        assert_eq!(broker.user("new").is_some(), refusals.is_empty());
        assert!(broker.user("old").is_some());
    }
}

fn grant(user: &str, vhost: &str) -> Value {
    json!({"user": user, "vhost": vhost, "configure": ".*", "write": ".*", "read": ".*"})
}

fn topic(user: &str, vhost: &str) -> Value {
    json!({"user": user, "vhost": vhost, "exchange": "x", "write": "", "read": ""})
}

#[test]
fn a_bad_entry_fails_alone() {
    let report = import(&json!({
        "users": [{"name": "a", "password_hash": "x"}, {"name": "b", "password": ""}, 7,
                  {"name": "c", "password": "pw"}],
        "permissions": [{"user": "c", "vhost": "/", "configure": "(", "write": "", "read": ""}],
        "exchanges": {"name": "x"},
        "queues": [{"durable": true}, {"name": "q"}, {"name": "r", "vhost": "none"}],
        "bindings": [{"source": "x", "destination": "q", "routing_key": "k"}],
    }));
    assert_eq!(json!(report.imported), json!({"users": 1, "queues": 1}));
    let expected = [
        r#"users "a": password_hash is not"#,
        r#"users "b": a password must be"#,
        "users[2]: it must be an object",
        r#"permissions of user "c" in virtual host "/": configure: cannot use"#,
        "exchanges: it must be an array",
        r#"queues[0]: "name" is missing"#,
        r#"queues "r" in virtual host "none": there is no such virtual host"#,
        r#"bindings from "x" to queue "q" with key "k": no exchange"#,
    ];
    assert_says(&report.refused.lines(), &expected);
}

#[test]
fn a_name_is_reported_as_it_is_written() {
    let report = import(&json!({"queues": [{"name": "नमस्ते", "vhost": "none"}]}));
    assert_says(&report.refused.lines(), &[r#"queues "नमस्ते" in"#]);
}

#[test]
fn every_refusal_is_listed_or_counted() {
    let report =
        import(&json!({"queues": vec![0; 10_000], "permissions": vec![grant("nobody", "/"); 7]}));
    let lines = report.refused.lines();
    assert_eq!(lines.len(), 10_001);
    assert!(lines[10_000].starts_with("and 7 more"));
}

#[test]
fn a_document_beyond_a_limit_is_refused_as_a_whole() {
    let keys: Value = (0..101).map(|it| (it.to_string(), 0)).collect();
    let wide = json!({"name": "q", "arguments": {"a": vec![0; 20_000]}});
    for (document, problem) in [
        (
            json!({"queues": vec![0; 10_001]}),
            "the first is queues[0]: it must",
        ),
        (
            json!({"permissions": [{}, wide]}),
            "permissions[1] exceeds the limit of 16384",
        ),
        (
            json!({"metadata": wide}),
            "metadata exceeds the limit of 16384",
        ),
        (
            json!({"users": ["x".repeat(2 << 20)]}),
            "users[0] has 2097154 bytes",
        ),
        (keys, "the document exceeds the limit of 100 keys"),
    ] {
        let error = read(document.to_string().as_bytes(), None).unwrap_err();
        assert!(error.contains(problem), "{error}");
    }
}

#[test]
fn a_queue_beyond_the_limits_of_an_entry_fails_alone() {
    let wide = json!({"name": "a", "arguments": {"a": vec![true; 17_000]}});
    let report = import(&json!({"queues": [wide, {"name": "b"}]}));
    assert_eq!(json!(report.imported), json!({"queues": 1}));
    assert_says(
        &report.refused.lines(),
        &["queues[0]: it exceeds the limit"],
    );
}

#[test]
fn a_misspelled_password_is_not_taken_for_none() {
    let users =
        json!([{"name": "a", "pasword": "x"}, {"name": "b", "limits": {"max-channels": 1}}]);
    let report = import(&json!({"users": users}));
    assert_says(
        &report.refused.lines(),
        &[r#"users "a": unknown field "pasword""#],
    );
    assert_eq!(report.imported["users"], 1);
}

#[test]
fn every_item_of_a_list_is_read_with_any_spacing() {
    for space in ["", " ", "\r\n\t"] {
        let text =
            r#"{"queues":_[_1_,_true_,_null_,_"],"_,_[_]_,_{"name":"q"}_,_2_]_,"users":[_]}"#;
        let definitions = read(text.replace('_', space).as_bytes(), None).unwrap();
        assert_eq!(definitions.queue_names(), [("/".into(), "q".into())]);
        assert_eq!(definitions.report.refused.count(), 6);
    }
}

#[test]
fn a_failed_user_gets_none_of_the_permissions() {
    let md5 = json!({"name": "a", "password_hash": "x", "hashing_algorithm": "md5"});
    let too_many_tags: Vec<_> = (0..99).map(|n| n.to_string()).collect();
    let refused_by_engine = json!({"name": "a", "password": "pw", "tags": too_many_tags});
    for user in [md5, refused_by_engine] {
        let mut broker = broker();
        broker.add_user("a");
        let document = json!({
            "users": [user],
            "permissions": [grant("a", "/")],
            "topic_permissions": [topic("a", "/")],
        });
        let report = import_into(&mut broker, &document, None);
        assert!(report.imported.is_empty(), "{report:?}");
        let expected = ["users \"a\"", "own entry failed", "own entry failed"];
        assert_says(&report.refused.lines(), &expected);
    }
}

#[test]
fn a_failed_topic_permission_withholds_every_grant_it_could_restrict() {
    let list = "topic_permissions";
    let long = "x".repeat(256);
    let refused_by_engine =
        json!([{"user": "a", "vhost": "/", "exchange": long, "write": "", "read": ""}]);
    for (key, topics, granted) in [
        (list, json!([]), 4),
        (list, json!([{"user": "a", "vhost": "/"}]), 3),
        (list, refused_by_engine, 3),
        (list, json!([{"user": "a"}]), 2),
        (list, json!([{"user": "a", "vhost": "typo"}]), 2),
        (list, json!([topic("a", "typo")]), 2),
        (list, json!([{"vhost": "/"}]), 2),
        (list, json!(["a"]), 0),
        (list, json!({"user": "a"}), 0),
        ("Topic-Permissions", json!([]), 0),
    ] {
        let report = import(&json!({
            "vhosts": [{"name": "v"}],
            "users": [{"name": "a", "password": "pw"}, {"name": "b", "password": "pw"}],
            "permissions": [grant("a", "/"), grant("a", "v"), grant("b", "/"), grant("b", "v")],
            key: topics,
        }));
        let count = report.imported.get("permissions").copied();
        assert_eq!(count.unwrap_or(0), granted, "{topics}: {report:?}");
    }
}

#[test]
fn a_failed_entry_clears_the_earlier_permissions_in_its_virtual_host() {
    let bad = json!({"user": "a", "vhost": "/", "configure": "(", "write": "", "read": ""});
    let md5 = json!({"name": "a", "password_hash": "x", "hashing_algorithm": "md5"});
    for document in [
        json!({"permissions": [bad]}),
        json!({"permissions": [grant("a", "/"), bad]}),
        json!({"users": [md5], "permissions": [grant("a", "/")]}),
        json!({"users": [md5], "topic_permissions": [topic("a", "/")]}),
        json!({"permissions": [grant("a", "/")], "topic_permissions": [topic("a", "typo")]}),
    ] {
        let mut broker = broker();
        broker.add_user("a");
        broker.add_vhost("v");
        let before = json!({"permissions": [grant("a", "/"), grant("a", "v")]});
        import_into(&mut broker, &before, None);
        let report = import_into(&mut broker, &document, None);
        let user = broker.user("a").unwrap();
        let has = ["/", "v"].map(|vhost| user.permissions.contains_key(vhost));
        assert_eq!(has, [false, true], "{document}");
        let is_stale = report.stale_access.count() > 0;
        assert_eq!(is_stale, document.get("users").is_some(), "{document}");
    }
}

#[test]
fn types_ignore_case_and_a_tag_in_another_case_is_reported() {
    let mut broker = broker();
    let document = json!({
        "users": [{"name": "a", "password": "pw", "tags": "Administrator,Team"}],
        "exchanges": [{"name": "x", "type": "Topic"}],
        "queues": [{"name": "q", "type": "Quorum"}],
        "bindings": [{"source": "x", "destination": "q", "destination_type": "Queue"}],
    });
    let report = import_into(&mut broker, &document, None);
    assert_says(&report.refused.lines(), &[]);
    assert_says(&report.skipped.lines(), &["grants nothing"]);
    assert!(!broker.user("a").unwrap().has_tag("administrator"));
}

#[test]
fn an_empty_list_beside_an_unknown_key_is_a_document() {
    let report = import(&json!({"queues": [], "comment": "x"}));
    assert_says(&report.skipped.lines(), &[r#""comment": unknown key"#]);
}

#[test]
fn reserved_names_are_skipped_with_their_bindings() {
    let report = import(&json!({
        "exchanges": [{"name": "amq.topic"}, {"name": "amq.rabbitmq.trace", "type": "topic"}],
        "queues": [{"name": "amq.gen-1"}, {"name": "q"}],
        "bindings": [
            {"source": "amq.rabbitmq.trace", "destination": "q"},
            {"source": "amq.topic", "destination": "amq.gen-1"},
            {"source": "", "destination": "q"},
            {"source": "amq.topic", "destination": "q"},
        ],
    }));
    assert_eq!(json!(report.imported), json!({"queues": 1, "bindings": 1}));
    assert_says(&report.refused.lines(), &[]);
    let expected = [
        r#"exchanges "amq.topic": every"#,
        r#"exchanges "amq.rabbitmq.trace": the prefix"#,
        r#"queues "amq.gen-1": the prefix"#,
        r#"bindings from "amq.rabbitmq.trace" to queue "q""#,
        r#"bindings from "amq.topic" to queue "amq.gen-1""#,
        "the default exchange",
    ];
    assert_says(&report.skipped.lines(), &expected);
}

#[test]
fn settings_without_effect_are_reported_without_secrets() {
    let report = import(&json!({
        "rabbit_version": "4.1.0",
        "vhosts": [
            {"name": "/", "limits": [], "metadata": {"tags": [], "default_queue_type": "classic"}},
            {"name": "v", "limits": {"max-queues": 1}, "default_queue_type": "quorum",
             "metadata": {"description": "d", "default_queue_type": "quorum"}},
        ],
        "users": [{"name": "a", "password_hash": "", "password": "secret",
                   "limits": {"max-channels": 2}}],
        "queues": [{"name": "q", "durabel": false}],
        "parameters": [
            {"component": "shovel", "name": "s", "value": {"src-uri": "amqp://a:secret@h"}},
            {"component": "vhost-limits", "name": "limits", "value": {"max-connections": 3}},
        ],
        "global_parameters": [{"name": "cluster_name", "value": "c"},
                              {"name": "mqtt", "value": "secret"}],
        "binding": [],
    }));
    assert_says(&report.refused.lines(), &[]);
    let expected = [
        r#"users "a": the field "password""#,
        r#"queues "q": the field "durabel""#,
        r#"parameters "s": the component "shovel""#,
        r#"global_parameters "mqtt": the parameter is stored but has no effect"#,
        r#""binding": unknown key"#,
    ];
    assert_says(&report.skipped.lines(), &expected);
    assert!(!json!(report.json()).to_string().contains("secret"));
    assert_eq!(report.imported["limits"], 3);
}

#[test]
fn a_bad_limit_fails_its_user_but_not_its_virtual_host() {
    let report = import(&json!({
        "vhosts": [{"name": "v", "limits": {"max-exchanges": 1}}],
        "users": [{"name": "a", "password_hash": "", "limits": {"max-channels": "2"}}],
        "permissions": [{"user": "a", "vhost": "v", "configure": "", "write": "", "read": ""}],
        "parameters": [{"component": "vhost-limits", "vhost": "w", "value": {"max-queues": 1}}],
        "queues": [{"name": "q", "vhost": "v"}],
    }));
    let expected = [
        r#"vhosts "v": "max-exchanges" is not a limit"#,
        r#"users "a": the value of max-channels must be an integer"#,
        r#"in virtual host "w": no vhost 'w'"#,
        "not granted, because the user's own entry failed",
    ];
    assert_says(&report.refused.lines(), &expected);
    assert_eq!(report.imported["queues"], 1);
}

#[test]
fn an_unrelated_bad_policy_fails_alone_and_keys_without_effect_are_reported() {
    let policy =
        |name, definition| json!({"name": name, "pattern": "^b", "definition": definition});
    let operator =
        |name, value| json!({"component": "operator_policy", "name": name, "value": value});
    let report = import(&json!({
        "policies": [
            policy("float", json!({"message-ttl": 6e4})),
            policy("mirrored", json!({"ha-mode": "all"})),
            policy("typo", json!({"max-lenght": 1})),
            {"name": "no pattern", "vhost": "other", "definition": {"expires": 1}},
            {"name": "target", "pattern": "", "apply-to": "queue", "definition": {"expires": 1}},
            {"name": "priority", "pattern": "^a", "priority": 0.5, "definition": {"expires": 1}},
        ],
        "parameters": [
            operator("o", json!({"pattern": "", "definition": {"max-length": 1}})),
            operator("p", json!({"pattern": "", "definition": {"fairness-key": "a"}})),
        ],
    }));
    let imported = json!({"policies": 2, "operator_policies": 1});
    assert_eq!(json!(report.imported), imported);
    assert_says(&report.skipped.lines(), &[r#""ha-mode" is stored but"#]);
    let expected = [
        "'max-lenght' is not a policy key",
        r#""pattern" is missing"#,
        r#"not "queue""#,
        "must be an integer, not 0.5",
        "'fairness-key' needs a policy",
    ];
    assert_says(&report.refused.lines(), &expected);
}

#[test]
fn a_virtual_host_with_invalid_metadata_is_still_created() {
    let report = import(&json!({
        "vhosts": [{"name": "v", "metadata": {"default_queue_type": "stream"}}],
        "queues": [{"name": "q", "vhost": "v"}],
    }));
    assert_eq!(json!(report.imported), json!({"vhosts": 1, "queues": 1}));
    assert_says(&report.skipped.lines(), &[r#"not "stream""#]);
}

#[test]
fn other_spellings_of_types_and_numbers_are_applied() {
    let mut broker = broker();
    let document = json!({
        "queues": [
            {"name": "q", "type": "rabbit_quorum_queue", "arguments": {"x-message-ttl": 6e4}},
            {"name": "f", "fila": {"retry": {"initial_ms": 1e3}}},
            {"name": "s", "type": "stream"},
            {"name": "t", "arguments": {"x-message-ttl": 0.5}},
        ],
    });
    let report = import_into(&mut broker, &document, None);
    assert_says(&report.skipped.lines(), &[]);
    assert_says(&report.refused.lines(), &["stream", "x-message-ttl"]);
    // A declaration succeeds only when it is equivalent to the existing object.
    let plain = json!({
        "queues": [{"name": "q", "arguments": {"x-queue-type": "quorum", "x-message-ttl": 60_000}}],
    });
    assert_says(&import_into(&mut broker, &plain, None).refused.lines(), &[]);
}

#[test]
fn a_fila_queue_with_a_wrong_setting_is_not_created() {
    let by_key = |part| json!({"ordering": {"by": "key", "key": [part]}});
    for (settings, reason) in [
        (json!([]), "must be an object"),
        (json!({"lease_ms": 5}), "fila.lease_ms is not a setting"),
        (
            json!({"retry": {"attempts": 5}}),
            "fila.retry.attempts is not",
        ),
        (json!({"retry": {"backoff": "linear"}}), "not \"linear\""),
        (json!({"dedup_window_ms": "1m"}), "invalid type"),
        (
            json!({"ordering": {"by": "queue", "key": []}}),
            "must be key",
        ),
        (
            by_key(json!({"kind": "header", "nme": "a"})),
            "key.nme is not",
        ),
        (
            by_key(json!({"kind": "payload"})),
            "for deduplication keys only",
        ),
        (json!({"on_enqueue": "x = 1"}), "on_enqueue"),
    ] {
        let report = import(&json!({"queues": [{"name": "q", "fila": settings}]}));
        assert_says(&report.refused.lines(), &[reason]);
    }
    let transient = json!({"queues": [{"name": "q", "durable": false, "fila": {}}]});
    assert_says(&import(&transient).refused.lines(), &["must be durable"]);
}

#[test]
fn an_existing_queue_must_have_the_fila_settings_that_are_given() {
    let mut broker = broker();
    let queue = |name, settings| json!({"name": name, "fila": settings});
    let first = queue(
        "q",
        json!({"retry": {"max_attempts": 7}, "dedup_window_ms": 0}),
    );
    let document = json!({"queues": [
        first, first, queue("q", json!({})), queue("q", json!({"retry": {"max_attempts": 8}})),
        {"name": "amqp"}, queue("amqp", json!({})),
    ]});
    let report = import_into(&mut broker, &document, None);
    let expected = ["fila.retry.max_attempts differs", "has the type classic"];
    assert_says(&report.refused.lines(), &expected);
}

#[test]
fn an_import_into_one_virtual_host_changes_no_users() {
    let mut broker = broker();
    broker.add_vhost("v");
    let document = json!({
        "users": [{"name": "a", "password": "pw"}],
        "queues": [{"name": "q"}, {"name": "r", "vhost": "/"}],
    });
    let report = import_into(&mut broker, &document, Some("v"));
    assert_eq!(json!(report.imported), json!({"queues": 2}));
    assert_says(&report.skipped.lines(), &["users \"a\""]);
    assert_says(
        &report.vhost_changes,
        &["host \"/\" are imported into \"v\""],
    );
}

#[test]
fn a_check_only_warns_of_objects_that_the_data_directory_may_have() {
    let mut broker = broker();
    broker.is_incomplete = true;
    let document = json!({"permissions": [grant("a", "/")], "queues": [{"name": ""}]});
    let report = import_into(&mut broker, &document, None);
    assert_says(&report.skipped.lines(), &["no such user"]);
    assert_says(&report.refused.lines(), &["is empty"]);
}

#[test]
fn a_document_that_defines_nothing_is_refused() {
    for (text, reason) in [
        ("", "not valid JSON"),
        ("[]", "not a JSON object"),
        (
            r#"{"queue": [{}]}"#,
            r#"nothing to import: unknown keys "queue""#,
        ),
        (r#"{"queues": [{}], "queues": []}"#, r#""queues" twice"#),
    ] {
        let error = read(text.as_bytes(), None).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn a_byte_order_mark_and_utf16_are_decoded() {
    let text = "\u{feff}{\"queues\":\r\n[{\"name\": \"größe\"}]}";
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.as_bytes(), &utf16] {
        let queues = read(bytes, None).unwrap().queues;
        assert_eq!(queues[0].label, r#"queues "größe""#);
    }
}
