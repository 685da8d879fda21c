//! Invalid settings, and responses that a healthy broker does not send. The conformance suite has
//! the requests to a real broker.

mod pool;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;

fn response(status: u16, body: &str) -> String {
    let bytes = body.len();
    format!("HTTP/1.1 {status} X\r\ncontent-length: {bytes}\r\nconnection: close\r\n\r\n{body}")
}

/// Returns the error of a removal whose requests get these responses.
async fn failed_removal(responses: &[String]) -> ManagementError {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let serve = async move {
        for response in responses {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.read_u8().await.unwrap();
            // The client may close first.
            drop(stream.write_all(response.as_bytes()).await);
            drop(stream.shutdown().await);
            drop(stream.read_to_end(&mut Vec::new()).await);
        }
    };
    let management = Management::builder(url).build().unwrap();
    let remove = management.remove("q", Remove::default().state("ready"));
    tokio::join!(remove, serve).0.unwrap_err()
}

fn job(state: &str) -> String {
    let job = json!({ "id": "1", "state": state, "matched": 9, "removed": 7, "skipped": 0 });
    response(200, &job.to_string())
}

#[test]
fn invalid_settings_are_refused_and_no_secret_is_shown() {
    let urls = [
        "",
        "h:1",
        "ftp://h",
        "http://:1",
        "http://h:65536",
        "http://h:x",
        "http://u:secret@h",
        "http://h?secret",
        "http://h#secret",
    ];
    let valid = || Management::builder("http://h");
    let others = [
        valid().api_key("secret\n"),
        valid().api_key("secret").login("u", "secret"),
        valid().login("u:secret", ""),
        valid().vhost(".."),
        valid().timeout(Duration::ZERO),
    ];
    for builder in urls.map(Management::builder).into_iter().chain(others) {
        let error = builder.clone().build().unwrap_err();
        assert!(!format!("{builder:?} {error:?}").contains("secret"));
    }
    assert!(!format!("{:?}", valid().api_key("secret").build().unwrap()).contains("secret"));
}

#[test]
fn a_url_gives_the_address_and_the_prefix() {
    for (url, address, prefix) in [
        ("http://h/", "h:80", ""),
        ("http://[::1]", "[::1]:80", ""),
        ("http://[::1]:7/a/b/", "[::1]:7", "/a/b"),
    ] {
        let http = Management::builder(url).build().unwrap().http;
        assert_eq!((&*http.address, &*http.prefix), (address, prefix));
    }
}

#[test]
fn the_host_header_omits_a_default_port() {
    for (url, host) in [("http://h:80", "h"), ("http://h:443", "h:443")] {
        assert_eq!(Management::builder(url).build().unwrap().http.host, host);
    }
}

#[tokio::test]
async fn a_change_without_a_usable_response_has_an_unknown_outcome() {
    for responses in [
        vec![String::new()],
        vec![response(200, "{}").replace("{}", "{")],
        vec![response(200, "<html>")],
        vec![response(502, "<html>")],
        vec![response(404, &" ".repeat((16 << 20) + 1))],
        vec![job("running"), String::new()],
        vec![job("running"), response(404, "")],
    ] {
        let error = failed_removal(&responses).await;
        assert!(error.outcome_unknown(), "{error}");
    }
}

#[tokio::test]
async fn an_unfinished_removal_reports_its_count() {
    for state in ["failed", "cancelled"] {
        let error = failed_removal(&[job("running"), job(state)]).await;
        assert_eq!(error.code(), Some(&*format!("removal_{state}")));
        assert!(error.to_string().contains("after 7 messages"), "{error}");
    }
}

#[tokio::test]
async fn a_silent_server_causes_a_timeout() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let builder = Management::builder(format!("http://{}", listener.local_addr().unwrap()));
    let management = builder.timeout(Duration::from_millis(1)).build().unwrap();
    let error = management.resume("q", None).await.unwrap_err();
    assert!(error.retryable());
    assert!(
        error
            .to_string()
            .ends_with("after 1ms; the request had no effect"),
        "{error}"
    );
}
