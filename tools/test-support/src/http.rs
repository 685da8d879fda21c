//! Single requests to the HTTP API.

use std::{
    io::{self, Write},
    net::ToSocketAddrs,
};

use data_encoding::BASE64;
use serde_json::Value;

use crate::socket::try_dial;

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    pub head: String,
    pub text: String,
}

impl Response {
    /// The body as JSON, or null.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_default()
    }

    /// The value of a header, whose name must be in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut lines = self.head.lines();
        lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }
}

/// Sends `request`, a method and a path, on a new connection. `headers` has one header per line,
/// and `Host` defaults to `localhost`.
pub fn send(addr: impl ToSocketAddrs, request: &str, headers: &str, body: &str) -> Response {
    try_send(addr, request, headers, body).unwrap()
}

/// Like [`send`], for a broker that may be down.
pub fn try_send(
    addr: impl ToSocketAddrs,
    request: &str,
    headers: &str,
    body: &str,
) -> io::Result<Response> {
    let length = format!("Content-Length: {}", body.len());
    let mut lines: Vec<_> = headers.lines().chain(["Connection: close"]).collect();
    lines.extend((!headers.contains("Host: ")).then_some("Host: localhost"));
    lines.extend((!body.is_empty()).then_some(length.as_str()));
    let request = format!("{request} HTTP/1.1\r\n{}\r\n\r\n{body}", lines.join("\r\n"));
    let mut stream = try_dial(addr)?;
    stream.write_all(request.as_bytes())?;
    let response = io::read_to_string(stream)?;
    let parts = response.split_once("\r\n\r\n");
    let (head, text) = parts.ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(Response {
        status: head[9..12].parse().map_err(io::Error::other)?,
        head: head.to_owned(),
        text: text.to_owned(),
    })
}

/// The header for the login `user:password`.
pub fn basic_auth(login: &str) -> String {
    format!("Authorization: Basic {}", BASE64.encode(login.as_bytes()))
}

/// The header for an API key.
pub fn bearer(key: &str) -> String {
    format!("Authorization: Bearer {key}")
}
