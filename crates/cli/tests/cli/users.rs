//! Users and permissions: set through the CLI and enforced on AMQP connections.

use std::{fs, path::Path};

use serde_json::{Value, json};
use tanda_test_support::{TempDir, amqp::AmqpPeer, http, temp_path, wait_until};

use crate::cli::broker::{Broker, run};

fn open(broker: &Broker, user: &str, password: &str) -> Result<AmqpPeer, String> {
    AmqpPeer::open(&broker.address("amqp"), user, password)
}

fn refusal(broker: &Broker, user: &str, password: &str) -> String {
    let refused = open(broker, user, password).err();
    let text = refused.unwrap_or_else(|| panic!("{user} was let in"));
    assert!(
        text.contains("403") && text.contains("ACCESS_REFUSED"),
        "{text}"
    );
    text
}

#[test]
fn permissions_apply_at_once_and_deleted_users_are_disconnected() {
    let broker = Broker::start();
    broker.ok_with("user create anna --tag monitoring", "pw-of-anna\n");
    let text = open(&broker, "anna", "pw-of-anna").err().unwrap();
    assert!(
        text.replace('\\', "")
            .contains("access to vhost '/' refused for user 'anna'"),
        "{text}"
    );

    broker.ok("permission set anna ^anna- ^$ .*");
    let mut anna = open(&broker, "anna", "pw-of-anna").unwrap();
    anna.declare("anna-jobs").unwrap();
    let refused = anna.declare("jobs").unwrap_err();
    let text = "configure access to queue 'jobs' in vhost '/' refused for user 'anna'";
    assert!(refused.replace('\\', "").contains(text), "{refused}");

    // The change applies to the existing connection.
    broker.ok("permission set anna .* ^$ .*");
    anna.declare("jobs").unwrap();
    broker.ok("permission clear anna");
    anna.declare("more").unwrap_err();

    broker.ok("user delete anna --yes");
    anna.expect("CONNECTION_FORCED - user \\'anna\\' was deleted");
    let gone = refusal(&broker, "anna", "pw-of-anna");
    // The error does not reveal whether the user exists.
    assert_eq!(gone, refusal(&broker, "berta", "x"));
    assert_eq!(broker.run("user delete anna --yes").code, 3);
}

#[test]
fn users_survive_a_kill_and_guest_does_not_come_back() {
    let mut broker = Broker::start();
    open(&broker, "guest", "guest").unwrap();
    broker.ok_with("user create anna --tag administrator", "first-pw\n");
    broker.ok("permission set anna .* .* .*");
    broker.ok("topic-permission set anna amq.topic ^{username} .*");
    let mut anna = open(&broker, "anna", "first-pw").unwrap();
    broker.ok_with("user set-password anna", "second-pw\n");
    anna.expect("CONNECTION_FORCED - the password of user \\'anna\\' was changed");
    broker.ok("vhost add shop");
    broker.ok("user delete guest --yes");
    refusal(&broker, "guest", "guest");
    for _ in 0..2 {
        broker.kill_and_restart();
        refusal(&broker, "guest", "guest");
        refusal(&broker, "anna", "first-pw");
        open(&broker, "anna", "second-pw").unwrap();
    }
    // The deletion of guest has turned authentication on.
    assert_eq!(broker.run("user list").code, 1);
    let url = broker
        .http
        .replace("http://", "--url http://anna:second-pw@");
    let json = |line: &str| broker.json(&format!("{line} {url}"));
    broker.ok_with(&format!("user authenticate anna {url}"), "second-pw");
    let wrong = broker.run(&format!("user authenticate anna --password first-pw {url}"));
    assert_eq!(wrong.code, 1, "{wrong:?}");
    assert_eq!(
        json("user list"),
        json!([{"name": "anna", "tags": ["administrator"], "has_password": true}])
    );
    assert_eq!(
        json("permission list"),
        json!([{"user": "anna", "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"}])
    );
    let topics = json("topic-permission list --user anna");
    let topic = json!({
        "user": "anna", "vhost": "/", "exchange": "amq.topic", "write": "^{username}", "read": ".*"
    });
    assert_eq!(topics, json!([topic]));
    let vhosts = json("vhost list");
    let names = vhosts.as_array().unwrap().iter().map(|it| &it["name"]);
    assert_eq!(names.collect::<Vec<_>>(), ["/", "shop"]);
    broker.ok(&format!("vhost delete shop --yes {url}"));
    broker.ok(&format!("topic-permission clear anna {url}"));
    assert_eq!(json("topic-permission list"), json!([]));
    for secret in ["first-pw", "second-pw"] {
        assert!(!holds(broker.data_dir(), secret.as_bytes()), "{secret}");
    }
}

