//! Reuses connections, for a command that sends many requests.

use std::cell::RefCell;

use bytes::Bytes;
use hyper::{Method, Request, StatusCode};
use tanda_http::{Connection, Error};

use super::{HttpClient, RESPONSE_BYTES_MAX};

pub(crate) struct KeepAlive {
    client: HttpClient,
    idle: RefCell<Vec<Connection>>,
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
        let exchange = async {
            let request = Request::builder().method(method).uri(path);
            let request = self.client.with_headers(request)?.body(body)?;
            let mut connection = self.connection().await?;
            let response = connection.fetch(request, RESPONSE_BYTES_MAX).await?;
            self.idle.borrow_mut().push(connection);
            Ok((response.status(), response.into_body()))
        };
        let sent = self.client.in_time(exchange).await;
        sent.map_err(|error| error.to_string())
    }

    async fn connection(&self) -> Result<Connection, Error> {
        let next_idle = || self.idle.borrow_mut().pop();
        while let Some(mut connection) = next_idle() {
            if connection.ready().await {
                return Ok(connection);
            }
        }
        self.client.connect().await
    }
}
