//! API keys, users and `--vhost` in every family of commands, and addresses in both forms.

use std::fs;

use serde_json::json;
use tanda_test_support::temp_path;

use crate::cli::broker::{Broker, run};

const KEY: &str = "0123456789-0123456789-0123456789";
const PASSWORD: &str = "s3cret:/@%ü";

/// A broker that requires credentials, with the administrator `anna` and the virtual host `shop`.
fn closed_broker() -> Broker {
    let broker = Broker::start_with(temp_path(), &["--auth-bootstrap-apikey", KEY]);
    for line in [
        &format!("user create anna --tag administrator,monitoring --password {PASSWORD}"),
        "vhost add shop",
        "permission set anna .* .* .*",
        "permission set anna .* .* .* --vhost shop",
        "queue create q",
        "exchange declare by-key",
    ] {
        broker.ok(&format!("{line} --api-key {KEY}"));
    }
    broker
}

#[test]
fn a_user_logs_in_over_http_and_firemq() {
    let broker = closed_broker();
    let login = format!("--user anna --password {PASSWORD}");
    let tags = &broker.json(&format!("user list {login}"))[0]["tags"];
    assert_eq!(*tags, json!(["administrator", "monitoring"]));
    assert_eq!(
        broker.json(&format!("queue list {login}")),
        broker.json(&format!("queue list --api-key {KEY}"))
    );
    assert_eq!(
        broker.json(&format!("queue show q {login}")),
        broker.json(&format!("queue show q --api-key {KEY}"))
    );
    for line in [
        "permission list",
        "queue explain q",
        "top --count 1",
        "definitions export",
        "exchange declare in-shop --vhost shop",
        "queue delete q --yes",
    ] {
        broker.ok(&format!("{line} {login}"));
    }
    let exchanges = broker.ok(&format!("{login} --vhost shop exchange list"));
    assert!(
        exchanges.contains("in-shop") && !exchanges.contains("by-key"),
        "{exchanges}"
    );

    // Here `--password` is the new user's, and the login has its longer name.
    broker.ok(&format!(
        "user create bert --password other --user anna --login-password {PASSWORD}"
    ));
    broker.ok(&format!("{login} user authenticate bert --password other"));
}

#[test]
fn a_login_comes_from_a_file_the_environment_or_the_url() {
    let broker = closed_broker();
    let file = broker.data_dir().join("password");
    fs::write(&file, format!("\u{feff}{PASSWORD}\r\n")).unwrap();
    let in_url = |scheme, listener| {
        format!(
            "{scheme}://anna:s3cret%3A%2F%40%25%C3%BC@{}",
            broker.address(listener)
        )
    };
    for line in ["vhost list", "exchange declare x"] {
        broker.ok(&format!(
            "{line} --user anna --password-file {}",
            file.display()
        ));
        for variables in [
            [("TANDA_USER", "anna"), ("TANDA_PASSWORD", PASSWORD)],
            [
                ("TANDA_USER", "anna"),
                ("TANDA_PASSWORD_FILE", file.to_str().unwrap()),
            ],
            [
                ("TANDA_HTTP", &in_url("http", "http")),
                ("TANDA_FIREMQ", &in_url("fire", "firemq")),
            ],
        ] {
            let mut command = broker.command(line);
            command.envs(variables);
            let ran = run(command, b"");
            assert_eq!(ran.code, 0, "{line} {variables:?}: {ran:?}");
        }
    }
}