#[test]
fn an_empty_name_does_not_select_all_objects() {
    let broker = Broker::start();
    broker.ok("topic-permission set guest amq.topic a a");
    for line in ["topic-permission clear guest", "definitions export --vhost"] {
        let mut command = broker.command(line);
        command.arg("");
        let ran = run(command, b"");
        assert_eq!(ran.code, 3, "{line}: {ran:?}");
    }
    assert_eq!(broker.json("topic-permission list")[0]["read"], "a");
}

/// Whether any file under `folder` contains `bytes`.
fn holds(folder: &Path, bytes: &[u8]) -> bool {
    fs::read_dir(folder).unwrap().any(|entry| {
        let path = entry.unwrap().path();
        if path.is_dir() {
            return holds(&path, bytes);
        }
        // The running broker may delete files meanwhile.
        let content = fs::read(&path).unwrap_or_default();
        // Segments are preallocated, and an unoptimized search through their zeros is very slow.
        let blocks = content.chunks(4096).filter(|block| **block != [0; 4096]);
        let content = blocks.collect::<Vec<_>>().concat();
        content.windows(bytes.len()).any(|window| window == bytes)
    })
}

#[test]
fn with_auth_enabled_users_and_keys_log_in_but_guest_does_not() {
    let root = "0123456789-0123456789-0123456789";
    let options = ["--auth-bootstrap-apikey", root];
    let broker = Broker::start_with(temp_path(), &options);
    refusal(&broker, "guest", "guest");
    let as_root = |line: &str| broker.ok(&format!("{line} --api-key {root}"));
    let refused = broker.run("user list");
    assert!(refused.err.contains("API key"), "{refused:?}");
    as_root("user create anna --password pw-of-anna");
    as_root("permission set anna .* .* .*");
    open(&broker, "anna", "pw-of-anna").unwrap();

    // An API key works as the password of any user.
    open(&broker, "whoever", root)
        .unwrap()
        .declare("jobs")
        .unwrap();
    let key = as_root("key create worker --grant admin:mine.* --grant produce:jobs");
    let mut worker = open(&broker, "worker", key.trim()).unwrap();
    worker.declare("mine.1").unwrap();
    let refused = worker.declare("jobs2").unwrap_err();
    assert!(refused.contains("refused for user"), "{refused}");
    let keys = as_root("key list --json");
    let keys: Value = serde_json::from_str(&keys).unwrap();
    let worker_key = keys.as_array().unwrap().last().unwrap();
    let id = worker_key.get("key_id").unwrap().as_str().unwrap();
    as_root(&format!("key revoke {id}"));
    worker.expect("CONNECTION_FORCED - the API key");
    refusal(&broker, "worker", key.trim());
}

#[test]
fn invalid_user_commands_suggest_a_fix() {
    let broker = Broker::start();
    broker.ok_with("user create anna", "pw\n");
    let twice = run_with(&broker, "user create anna", "pw2\n");
    assert!(twice.err.contains("user update"), "{twice:?}");
    for (line, says) in [
        ("permission set anna ( .* .*", "unclosed group"),
        ("permission set anna (?<!x+)y .* .*", "fixed length"),
        ("permission set berta .* .* .*", "no user named"),
        (
            "permission set anna .* .* .* --vhost shop",
            "no virtual host",
        ),
        ("user delete anna", "--yes"),
        ("user set-tags berta", "no user named"),
        ("vhost delete / --yes", "always there"),
    ] {
        let ran = broker.run(line);
        assert!(ran.code != 0 && ran.err.contains(says), "{line}: {ran:?}");
    }
    let empty = run_with(&broker, "user create berta", "\n");
    assert!(empty.err.contains("password is empty"), "{empty:?}");
}

