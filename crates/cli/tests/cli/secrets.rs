//! Manages keys through the CLI and checks that no secret reaches the broker's log.

use std::fs::{self, File};

use tanda_test_support::{
    TempDir,
    http::{self, basic_auth, bearer},
};

use crate::cli::broker::{Broker, CommandOutput, run, serve, tanda};

const BOOTSTRAP: &str = "bootstrap-secret-of-the-command-line-tests";

/// Starts a broker that logs everything to a file in `dir`.
fn start(dir: &TempDir) -> Broker {
    let mut command = serve(&dir.join("data"));
    command
        .args(["--log-level", "trace"])
        .env("TANDA_AUTH_BOOTSTRAP_APIKEY", BOOTSTRAP)
        .stderr(File::create(dir.join("log")).unwrap());
    Broker::spawn(command, dir.join("data"))
}

/// Stops the broker, which writes its log in the background, and returns the complete log.
fn complete_log(mut broker: Broker, dir: &TempDir) -> String {
    assert!(broker.terminate().success());
    fs::read_to_string(dir.join("log")).unwrap()
}

fn status(broker: &Broker, request: &str, login: &str) -> u16 {
    http::send(broker.address("http"), request, login, "").status
}

fn ask(broker: &Broker, key: &str, line: &str) -> CommandOutput {
    let mut command = tanda();
    command
        .args(line.split_whitespace())
        .args(["--addr", &broker.addr, "--http", &broker.http])
        .env("TANDA_API_KEY", key);
    run(command, b"")
}

/// The command's output without the trailing newline.
fn printed(ran: &CommandOutput) -> String {
    assert_eq!(ran.code, 0, "{ran:?}");
    ran.out.trim_end().to_owned()
}

#[test]
fn the_log_says_what_happened_to_keys_and_no_secret() {
    let dir = TempDir::new();
    let broker = start(&dir);
    let worker = printed(&ask(
        &broker,
        BOOTSTRAP,
        "key create worker --grant produce:orders.*",
    ));
    let second = printed(&ask(&broker, BOOTSTRAP, "key create second --superadmin"));
    printed(&ask(
        &broker,
        BOOTSTRAP,
        "acl update k2 produce:orders.* admin:q",
    ));
    printed(&ask(&broker, &second, "queue create orders.eu"));
    let listed = printed(&ask(&broker, &second, "key list"));
    assert!(!listed.contains(&worker) && !listed.contains(BOOTSTRAP));
    let forbidden = ask(&broker, &worker, "queue create other");
    assert_ne!(forbidden.code, 0);
    printed(&ask(&broker, &second, "key revoke k1"));
    let wrong = "tanda_0000000000000000000000000000000000000000000";
    for key in [BOOTSTRAP, wrong] {
        assert_ne!(ask(&broker, key, "config list").code, 0);
    }
    let get = |login: &str| status(&broker, "GET /api/tanda/node", login);
    assert_eq!(get(&bearer(&second)), 200);
    assert_eq!(get(&bearer(&worker)), 403);
    let basic = "Basic YWRtaW46dGhlLXdyb25nLXBhc3N3b3Jk";
    assert_eq!(get(&format!("Authorization: {basic}")), 401);

    let log = complete_log(broker, &dir);
    let secrets = [
        BOOTSTRAP, wrong, &worker, &second, "Bearer", basic, "YWRtaW46",
    ];
    for secret in secrets {
        assert!(!log.contains(secret), "{secret} is in the log:\n{log}");
    }
    for line in [
        "audit: made the bootstrap key",
        "audit: CreateApiKey",
        "k2 worker",
        "superadmin k3 second",
        "audit: SetAcl",
        "audit: RevokeApiKey",
        "k1 bootstrap",
        "audit: CreateQueue",
        "outcome=\"forbidden\"",
        "audit: Handshake",
        "reason=\"unknown\"",
        "audit: HTTP GET",
    ] {
        assert!(log.contains(line), "{line} is not in the log:\n{log}");
    }
}

#[test]
fn changes_over_http_name_the_user() {
    let dir = TempDir::new();
    let broker = start(&dir);
    for user in ["anna --tag administrator", "bert --tag management"] {
        let line = format!("user create {user} --password pw-of-both");
        printed(&ask(&broker, BOOTSTRAP, &line));
    }
    let [anna, bert] = ["anna:pw-of-both", "bert:pw-of-both"].map(basic_auth);
    assert_eq!(status(&broker, "PUT /api/vhosts/shop", &anna), 201);
    assert_eq!(status(&broker, "DELETE /api/vhosts/shop", &bert), 403);
    let log = complete_log(broker, &dir);
    let line = |action: &str, by: &str| {
        let mut lines = log.lines().filter(|line| line.contains("audit: "));
        let said = lines.any(|line| line.contains(action) && line.contains(by));
        assert!(said, "{action} {by} is not in the log:\n{log}");
    };
    line("PutUser", "key=\"k1\" name=\"bootstrap\" user=\"\"");
    line(
        "CreateVhost",
        "key=\"-\" name=\"\" user=\"anna\" object=\"shop\"",
    );
    line(
        "DeleteVhost",
        "user=\"bert\" object=\"\" outcome=\"forbidden\"",
    );
    assert!(!log.contains("pw-of-both"), "{log}");
}

#[test]
fn check_config_shows_no_secret() {
    let dir = TempDir::new();
    let check = |text: &str| {
        let file = dir.write("tanda.toml", text);
        let mut command = tanda();
        command.arg("check-config").arg("--config").arg(&file);
        run(command, b"")
    };
    let good = check(&format!("[auth]\nbootstrap_apikey = \"{BOOTSTRAP}\"\n"));
    assert_eq!(good.code, 0, "{good:?}");
    assert!(good.out.contains("auth.bootstrap_apikey"), "{good:?}");
    let bad = check(&format!("[auth]\nbootstrap_apikey = \"{BOOTSTRAP}\n"));
    assert_ne!(bad.code, 0);
    for ran in [&good, &bad] {
        assert!(
            !ran.out.contains(BOOTSTRAP) && !ran.err.contains(BOOTSTRAP),
            "{ran:?}"
        );
    }
}
