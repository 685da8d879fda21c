//! Requests that are refused before a handler has read them.

use std::io::{BufRead, BufReader, Write};

use serde_json::{Value, json};
use tanda_test_support::dial;

use super::{Api, ROOT_KEY};

#[test]
fn a_response_announces_the_close_that_an_unread_body_causes() {
    let api = Api::start();
    for (request, rest, is_closed) in [
        (
            "DELETE /api/connections/x",
            "Content-Length: 2\r\n\r\n",
            true,
        ),
        (
            "PUT /api/missing",
            "Transfer-Encoding: chunked\r\n\r\n",
            true,
        ),
        ("PUT /api/vhosts/a", "Content-Length: 2\r\n\r\n{}", false),
        (
            "PUT /api/vhosts/b",
            "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
            false,
        ),
        ("GET /api/whoami", "\r\n", false),
    ] {
        let mut stream = dial(api.server.address("http"));
        let login = format!("Authorization: Bearer {ROOT_KEY}");
        let text = format!("{request} HTTP/1.1\r\nHost: localhost\r\n{login}\r\n{rest}");
        stream.write_all(text.as_bytes()).unwrap();
        let lines = BufReader::new(stream).lines().map(Result::unwrap);
        let mut head = lines.take_while(|it| !it.is_empty());
        let found = head.any(|it| it.eq_ignore_ascii_case("connection: close"));
        assert_eq!(found, is_closed, "{request}");
    }
}

#[test]
fn a_rejected_path_or_body_has_the_error_format_of_its_route() {
    let api = Api::start();
    // With its quotes, the body is one byte too long, so the broker reads all of it.
    let large = json!("x".repeat((2 << 20) - 1));
    for (request, body, status, code_at, code) in [
        (
            "GET policies/%FF",
            &Value::Null,
            400,
            "/error",
            "bad_request",
        ),
        (
            "GET users/%FF",
            &Value::Null,
            400,
            "/error/code",
            "bad_request",
        ),
        ("PUT queues/%2F/q", &large, 413, "/error", "body_too_large"),
        ("PUT users/u", &large, 413, "/error/code", "body_too_large"),
    ] {
        let (found, answer) = api.call(request, body);
        assert_eq!(found, status, "{request}");
        assert_eq!(answer.pointer(code_at), Some(&json!(code)), "{request}");
        assert!(answer["reason"].is_string(), "{request}");
    }
}

#[test]
fn a_redrive_refuses_an_array_in_place_of_an_object() {
    let api = Api::start();
    api.put("queues/%2F/q", &json!({}));
    let start = |body| api.call("POST tanda/queues/q/redrives", &body).0;
    assert_eq!(start(json!([])), 400);
    assert_eq!(start(json!({"filter": []})), 400);
    assert_eq!(start(json!({"filter": {}})), 201);
}