/// The hash is RabbitMQ's hash of `test12`.
const CONFIGURED: &str = r#"
[[users]]
name = "anna"
password_hash = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR"
tags = ["monitoring"]

[[users.permissions]]
configure = "^anna-"
write = ".*"
read = ".*"

[[users.permissions]]
vhost = "shop"
configure = ""
write = ""
read = ".*"

[[users]]
name = "bert"
password_file = "BERTS"
"#;

#[test]
fn an_entry_of_configured_users_applies_when_it_has_changed() {
    let folder = temp_path();
    fs::create_dir_all(&folder).unwrap();
    let (file, secret) = (folder.join("tanda.toml"), folder.join("bert.password"));
    fs::write(&secret, "pw-of-bert\n").unwrap();
    let text = CONFIGURED.replace("BERTS", &secret.display().to_string());
    fs::write(&file, text).unwrap();
    let file = file.display().to_string();
    let options = ["--config", &file];
    let mut broker = Broker::start_with(folder.join("data"), &options);
    let mut anna = open(&broker, "anna", "test12").unwrap();
    anna.declare("anna-1").unwrap();
    anna.declare("other").unwrap_err();
    AmqpPeer::open_in(&broker.address("amqp"), "anna", "test12", "shop").unwrap();
    broker.ok_with("user authenticate bert", "pw-of-bert");

    // Only bert's entry changes.
    broker.ok_with("user set-password anna", "another");
    broker.ok("user set-tags anna");
    broker.ok("permission set anna .* .* .*");
    broker.ok("user delete bert --yes");
    fs::write(&secret, "pw-of-bert-2").unwrap();
    broker = broker.stop_and_start(&options);
    open(&broker, "anna", "another")
        .unwrap()
        .declare("other")
        .unwrap();
    broker.ok_with("user authenticate bert", "pw-of-bert-2");
    let users = broker.json("user list");
    assert_eq!(
        users[0],
        json!({"name": "anna", "tags": [], "has_password": true})
    );
    for secret in ["test12", "pw-of-bert", "another"] {
        assert!(!holds(broker.data_dir(), secret.as_bytes()), "{secret}");
    }
    fs::remove_file(&secret).unwrap();
    let refused = broker.refuses_to_start(&options);
    assert!(
        refused.contains("cannot apply [[users]]: user \"bert\": password_file"),
        "{refused}"
    );
    fs::remove_dir_all(folder).unwrap();
}

fn run_with(broker: &Broker, line: &str, input: &str) -> crate::cli::broker::CommandOutput {
    run(broker.command(line), input.as_bytes())
}

/// A shortened RabbitMQ 4.1 export; the password is `test12`.
const EXPORTED: &str = r#"{
  "rabbit_version": "4.1.0",
  "product_name": "RabbitMQ",
  "users": [
    {"name": "anna", "password_hash": "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR",
     "hashing_algorithm": "rabbit_password_hashing_sha256", "tags": ["monitoring"], "limits": {}}
  ],
  "vhosts": [{"name": "/", "metadata": {"tags": []}}, {"name": "shop", "limits": []}],
  "permissions": [
    {"user": "anna", "vhost": "/", "configure": "^$", "write": ".*", "read": ".*"},
    {"user": "anna", "vhost": "shop", "configure": ".*", "write": ".*", "read": ".*"}
  ],
  "topic_permissions": [
    {"user": "anna", "vhost": "/", "exchange": "events", "write": "^a", "read": ".*"}
  ],
  "parameters": [],
  "global_parameters": [{"name": "internal_cluster_id", "value": "x"}],
  "policies": [{"vhost": "/", "name": "ha", "pattern": ".*", "definition": {"ha-mode": "all"}}],
  "queues": [
    {"name": "jobs", "vhost": "/", "durable": true, "auto_delete": false,
     "arguments": {"x-queue-type": "classic", "x-message-ttl": 60000}}
  ],
  "exchanges": [
    {"name": "events", "vhost": "/", "type": "topic", "durable": true, "auto_delete": false,
     "internal": false, "arguments": {}}
  ],
  "bindings": [
    {"source": "events", "vhost": "/", "destination": "jobs", "destination_type": "queue",
     "routing_key": "a.#", "arguments": {}}
  ]
}"#;

