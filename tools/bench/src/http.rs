//! Single requests to the HTTP API.

use std::net::SocketAddr;

use tanda_test_support::http;

use crate::error::BenchError;

/// Sends `request`, a method and a path, on a new connection. Returns the body of the response.
pub(crate) fn call(addr: SocketAddr, request: &str, body: &str) -> Result<String, BenchError> {
    let response = http::try_send(addr, request, "Content-Type: application/json", body)
        .map_err(BenchError::io("sending an HTTP request"))?;
    if response.status / 100 == 2 {
        return Ok(response.text);
    }
    let failure = format!(
        "{request} failed with {}: {}",
        response.status, response.text
    );
    Err(BenchError::Protocol(failure))
}

/// The memory that the broker counts against `memory.limit`.
pub(crate) fn accounted_bytes(addr: SocketAddr) -> Result<u64, BenchError> {
    let body = call(addr, "GET /api/tanda/node", "")?;
    let node = serde_json::from_str::<serde_json::Value>(&body).ok();
    let bytes = node.and_then(|it| it.pointer("/memory/bytes")?.as_u64());
    bytes.ok_or_else(|| BenchError::Protocol(format!("there is no memory.bytes in {body}")))
}
