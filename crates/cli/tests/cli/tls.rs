//! Commands over TLS: server verification, client certificates and error messages.

use tanda_test_support::{BrokerProcess, TempDir, certificates::Authority, temp_path};

use crate::cli::broker::{Broker, CommandOutput, run, serve, tanda};

/// A folder with a CA and the broker and client certificates that it signed.
struct Files {
    dir: TempDir,
    serve_flags: Vec<String>,
}

impl Files {
    fn new() -> Self {
        let (dir, authority) = (TempDir::new(), Authority::new("ours"));
        dir.write("ca.pem", authority.pem());
        authority.issue_named("client").write(&dir, "client");
        let serve_flags = authority.issue().serve_flags(&dir);
        Self { dir, serve_flags }
    }

    fn broker(&self, options: &[&str]) -> Broker {
        let flags: Vec<_> = self.serve_flags.iter().map(String::as_str).collect();
        Broker::start_with(temp_path(), &[&flags, options].concat())
    }

    /// Runs a command in the folder.
    fn run(&self, line: &str) -> CommandOutput {
        let mut command = tanda();
        command.args(line.split_whitespace());
        command.current_dir(self.dir.path());
        run(command, b"")
    }
}

#[test]
fn fila_and_http_commands_use_tls() {
    let files = Files::new();
    let broker = files.broker(&[]);
    let fila = format!("--addr {}", broker.address("fila tls"));
    let http = format!("--http https://{}", broker.address("http tls"));
    let amaquet = format!("--amaquet {}", broker.address("amaquet tls"));
    for line in [
        format!("queue create q {http} --ca ca.pem"),
        format!("--ca ca.pem queue show q {fila} {http}"),
        format!("queue explain q --ca ca.pem {http}"),
        format!("config list {fila} --ca ca.pem --server-name localhost"),
        format!("amaquet server.ping {amaquet} --ca ca.pem"),
        // The flag before the command has the lower precedence, so its address is checked.
        format!("{http} queue explain q --ca ca.pem {fila}"),
        format!("{http} queue explain q --ca ca.pem --addr {}", broker.addr),
        format!("{fila} queue list --ca ca.pem {http}"),
    ] {
        let ran = files.run(&line);
        assert_eq!(ran.code, 0, "{line}: {ran:?}");
    }
    let mut command = tanda();
    command
        .args(["send", "q", "x"])
        .env("TANDA_ADDR", broker.address("fila tls"))
        .env("TANDA_CA", files.dir.join("ca.pem"));
    let ran = run(command, b"");
    assert_eq!(ran.code, 0, "{ran:?}");
}

#[test]
fn a_url_cannot_bypass_tls_or_client_certificates() {
    let files = Files::new();
    let mut command = serve(&files.dir.join("data"));
    command
        .args(&files.serve_flags)
        .args(["--no-fila", "--no-firemq", "--no-amaquet"]);
    command.arg("--tls-client-ca").arg(files.dir.join("ca.pem"));
    let broker = BrokerProcess::start(&mut command).unwrap();
    let plain = format!("--url http://{}", broker.address("http"));
    let tls = format!("--url https://{} --ca ca.pem", broker.address("http tls"));
    for line in ["config list", "exchange declare x", "amaquet server.ping"] {
        let ran = files.run(&format!("{line} {plain}"));
        assert!(
            ran.code == 1 && ran.err.contains("only over TLS"),
            "{ran:?}"
        );
        assert_eq!(files.run(&format!("{line} {tls}")).code, 1);
        let ran = files.run(&format!("{line} {tls} --cert client.pem --key client.key"));
        assert_eq!(ran.code, 0, "{line}: {ran:?}");
    }
    // These need no upgrade.
    for line in [
        "key create k",
        "key list",
        "acl update k1 --none",
        "acl show k1",
        "key revoke k1",
    ] {
        let ran = files.run(&format!("{line} {plain}"));
        assert_eq!(ran.code, 0, "{line}: {ran:?}");
    }
}

#[test]
fn firemq_uses_tls_and_verifies_the_broker() {
    let files = Files::new();
    let broker = files.broker(&[]);
    for (scheme, listener) in [("fires", "firemq tls"), ("wss", "http tls")] {
        let line = format!(
            "exchange declare x --firemq {scheme}://{}",
            broker.address(listener)
        );
        let ran = files.run(&format!("{line} --ca ca.pem"));
        assert_eq!(ran.code, 0, "{line}: {ran:?}");
        let ran = files.run(&format!("{line} --ca ca.pem --server-name other.example"));
        assert!(ran.err.contains("certificate"), "{line}: {ran:?}");
    }
}

#[test]
fn tls_errors_suggest_a_fix() {
    let files = Files::new();
    let broker = files.broker(&[]);
    let tls = broker.address("fila tls");
    let plain = &broker.addr;
    for (line, said) in [
        // A PEM file with a certificate other than the CA's.
        (
            format!("config list --addr {tls} --ca client.pem"),
            "--ca FILE",
        ),
        (
            format!("config list --addr {tls} --ca ca.pem --server-name other"),
            "--server-name",
        ),
        (
            format!("config list --addr {plain} --ca ca.pem"),
            "does not speak TLS",
        ),
        (format!("config list --addr {tls}"), "--tls"),
        (
            format!(
                "amaquet server.ping --amaquet {} --ca client.pem",
                broker.address("amaquet tls")
            ),
            "--ca FILE",
        ),
        (
            format!(
                "amaquet server.ping --amaquet {} --ca ca.pem",
                broker.address("amaquet")
            ),
            "does not speak TLS",
        ),
    ] {
        let ran = files.run(&line);
        assert_eq!(ran.code, 1, "{line}: {ran:?}");
        assert!(ran.err.contains(said), "{line}: {ran:?}");
    }
    for (line, code, said) in [
        ("config list --ca none.pem", 1, "none.pem"),
        ("config list --ca server.key", 2, "certificate authority"),
        ("config list --cert client.pem", 2, "go together"),
        (
            "config list --ca ca.pem --cert client.pem --key server.key",
            2,
            "client.pem",
        ),
        ("config list --tls --server-name a/b", 2, "a/b"),
    ] {
        let ran = files.run(line);
        assert_eq!(ran.code, code, "{line}: {ran:?}");
        assert!(ran.err.contains(said), "{line}: {ran:?}");
    }
}

#[test]
fn a_broker_that_wants_certificates_gets_one() {
    let files = Files::new();
    let ca = files.dir.join("ca.pem").display().to_string();
    let broker = files.broker(&["--tls-client-ca", &ca]);
    let fila = format!(
        "config list --ca ca.pem --addr {}",
        broker.address("fila tls")
    );
    let ran = files.run(&format!("{fila} --cert client.pem --key client.key"));
    assert_eq!(ran.code, 0, "{ran:?}");
    let ran = files.run(&fila);
    assert_eq!(ran.code, 1, "{ran:?}");
    assert!(ran.err.contains("--cert FILE and --key FILE"), "{ran:?}");
}