#[test]
fn rabbitmq_definitions_can_be_imported_repeatedly() {
    let file = temp_path().with_extension("json");
    fs::write(&file, EXPORTED).unwrap();
    let import = format!("definitions import {}", file.display());
    let mut broker = Broker::start();
    let once = broker.run(&import);
    assert_eq!(once.code, 0, "{once:?}");
    assert!(
        once.err.contains("\"ha-mode\" is stored but has no effect"),
        "{once:?}"
    );
    let exported = broker.json("definitions export");
    let arguments = exported.pointer("/queues/0/arguments").unwrap();
    assert_eq!(
        *arguments,
        json!({"x-queue-type": "classic", "x-message-ttl": 60_000})
    );
    assert_eq!(
        exported.pointer("/bindings/0/routing_key"),
        Some(&json!("a.#"))
    );

    let mut anna = open(&broker, "anna", "test12").unwrap();
    anna.declare("more").unwrap_err();
    // The password has been rehashed by now, but no connection has to log in again.
    let algorithm = || {
        let users = broker.json("definitions export");
        let users = users.get("users").unwrap().as_array().unwrap().clone();
        let anna = users.iter().find(|user| user["name"] == "anna").unwrap();
        anna["hashing_algorithm"].clone()
    };
    wait_until(|| algorithm() == "argon2id");
    let again = broker.json(&import);
    assert_eq!(again["refused"], json!([]));
    assert_eq!(again["imported"]["users"], json!(1));
    assert_eq!(algorithm(), "argon2id");
    anna.declare("more").unwrap_err();

    // Another broker can load the export at startup.
    let other = temp_path().with_extension("json");
    fs::write(&other, exported.to_string()).unwrap();
    let path = other.display().to_string();
    let second = Broker::start_with(temp_path(), &["--load-definitions", &path]);
    open(&second, "anna", "test12").unwrap();
    assert_eq!(second.json("vhost list"), broker.json("vhost list"));
    assert_eq!(second.json("policy list")[0]["name"], "ha");

    fs::write(&file, EXPORTED.replace("60000", "5")).unwrap();
    let other_ttl = broker.run(&import);
    assert_eq!(other_ttl.code, 1, "{other_ttl:?}");
    assert!(other_ttl.err.contains("queues \"jobs\""), "{other_ttl:?}");
    broker.kill_and_restart();
    open(&broker, "anna", "test12").unwrap();
    for file in [file, other] {
        fs::remove_file(file).unwrap();
    }
}

#[test]
fn the_setting_that_the_warning_names_leaves_an_administrator() {
    let broker = Broker::start();
    assert_eq!(broker.run("health").err, "");
    let added = run_with(&broker, "user create anna", "pw\n");
    for ran in [added, broker.run("health")] {
        assert_eq!(ran.code, 0, "{ran:?}");
        assert!(ran.err.contains("fila, amaquet, http"), "{ran:?}");
        assert!(ran.err.contains("--auth-bootstrap-apikey-file"), "{ran:?}");
    }
    let file = temp_path().with_extension("key");
    fs::write(&file, "0123456789-0123456789-0123456789\n").unwrap();
    let key = file.display().to_string();
    let broker = broker.stop_and_start(&["--auth-bootstrap-apikey-file", &key]);
    assert_eq!(broker.run("health").err, "");
    for line in ["user set-tags anna administrator", "key create ops"] {
        assert_eq!(broker.run(line).code, 1, "{line}");
        broker.ok(&format!("{line} --api-key-file {key}"));
    }
    broker.ok("user list --user anna --password pw");
    fs::remove_file(file).unwrap();
}

#[test]
fn check_config_imports_the_definitions_file_in_memory() {
    let (data_dir, file) = (temp_path(), temp_path().with_extension("json"));
    let unbound = r#"{"bindings": [{"source": "amq.topic", "destination": "q"}]}"#;
    for (document, code, says) in [
        (EXPORTED, 0, "has no effect"),
        (
            r#"{"queues": [{"name": "s", "type": "stream"}]}"#,
            1,
            "stream",
        ),
        (unbound, 1, "no queue"),
        ("{", 1, "not valid JSON"),
    ] {
        fs::write(&file, document).unwrap();
        let mut command = crate::cli::broker::tanda();
        command.args(["check-config", "--data-dir"]).arg(&data_dir);
        command.arg("--load-definitions").arg(&file);
        let ran = run(command, b"");
        assert!(ran.code == code && ran.err.contains(says), "{ran:?}");
    }
    assert!(!data_dir.exists());
    fs::remove_file(file).unwrap();
}

