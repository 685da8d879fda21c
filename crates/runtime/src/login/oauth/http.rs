//! Sends requests to the identity provider, with limits on time and size, and without redirects.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use hyper::{
    Request, Response, Uri,
    header::{self, HeaderValue},
    http::request::Builder,
};
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, ServerName, pem::PemObject},
};
use serde::de::DeserializeOwned;
use tanda_http::{Connection, Stream};
use tokio::{task::spawn_blocking, time::timeout};
use tokio_rustls::TlsConnector;

use crate::config::{
    Config,
    oauth::url::{host, is_https},
};

const TIMEOUT: Duration = Duration::from_secs(5);
const BODY_BYTES_MAX: usize = 1 << 20;
/// The Kubernetes API server offers its keys only with the second type (RFC 7517 section 8.5).
const DOCUMENT_TYPES: &str = "application/json, application/jwk-set+json";

#[derive(Debug)]
pub(super) struct HttpClient {
    tls: Arc<ClientConfig>,
    bearer_token_file: Option<PathBuf>,
}

impl HttpClient {
    /// Trusts the configured CAs, or else those of the system.
    pub(super) fn of(config: &Config) -> Result<Self, String> {
        let bearer_token_file = config.oauth_https_bearer_token_file.clone();
        if let Some(path) = &bearer_token_file {
            read_bearer_token(path)?;
        }
        let mut roots = RootCertStore::empty();
        if let Some(path) = &config.oauth_https_cacertfile {
            let file = format!("{} (oauth.https.cacertfile)", path.display());
            let pem = fs::read(path).and_then(|it| tanda_text::normalize_pem(&it));
            let pem = pem.map_err(|error| format!("cannot read {file}: {error}"))?;
            roots.add_parsable_certificates(
                CertificateDer::pem_slice_iter(&pem).map_while(Result::ok),
            );
            if roots.is_empty() {
                return Err(format!("{file}: expected a PEM certificate"));
            }
        } else {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        let provider = crate::credentials::crypto_provider();
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?;
        Ok(Self {
            tls: Arc::new(builder.with_root_certificates(roots).with_no_client_auth()),
            bearer_token_file,
        })
    }

    /// Fetches the discovery document or the keys.
    pub(super) async fn get<T: DeserializeOwned>(&self, url: &Uri) -> Result<T, String> {
        let mut request = Request::builder().header(header::ACCEPT, DOCUMENT_TYPES);
        // Kubernetes replaces the file before its token expires.
        if let Some(path) = self.bearer_token_file.clone() {
            let read = spawn_blocking(move || read_bearer_token(&path)).await;
            let value = read.map_err(|error| error.to_string())??;
            request = request.header(header::AUTHORIZATION, value);
        }
        let response = self.send(url, request, String::new()).await?;
        if matches!(response.status().as_u16(), 401 | 403) {
            return Err(format!(
                "{url}: the status is {}; if it needs a token, check oauth.https.bearer_token_file",
                response.status()
            ));
        }
        if !response.status().is_success() {
            return Err(format!("{url}: the status is {}", response.status()));
        }
        serde_json::from_slice(response.body())
            .map_err(|error| format!("{url}: the response is not the expected JSON: {error}"))
    }

    pub(super) async fn send(
        &self,
        url: &Uri,
        request: Builder,
        body: String,
    ) -> Result<Response<Bytes>, String> {
        let response = Box::pin(async {
            let request = request
                .uri(url.path_and_query().map_or("/", |it| it.as_str()))
                .header(header::HOST, url.authority().map_or("", |it| it.as_str()))
                .header(header::USER_AGENT, "tanda")
                .body(body.into())?;
            let default_port = if is_https(url) { 443 } else { 80 };
            let socket =
                tanda_http::tcp::connect((host(url), url.port_u16().unwrap_or(default_port)))
                    .await?;
            let stream: Box<dyn Stream> = if is_https(url) {
                let name = ServerName::try_from(host(url).to_owned())?;
                let connector = TlsConnector::from(Arc::clone(&self.tls));
                Box::new(connector.connect(name, socket).await?)
            } else {
                Box::new(socket)
            };
            let mut connection = Connection::open(stream).await?;
            connection.fetch(request, BODY_BYTES_MAX).await
        });
        match timeout(TIMEOUT, response).await {
            Ok(response) => response.map_err(|error| format!("{url}: {error}")),
            Err(_) => Err(format!("{url}: no response within {TIMEOUT:?}")),
        }
    }
}

fn read_bearer_token(path: &Path) -> Result<HeaderValue, String> {
    let file = format!("{} (oauth.https.bearer_token_file)", path.display());
    let text = tanda_text::read_file(path);
    let text = text.map_err(|error| format!("cannot read {file}: {error}"))?;
    let token = Some(text.trim()).filter(|it| !it.is_empty());
    let value = token.and_then(|it| HeaderValue::try_from(format!("Bearer {it}")).ok());
    let mut value = value.ok_or_else(|| format!("{file}: expected one line with a token"))?;
    value.set_sensitive(true);
    Ok(value)
}
