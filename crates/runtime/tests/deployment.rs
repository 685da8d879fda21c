//! `bind` and the `RABBITMQ_DEFAULT_*` variables.

use tanda_runtime::config;

use crate::configuration::{mistakes, sources};

const USER: &str = "RABBITMQ_DEFAULT_USER";
const PASS: &str = "RABBITMQ_DEFAULT_PASS";

#[test]
fn bind_moves_the_listeners_without_an_address_of_their_own() {
    for (bind, fila) in [
        ("0.0.0.0", "0.0.0.0:5555"),
        ("[::]", "[::]:5555"),
        ("localhost", "127.0.0.1:5555"),
    ] {
        let sources = sources("amqp = \"127.0.0.1:1\"", &[("TANDA_BIND", bind)], &[]);
        let config = config::load(&sources).unwrap().config;
        assert_eq!(config.fila.to_string(), fila);
        for other in [config.firemq, config.amaquet, config.http] {
            assert_eq!(other.ip(), config.fila.ip());
        }
        assert_eq!(config.amqp.to_string(), "127.0.0.1:1");
    }
}

#[test]
fn bind_is_an_ip_address_and_never_opens_a_listener_without_authentication() {
    for bind in ["0.0.0.0:5672", "broker.example"] {
        assert!(mistakes("", &[], &[("bind", bind)])[0].contains("expected an IP address"));
    }
    let file = "auth.enabled = false\n[tls]\ncertificate = \"a\"\nkey = \"b\"";
    let found = mistakes(file, &[], &[("bind", "0.0.0.0")]).join("\n");
    for listener in [
        "fila = ",
        "amaquet = ",
        "http = ",
        "http_tls = \"0.0.0.0:15671\"",
    ] {
        assert!(found.contains(listener), "{found}");
    }
}

#[test]
fn wrong_or_contradicted_variables_are_refused_without_the_password() {
    for (file, user, password, expected) in [
        ("", "anna", "", "has no password"),
        ("", "a\tb", "s3cret", "control characters"),
        ("", "anna", "s3cret\x1b", "control characters"),
        (
            "[[users]]\nname = \"anna\"",
            "anna",
            "s3cret",
            "both define",
        ),
        (
            "auth.loopback_users = [\"anna\"]",
            "anna",
            "s3cret",
            "forbids",
        ),
        (
            "auth.guest = false",
            "guest",
            "guest",
            "auth.guest is false",
        ),
    ] {
        let found = mistakes(file, &[(USER, user), (PASS, password)], &[]).join("\n");
        assert!(
            found.contains(expected) && !found.contains("s3cret"),
            "{found}"
        );
    }
    let load = |env| config::load(&sources("", env, &[])).unwrap();
    assert_eq!(load(&[(USER, ""), (PASS, "")]).config.default_user, None);
    let loaded = load(&[(PASS, "s3cret"), ("RABBITMQ_DEFAULT_PASS_FILE", "a")]);
    assert!(loaded.warnings[0].contains("RABBITMQ_DEFAULT_PASS_FILE has no effect"));
    assert!(!format!("{loaded:?}").contains("s3cret"));
}
