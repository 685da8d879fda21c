//! Reuses connections, for a command that sends many requests.

use std::cell::RefCell;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Method, Request, StatusCode};
use tokio::time::timeout;

use super::{HttpClient, RESPONSE_BYTES_MAX, Sender, TransportError};

pub(crate) struct KeepAlive {
    client: HttpClient,
    idle: RefCell<Vec<Sender>>,
}

impl KeepAlive {
    /// The caller has run [`HttpClient::check_broker`].
    pub(crate) fn new(client: HttpClient) -> Self {
        let idle = RefCell::default();
        Self { client, idle }
    }

    pub(crate) fn authority(&self) -> &str {
        &self.client.address.authority
    }

    /// The error is the reason why no response arrived.
    pub(crate) async fn send(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<(StatusCode, Bytes), String> {
        let limit = self.client.timeout;
        let sent = timeout(limit, self.exchange(method, path, body)).await;
        let sent = sent.unwrap_or(Err(TransportError::TimedOut(limit)));
        sent.map_err(|error| error.to_string())
    }

    async fn exchange(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<(StatusCode, Bytes), TransportError> {
        let request = self
            .client
            .with_headers(Request::builder().method(method).uri(path))?;
        let request = request
            .body(Full::new(body))
            .map_err(TransportError::http)?;
        let mut sender = self.sender().await?;
        let response = sender.send_request(request).await;
        let (head, body) = response.map_err(TransportError::http)?.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
        let body = body.map_err(TransportError::http)?.to_bytes();
        self.idle.borrow_mut().push(sender);
        Ok((head.status, body))
    }

    async fn sender(&self) -> Result<Sender, TransportError> {
        let next_idle = || self.idle.borrow_mut().pop();
        while let Some(mut sender) = next_idle() {
            if sender.ready().await.is_ok() {
                return Ok(sender);
            }
        }
        Ok(self.client.connect().await?.0)
    }
}
