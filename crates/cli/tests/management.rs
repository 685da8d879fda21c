//! RabbitMQ's management tools and the OpenAPI document, against the binary. The checks are the
//! scripts in `tests/management`.

use std::path::Path;

use tanda_test_support::temp_path;

use crate::cli::broker::{Broker, TANDA, clean, run, serve};

/// Runs one module of checks against a fresh broker with authentication on.
fn check(module: &str) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let tools = root.join("target/clients/bin");
    assert!(
        tools.exists(),
        "run `make clients` first (`make test` does)"
    );
    let data_dir = temp_path();
    let mut command = serve(&data_dir);
    command
        .args(["--auth-enabled", "true"])
        .env("RABBITMQ_DEFAULT_USER", "admin")
        .env("RABBITMQ_DEFAULT_PASS", "admin-password");
    let broker = Broker::spawn(command, data_dir);
    let mut python = clean(tools.join("python"));
    python
        .args(["-B", "-m", "unittest", module])
        .current_dir(root.join("tests/management"))
        .env("TOOLS", &tools)
        .env("TANDA", TANDA)
        .env("AMAQUET", broker.address("amaquet"))
        .env("HTTP", broker.address("http"))
        .env("AMQP", broker.address("amqp"));
    let ran = run(python, b"");
    assert_eq!(ran.code, 0, "{}", ran.err);
}

#[test]
fn rabbitmqadmin() {
    check("test_rabbitmqadmin");
}

#[test]
fn amqpstorm() {
    check("test_amqpstorm");
}

#[test]
fn openapi() {
    check("test_openapi");
}

#[test]
fn tags() {
    check("test_tags");
}
