//! Sends requests to the identity provider, with limits on time and size, and without redirects.

use std::{fs, net::IpAddr, path::Path, sync::Arc, time::Duration};

use bytes::Bytes;
use hyper::{Request, Response, Uri, header, http::request::Builder};
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, ServerName, pem::PemObject},
};
use serde::de::DeserializeOwned;
use tanda_http::{Connection, Stream};
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::TlsConnector;

const TIMEOUT: Duration = Duration::from_secs(5);
const BODY_BYTES_MAX: usize = 1 << 20;

/// Parses a URL whose traffic others cannot change: HTTPS, or HTTP to this machine.
pub(crate) fn parse_url(text: &str) -> Option<Uri> {
    let url: Uri = text.parse().ok()?;
    let host = host(&url);
    let is_local = host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback());
    let is_safe = is_https(&url) || is_local && url.scheme_str() == Some("http");
    (is_safe && !url.authority()?.as_str().contains('@')).then_some(url)
}

pub(super) fn is_https(url: &Uri) -> bool {
    url.scheme_str() == Some("https")
}

fn host(url: &Uri) -> &str {
    url.host().unwrap_or_default().trim_matches(['[', ']'])
}

#[derive(Debug)]
pub(super) struct HttpClient(Arc<ClientConfig>);

impl HttpClient {
    /// Trusts the CAs in a file, or else those of the system.
    pub(super) fn new(ca_file: Option<&Path>) -> Result<Self, String> {
        let mut roots = RootCertStore::empty();
        if let Some(path) = ca_file {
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
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?;
        Ok(Self(Arc::new(
            builder.with_root_certificates(roots).with_no_client_auth(),
        )))
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, url: &Uri) -> Result<T, String> {
        let response = self.send(url, Request::builder(), String::new()).await?;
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
                .header(header::ACCEPT, "application/json")
                .header(header::USER_AGENT, "tanda")
                .body(body.into())?;
            let default_port = if is_https(url) { 443 } else { 80 };
            let socket =
                TcpStream::connect((host(url), url.port_u16().unwrap_or(default_port))).await?;
            let stream: Box<dyn Stream> = if is_https(url) {
                let name = ServerName::try_from(host(url).to_owned())?;
                let connector = TlsConnector::from(Arc::clone(&self.0));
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
