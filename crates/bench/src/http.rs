//! Single requests to the HTTP API.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::error::BenchError;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Sends `request`, a method and a path, on a new connection. Returns the body of the response.
pub(crate) fn call(addr: SocketAddr, request: &str, body: &str) -> Result<String, BenchError> {
    let text = format!(
        "{request} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut response = String::new();
    TcpStream::connect(addr)
        .and_then(|mut stream| {
            stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
            stream.write_all(text.as_bytes())?;
            stream.read_to_string(&mut response)
        })
        .map_err(BenchError::io("sending an HTTP request"))?;
    match response.find("\r\n\r\n") {
        Some(end) if response.starts_with("HTTP/1.1 2") => Ok(response.split_off(end + 4)),
        _ => Err(BenchError::Protocol(format!(
            "{request} failed: {response}"
        ))),
    }
}

/// The memory that the broker counts against `memory.limit`.
pub(crate) fn accounted_bytes(addr: SocketAddr) -> Result<u64, BenchError> {
    let body = call(addr, "GET /api/tanda/node", "")?;
    let node = serde_json::from_str::<serde_json::Value>(&body).ok();
    let bytes = node.and_then(|it| it.pointer("/memory/bytes")?.as_u64());
    bytes.ok_or_else(|| BenchError::Protocol(format!("there is no memory.bytes in {body}")))
}