#[test]
fn unsupported_login_flags_are_rejected_without_showing_passwords() {
    let broker = closed_broker();
    for (line, code, said) in [
        ("vhost list --user anna --password s3cret", 1, "--user"),
        (
            "exchange declare x --user anna --password s3cret",
            1,
            "refused",
        ),
        ("vhost list --user anna:s3cret", 2, "TANDA_PASSWORD"),
        ("vhost list --password s3cret", 2, "without a user"),
        (
            "vhost list --user anna --api-key s3cret",
            2,
            "use one of them",
        ),
        (
            "vhost list --http ftp://anna:s3cret@127.0.0.1:1",
            2,
            "scheme",
        ),
        (
            "exchange declare x --firemq fire://anna:s3cret/@127.0.0.1:1",
            2,
            "port",
        ),
        ("vhost list --http http://anna:s3cret", 2, "port"),
        ("exchange declare x --firemq fire://anna:s3cret", 2, "port"),
        ("config list --addr anna:s3cret@127.0.0.1:1", 2, "HOST:PORT"),
        ("send q x --user anna --password s3cret", 2, "only API keys"),
        ("send q x --vhost shop", 2, "fila.vhost"),
        ("amaquet server.ping --vhost shop", 2, "amaquet.vhost"),
        ("user list --vhost shop", 2, "whole broker"),
        ("--vhost shop repair show", 2, "whole data directory"),
    ] {
        let ran = broker.run(line);
        assert_eq!(ran.code, code, "{line}: {ran:?}");
        assert!(
            ran.err.contains(said) && !ran.err.contains("s3cret"),
            "{line}: {ran:?}"
        );
    }
    let mut help = broker.command("vhost list --help");
    help.env("TANDA_PASSWORD", "s3cret");
    let help = run(help, b"").out;
    assert!(
        help.contains("--password-file") && !help.contains("s3cret"),
        "{help}"
    );
}

#[test]
fn top_shows_the_virtual_host_that_is_named() {
    let broker = Broker::start_with(temp_path(), &["--fila-vhost", "shop"]);
    broker.ok("queue create q");
    broker.ok("send q later --delay 1h");
    broker.ok("queue create ready");
    broker.ok("send ready now");
    let queues = |flags: &str| broker.json(&format!("top --count 1 {flags}"))["queues"].clone();
    assert_eq!(queues("--vhost shop"), queues(""));
    assert_eq!(queues("--vhost shop")[0]["delayed"], 1);
    assert_eq!(queues("--vhost /"), json!([]));
}

#[test]
fn the_addresses_that_the_server_listens_on_serve_the_cli() {
    let broker = Broker::start();
    for (line, variable, listener, scheme) in [
        ("config list", "TANDA_FILA", "fila", "fila://"),
        ("vhost list", "TANDA_HTTP", "http", "http://"),
        ("exchange declare x", "TANDA_FIREMQ", "firemq", "fire://"),
        (
            "amaquet server.ping",
            "TANDA_AMAQUET",
            "amaquet",
            "amaquet://",
        ),
    ] {
        let address = broker.address(listener).replace("127.0.0.1", "0.0.0.0");
        for value in [format!("{scheme}{address}"), address] {
            for line in [line, "check-config --allow-unauthenticated"] {
                let mut command = broker.command(line);
                command.env_remove("TANDA_ADDR").env(variable, &value);
                let ran = run(command, b"");
                assert_eq!(ran.code, 0, "{variable}={value} {line}: {ran:?}");
            }
        }
    }
}

#[test]
fn firemq_prefers_the_login_of_the_url_and_guest_to_an_api_key() {
    let with_key = |broker: &Broker, key| {
        let mut command = broker.command("exchange declare x");
        command.env("TANDA_API_KEY", key);
        run(command, b"").code
    };
    let open = Broker::start();
    assert_eq!(with_key(&open, "unknown"), 0);
    assert_eq!(open.run("exchange declare x --api-key unknown").code, 1);
    let url = format!("fire://guest:guest@{}", open.address("firemq"));
    let ran = open.run(&format!(
        "exchange declare x --firemq {url} --api-key unknown"
    ));
    assert!(
        ran.code == 0 && ran.err.contains("key is not used"),
        "{ran:?}"
    );

    let closed = closed_broker();
    assert_eq!(with_key(&closed, KEY), 0);
    assert_eq!(with_key(&closed, "unknown"), 1);
}

#[test]
fn commands_without_a_broker_accept_an_api_key() {
    let broker = Broker::start();
    let (file, copy) = (broker.data_dir().with_extension("backup"), temp_path());
    broker.ok(&format!("backup {}", file.display()));
    for line in [
        &format!("restore {} --data-dir {}", file.display(), copy.display()),
        &format!("repair verify --data-dir {}", copy.display()),
        "check-config",
    ] {
        broker.ok(&format!("{line} --api-key {KEY}"));
    }
    fs::remove_file(file).unwrap();
    fs::remove_dir_all(copy).unwrap();
}