#[test]
fn amqp_logins_are_counted() {
    let broker = Broker::start();
    open(&broker, "guest", "guest").unwrap();
    refusal(&broker, "guest", "wrong");
    let request = "GET /api/auth/attempts/tanda";
    let response = http::send(broker.address("http"), request, "", "");
    let counts = json!([{
        "protocol": "amqp091",
        "auth_attempts": 2,
        "auth_attempts_failed": 1,
        "auth_attempts_succeeded": 1,
    }]);
    assert_eq!(response.json(), counts);
}

#[test]
fn a_misspelled_tag_is_refused() {
    let broker = Broker::start();
    broker.ok("user create anna --no-password --tag administrator,Team");
    for line in [
        "user create ben --no-password --tag",
        "user update anna --tag",
        "user set-tags anna",
    ] {
        for (tag, advice) in [
            ("Team,MONITORING", r#"use "monitoring""#),
            ("monitoring management", "with commas"),
        ] {
            let mut command = broker.command(line);
            command.arg(tag);
            let ran = run(command, b"");
            assert!(ran.code == 2 && ran.err.contains(advice), "{line}: {ran:?}");
        }
    }
    let tags = &broker.json("user show anna")["tags"];
    assert_eq!(*tags, json!(["administrator", "Team"]));
}

#[test]
fn a_stored_default_user_logs_in_only_if_the_definitions_have_it() {
    let dir = TempDir::new();
    let (conf, file) = (dir.join("rabbitmq.conf"), dir.join("definitions.json"));
    let options = [
        "--auth-enabled=true",
        "--rabbitmq-conf",
        conf.to_str().unwrap(),
    ];
    let user = "default_user = app\ndefault_pass = pw\n";
    fs::write(&conf, user).unwrap();
    let mut broker = Broker::start_with(temp_path(), &options);
    open(&broker, "app", "pw").unwrap();

    fs::write(
        &conf,
        format!("{user}load_definitions = {}", file.display()),
    )
    .unwrap();
    fs::write(&file, "{}").unwrap();
    broker = broker.stop_and_start(&options);
    refusal(&broker, "app", "pw");

    // The user has kept its permissions.
    fs::write(&file, r#"{"users": [{"name": "app", "password": "pw"}]}"#).unwrap();
    broker = broker.stop_and_start(&options);
    open(&broker, "app", "pw").unwrap();
}

#[test]
fn a_flag_is_not_taken_for_a_password() {
    let broker = Broker::start();
    let ran = broker.run("user create anna --password --s3cret");
    assert_eq!(ran.code, 2, "{ran:?}");
    assert!(ran.err.contains("--password=...") && !ran.err.contains("s3cret"));
    broker.ok("user create anna --password=--s3cret");
    broker.ok_with("user authenticate anna", "--s3cret");
}

#[test]
fn definitions_create_a_user_without_a_password_or_remove_its_password() {
    let file = temp_path().with_extension("json");
    let write = |mut user: Value| {
        user["name"] = json!("anna");
        let grant = json!({"user": "anna", "vhost": "/", "configure": "", "write": "", "read": ""});
        let document = json!({"users": [user], "permissions": [grant]});
        fs::write(&file, document.to_string()).unwrap();
    };
    for action in ["import", "apply"] {
        let broker = Broker::start();
        let command = format!("definitions {action} {}", file.display());
        for (user, has_password) in [
            (json!({"tags": ""}), false),
            (json!({"password": "test12"}), true),
            (json!({"password_hash": null}), false),
        ] {
            write(user);
            broker.ok(&command);
            let exported = broker.json("definitions export");
            let mut users = exported["users"].as_array().unwrap().iter();
            let anna = users.find(|it| it["name"] == "anna").unwrap();
            assert_eq!(anna["password_hash"] != "", has_password, "{action}");
            assert_eq!(open(&broker, "anna", "test12").is_ok(), has_password);
            assert!(open(&broker, "anna", "").is_err());
        }
    }
}
