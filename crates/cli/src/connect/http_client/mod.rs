//! Client for the broker's HTTP API.

mod address;
mod long_key;
mod upgrade;

use std::{fmt, io, sync::Arc, time::Duration};

use bytes::Bytes;
use data_encoding::BASE64;
use http_body_util::BodyExt;
use hyper::{
    Method, Request, Response, StatusCode,
    header::{self, HeaderValue},
    http::request,
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tanda_api::{ErrorResponse, RabbitError, definitions::ImportReport, partial};
use tanda_client::Tls;
use tanda_http::{Connection, Error, Pool, Stream, read_body};
use tokio::time::timeout;

use crate::{
    connect::{Guard, login::Credentials},
    failure::{Failure, HOW_TO_GIVE, IS_IT_RUNNING},
    text::note,
};
pub(crate) use address::HttpAddress;
pub(crate) use tanda_http::percent_encode as segment;
pub(crate) use upgrade::UpgradeDial;

/// Covers connecting and the response. The server's own timeout is 10 s.
const TIMEOUT: Duration = Duration::from_secs(15);
const RESPONSE_BYTES_MAX: usize = 64 << 20;

#[derive(Clone, Debug)]
pub(crate) struct HttpClient {
    address: HttpAddress,
    credentials: Option<Credentials>,
    tls: Option<Tls>,
    guard: Option<Arc<Guard>>,
    pool: Arc<Pool>,
    timeout: Duration,
}

impl HttpClient {
    pub(crate) fn new(
        address: HttpAddress,
        credentials: Option<Credentials>,
        tls: Option<Tls>,
        guard: Option<Guard>,
    ) -> Self {
        Self {
            address,
            credentials,
            tls,
            guard: guard.map(Arc::new),
            pool: Arc::new(Pool::new(TIMEOUT, RESPONSE_BYTES_MAX)),
            timeout: TIMEOUT,
        }
    }

    pub(crate) fn set_timeout(&mut self, timeout: Duration) {
        self.pool = Arc::new(Pool::new(timeout, RESPONSE_BYTES_MAX));
        self.timeout = timeout;
    }

    pub(crate) fn authority(&self) -> &str {
        &self.address.authority
    }

    /// Fails if the address may belong to another broker than the user named. Every request does
    /// this, so a command calls it only before it changes something over another protocol.
    pub(crate) async fn check_broker(&self) -> Result<(), Failure> {
        match &self.guard {
            Some(guard) => guard.check().await,
            None => Ok(()),
        }
    }

    /// Sends a GET request.
    pub(crate) async fn read(&self, path: &str) -> Result<Value, Failure> {
        self.call(Method::GET, path, None).await
    }

    /// Like [`Self::read`], and warns if the answer lacks some nodes of a cluster.
    pub(crate) async fn read_and_warn(&self, path: &str) -> Result<Value, Failure> {
        let (value, missing) = self.read_partial(path).await?;
        if let Some(missing) = missing {
            note(format_args!("warning: the answer is partial: {missing}"));
        }
        Ok(value)
    }

    /// Like [`Self::read`], and also returns which nodes the answer lacks and why.
    pub(crate) async fn read_partial(
        &self,
        path: &str,
    ) -> Result<(Value, Option<String>), Failure> {
        let response = self.response(Method::GET, path, None).await?;
        let missing = response.headers().get(partial::HEADER);
        let missing = missing.map(|it| String::from_utf8_lossy(it.as_bytes()).into_owned());
        Ok((self.parse(path, &response)?, missing))
    }

    /// Sends a GET request and returns only the status.
    pub(crate) async fn status(&self, path: &str) -> Result<StatusCode, Failure> {
        Ok(self.fetch(Method::GET, path, None).await?.0)
    }

    /// Sends a POST request without a body.
    pub(crate) async fn post_empty(&self, path: &str) -> Result<Value, Failure> {
        self.call(Method::POST, path, None).await
    }

    /// Sends a POST request with a JSON body.
    pub(crate) async fn ask(
        &self,
        path: &str,
        request_body: &impl Serialize,
    ) -> Result<Value, Failure> {
        self.call(Method::POST, path, Some(&json!(request_body)))
            .await
    }

    pub(crate) async fn put(&self, path: &str, body: &impl Serialize) -> Result<Value, Failure> {
        self.call(Method::PUT, path, Some(&json!(body))).await
    }

    pub(crate) async fn delete(&self, path: &str) -> Result<Value, Failure> {
        self.call(Method::DELETE, path, None).await
    }

    /// `None` if the broker refuses the request with this error code.
    pub(crate) async fn call_unless(
        &self,
        code: &str,
        method: Method,
        path: &str,
        request_body: Option<&Value>,
    ) -> Result<Option<Value>, Failure> {
        let response = self.response(method, path, request_body).await?;
        if response.status().is_client_error()
            && let Ok(ErrorResponse { error, .. }) = serde_json::from_slice(response.body())
            && error.is_some_and(|it| it.code == code)
        {
            return Ok(None);
        }
        self.parse(path, &response).map(Some)
    }

    /// Whether a resource exists at `path`.
    pub(crate) async fn exists(&self, path: &str) -> Result<bool, Failure> {
        match self.read(path).await {
            Ok(_) => Ok(true),
            Err(Failure::NotFound(_)) => Ok(false),
            Err(failure) => Err(failure),
        }
    }

    /// Streams the response body to `take`, chunk by chunk. The timeout applies to the response
    /// head and to each chunk.
    pub(crate) async fn download(
        &self,
        path: &str,
        take: &mut dyn FnMut(&[u8]) -> io::Result<()>,
    ) -> Result<(), Failure> {
        self.check_broker().await?;
        let begin = async {
            let request = self.with_headers(Request::get(path))?.body(Bytes::new())?;
            let mut connection = Connection::open(self.dial().await?).await?;
            Ok((connection.send(request).await?, connection))
        };
        let begun = self.in_time(begin).await;
        let (response, _connection) = begun.map_err(|cause| self.unreachable(cause))?;
        let (head, mut body) = response.into_parts();
        if !head.status.is_success() {
            let body = read_body(body, RESPONSE_BYTES_MAX).await;
            let body = serde_json::from_slice(&body.unwrap_or_default());
            return Err(refusal(head.status, &body.unwrap_or_default()));
        }
        loop {
            let next = timeout(self.timeout, body.frame()).await;
            let next = next.map_err(|_elapsed| {
                Failure::Refused(format!(
                    "the download from {} timed out: no data for {} s; check the broker's log \
                     and try again",
                    self.address.authority,
                    self.timeout.as_secs()
                ))
            })?;
            match next {
                Some(Ok(frame)) => {
                    if let Some(piece) = frame.data_ref() {
                        take(piece).map_err(|error| Failure::io("write the file", error))?;
                    }
                }
                Some(Err(error)) => return Err(self.unreachable(error)),
                None => return Ok(()),
            }
        }
    }

    pub(crate) async fn call(
        &self,
        method: Method,
        path: &str,
        request_body: Option<&Value>,
    ) -> Result<Value, Failure> {
        self.parse(path, &self.response(method, path, request_body).await?)
    }

    fn parse(&self, path: &str, response: &Response<Bytes>) -> Result<Value, Failure> {
        let (status, body) = (response.status(), response.body());
        if status.is_success() && body.is_empty() {
            return Ok(Value::Null);
        }
        let Ok(value) = serde_json::from_slice::<Value>(body) else {
            return Err(Failure::Refused(format!(
                "{} returned {status} for {path} with a body that is not JSON; another program \
                 listens there",
                self.address.authority
            )));
        };
        // A partly rejected import still returns a report of what was imported and rejected.
        let is_report = || decode(&value).is_ok_and(|it: ImportReport| !it.rejected.is_empty());
        if status.is_success() || is_report() {
            return Ok(value);
        }
        Err(refusal(status, &value))
    }

    /// Returns the response, whatever its status and format.
    pub(crate) async fn fetch(
        &self,
        method: Method,
        path: &str,
        request_body: Option<&Value>,
    ) -> Result<(StatusCode, Bytes), Failure> {
        let response = self.response(method, path, request_body).await?;
        Ok((response.status(), response.into_body()))
    }

    async fn response(
        &self,
        method: Method,
        path: &str,
        request_body: Option<&Value>,
    ) -> Result<Response<Bytes>, Failure> {
        // The server ignores a trailing slash, so an empty name would select all objects.
        if path.ends_with('/') {
            return Err(Failure::NotFound(
                "a name on the command line is empty; check for an unset variable".to_owned(),
            ));
        }
        self.check_broker().await?;
        let moved = long_key::move_to_body(path, request_body);
        let (path, request_body) = match &moved {
            Some((path, body)) => (path.as_str(), Some(body)),
            None => (path, request_body),
        };
        let mut request = Request::builder().method(method).uri(path);
        if request_body.is_some() {
            request = request.header(header::CONTENT_TYPE, "application/json");
        }
        let body = request_body.map_or_else(Bytes::new, |it| it.to_string().into());
        let response = self.send(request, body).await;
        response.map_err(|cause| self.unreachable(cause))
    }

    /// Sends a request as it is. The caller has run [`Self::check_broker`].
    pub(crate) async fn send(
        &self,
        request: request::Builder,
        body: Bytes,
    ) -> Result<Response<Bytes>, Error> {
        let request = self.with_headers(request)?.body(body)?;
        let response = self.pool.fetch(request, || self.dial()).await;
        response.map_err(|error| error.cause)
    }

    async fn dial(&self) -> io::Result<Box<dyn Stream>> {
        let socket = tanda_http::tcp::connect(&self.address.authority).await?;
        Ok(match &self.tls {
            None => Box::new(socket),
            Some(tls) => Box::new(Box::pin(tls.encrypt(self.address.host(), socket)).await?),
        })
    }

    async fn in_time<T>(&self, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        let outcome = timeout(self.timeout, work).await;
        outcome.map_err(|_elapsed| format!("no response within {} s", self.timeout.as_secs()))?
    }

    fn with_headers(&self, request: request::Builder) -> Result<request::Builder, Error> {
        let mut request = request
            .header(header::HOST, &self.address.authority)
            .header(tanda_api::NATIVE_HEADER, "1");
        if let Some(credentials) = &self.credentials {
            let mut value = HeaderValue::from_bytes(&authorization(credentials))?;
            value.set_sensitive(true);
            request = request.header(header::AUTHORIZATION, value);
        }
        Ok(request)
    }

    fn unreachable(&self, cause: impl fmt::Display) -> Failure {
        Failure::Refused(format!(
            "this command needs the HTTP API, but cannot reach it at {}: {cause}; {IS_IT_RUNNING} \
             --url URL (or TANDA_URL) sets another address",
            self.address.authority
        ))
    }
}

/// Reads a response as a type of [`tanda_api`]. `--json` prints the response itself, which keeps
/// the fields that this version does not know.
pub(crate) fn decode<T: DeserializeOwned>(response: &Value) -> Result<T, Failure> {
    T::deserialize(response).map_err(|error| {
        Failure::Refused(format!(
            "cannot read the response of the HTTP API: {error}; check that the URL names a Tanda \
             broker of this version"
        ))
    })
}

fn authorization(credentials: &Credentials) -> Vec<u8> {
    match credentials {
        Credentials::Key(key) => format!("Bearer {}", key.reveal()).into_bytes(),
        Credentials::Token(file) => authorization(&Credentials::Key(file.current())),
        Credentials::User { name, password } => {
            let pair = format!("{name}:{}", password.reveal());
            format!("Basic {}", BASE64.encode(pair.as_bytes())).into_bytes()
        }
    }
}

fn missing_route() -> Failure {
    let text = "this broker does not support the command; upgrade it, and in a cluster run `tanda \
                cluster finalize`";
    Failure::Refused(text.to_owned())
}

/// Converts an error body of either format to a failure.
pub(crate) fn refusal(status: StatusCode, value: &Value) -> Failure {
    let error = decode(value).ok().and_then(|it: ErrorResponse| it.error);
    let error = error.unwrap_or_else(|| {
        let reason = decode(value).map(|it: RabbitError| it.reason);
        tanda_api::Error {
            message: reason.unwrap_or_default(),
            ..tanda_api::Error::default()
        }
    });
    if error.hint == tanda_api::NO_ROUTE || error.code == "method_not_allowed" {
        return missing_route();
    }
    let mut text = error.message;
    if text.is_empty() {
        text = format!("the HTTP API returned {status}");
    }
    if error.code == "queue_not_found" {
        text.push_str("; `tanda queue list` shows all queues");
    } else if !["", tanda_api::SEE_MESSAGE].contains(&error.hint.as_str())
        && status != StatusCode::UNAUTHORIZED
    {
        text.push_str("; ");
        text.push_str(&error.hint);
    }
    if status == StatusCode::UNAUTHORIZED {
        text.push_str(
            "; pass a login in --url or with --user, or an API key that the broker knows: ",
        );
        text.push_str(HOW_TO_GIVE);
    }
    if status == StatusCode::NOT_FOUND {
        Failure::NotFound(text)
    } else {
        Failure::Refused(text)
    }
}

/// The API path of a queue in `vhost`, or in the virtual host that Fila serves.
pub(crate) fn queue_path(vhost: Option<&str>, name: &str) -> String {
    let name = segment(name);
    match vhost.map(segment) {
        Some(vhost) => format!("/api/tanda/vhosts/{vhost}/queues/{name}"),
        None => format!("/api/tanda/queues/{name}"),
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    use super::*;

    #[tokio::test]
    async fn a_stalled_download_times_out() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, _) = HttpAddress::parse(&listener.local_addr().unwrap().to_string()).unwrap();
        let mut client = HttpClient::new(address, None, None, None);
        client.set_timeout(Duration::from_mins(2));
        // Returns the stream, so that the connection stays open.
        let server = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.read_u8().await.unwrap();
            let start = b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nx";
            stream.write_all(start).await.unwrap();
            stream
        };
        // After the only byte of the body, the paused clock skips to the timeout.
        let mut pause = |_: &[u8]| {
            tokio::time::pause();
            Ok(())
        };
        let (result, _stream) = tokio::join!(client.download("/", &mut pause), server);
        let error = result.unwrap_err().to_string();
        assert!(error.contains("timed out: no data for 120 s"), "{error}");
    }

    #[test]
    fn names_are_encoded_into_one_path_segment() {
        let path = "/api/tanda/vhosts/%2F/queues/a.b-c";
        assert_eq!(queue_path(Some("/"), "a.b-c"), path);
        let path = "/api/tanda/vhosts/v%201/queues/a%2Fb%20%C3%BC%3F";
        assert_eq!(queue_path(Some("v 1"), "a/b ü?"), path);
    }
}
