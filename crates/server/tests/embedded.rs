//! The embedded broker.

use std::net::TcpStream;

use tanda_server::Embedded;

#[test]
fn embedded_brokers_are_separate_and_clean_up_when_dropped() {
    let first = Embedded::start().unwrap();
    let second = Embedded::start_with(&[("no_http", "true")]).unwrap();
    assert_ne!(first.amqp_url(), second.amqp_url());
    assert_eq!(second.address("http"), None);
    let directory = first.data_dir().to_owned();
    assert!(directory.is_dir());
    drop(first);
    assert!(!directory.exists() && second.data_dir().is_dir());
    TcpStream::connect(second.fila_addr()).unwrap();
}

#[test]
fn an_embedded_broker_refuses_wrong_options() {
    for (option, expected) in [
        (("queue.attempts", "5"), "unknown option"),
        (("queue.max_attempts", "0"), "allowed range"),
        (("data_dir", "data"), "data_dir is set"),
        (("load_definitions", "missing.json"), "missing.json"),
    ] {
        let error = Embedded::start_with(&[option]).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
