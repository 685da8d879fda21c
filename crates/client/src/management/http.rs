//! JSON requests over HTTP/1.1.

use std::io;

use bytes::Bytes;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue};
use hyper::http::request::Builder;
use hyper::{Method, Request, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tanda_http::{Pool, Stream, percent_encode};

use super::ManagementError;
use crate::Tls;
use crate::driver::dial::{Dial, TcpDial, TlsDial};
use crate::token::{Token, TokenCache};

pub(super) const RESPONSE_BYTES_MAX: usize = 16 << 20;

#[derive(Debug)]
pub(crate) struct Http {
    /// `host:port`.
    pub(crate) address: String,
    /// The `Host` header.
    pub(super) host: String,
    /// The URL's path, without a trailing slash.
    pub(super) prefix: String,
    pub(super) authorization: Option<HeaderValue>,
    pub(super) tokens: Option<TokenCache>,
    pub(super) tls: Option<Tls>,
    pub(crate) pool: Pool,
}

impl Http {
    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ManagementError> {
        self.call(Method::GET, path, None).await
    }

    /// Reads all pages of a list. `filter` has the query parameters.
    pub(super) async fn list<T: DeserializeOwned>(
        &self,
        path: &str,
        filter: &[(&str, Option<&str>)],
    ) -> Result<Vec<T>, ManagementError> {
        let filter: String = filter
            .iter()
            .map(|(name, value)| parameter(name, *value))
            .collect();
        let mut all = Vec::new();
        let mut cursor = String::new();
        loop {
            let page: Page<T> = self
                .get(&format!("{path}?limit=1000{filter}{cursor}"))
                .await?;
            all.extend(page.items);
            if page.next_cursor.is_none() {
                return Ok(all);
            }
            cursor = parameter("cursor", page.next_cursor.as_deref());
        }
    }

    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<T, ManagementError> {
        let (request, token) = self.request(method.clone(), path).await?;
        let request = request.header(CONTENT_TYPE, "application/json");
        let body = body.map_or_else(Bytes::new, |it| it.to_string().into());
        let request = request.body(body).map_err(|error| {
            ManagementError::InvalidArgument(format!("cannot create the request: {error}"))
        })?;
        let (status, body) = Box::pin(self.send(request)).await?;
        if !status.is_success() {
            self.on_refusal(status, token.as_ref());
            return Err(ManagementError::of_response(&method, status, &body));
        }
        let json: &[u8] = if status == StatusCode::NO_CONTENT {
            b"null"
        } else {
            &body
        };
        serde_json::from_slice(json).map_err(|error| ManagementError::InvalidReply {
            reason: format!(
                "{error}; check that {} is a broker's HTTP API",
                self.address
            ),
        })
    }

    /// Forgets a token that the broker has refused.
    pub(crate) fn on_refusal(&self, status: StatusCode, token: Option<&Token>) {
        if let (StatusCode::UNAUTHORIZED, Some(tokens), Some(token)) = (status, &self.tokens, token)
        {
            tokens.invalidate(token);
        }
    }

    /// Starts a request with the login, and returns the token that it carries.
    pub(crate) async fn request(
        &self,
        method: Method,
        path: &str,
    ) -> Result<(Builder, Option<Token>), ManagementError> {
        let mut request = Request::builder()
            .method(method)
            .uri([&self.prefix, path].concat())
            .header(HOST, &self.host);
        if let Some(authorization) = &self.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let token = Box::pin(self.token()).await?;
        if let Some(token) = &token {
            request = request.header(AUTHORIZATION, format!("Bearer {}", token.reveal()));
        }
        Ok((request, token))
    }

    pub(crate) async fn dial(&self) -> io::Result<Box<dyn Stream>> {
        let mut tcp = TcpDial::new(self.address.clone());
        Ok(match self.tls.clone() {
            None => Box::new(tcp.dial().await?),
            Some(tls) => Box::new(TlsDial { tcp, tls }.dial().await?),
        })
    }

    async fn token(&self) -> Result<Option<Token>, ManagementError> {
        let Some(tokens) = &self.tokens else {
            return Ok(None);
        };
        let token = tokens.current(drop).await.map(Some);
        token.map_err(|error| ManagementError::Connection {
            outcome_unknown: false,
            reason: error.to_string(),
        })
    }

    async fn send(&self, request: Request<Bytes>) -> Result<(StatusCode, Bytes), ManagementError> {
        match self.pool.fetch(request, || self.dial()).await {
            Ok(response) => Ok((response.status(), response.into_body())),
            Err(error) => Err(ManagementError::Connection {
                outcome_unknown: error.may_have_effect,
                reason: format!(
                    "no response from the HTTP API at {}: {}",
                    self.address, error.cause
                ),
            }),
        }
    }
}

#[derive(Deserialize)]
struct Page<T> {
    #[serde(alias = "schedules", alias = "batches")]
    items: Vec<T>,
    next_cursor: Option<String>,
}

fn parameter(name: &str, value: Option<&str>) -> String {
    value.map_or_else(String::new, |it| format!("&{name}={}", percent_encode(it)))
}

/// Percent-encodes one segment of a path.
pub(super) fn segment(what: &str, name: &str) -> Result<String, ManagementError> {
    // A server or proxy would resolve these to another object's path.
    if matches!(name, "" | "." | "..") {
        let problem = format!("the {what} {name:?} cannot be part of a URL: use another");
        return Err(ManagementError::InvalidArgument(problem));
    }
    Ok(percent_encode(name))
}
