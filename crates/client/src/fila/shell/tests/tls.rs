//! TLS connections: server verification and client certificates.

use std::sync::Arc;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};
use tokio_rustls::server::TlsStream;

use super::{Peer, handshake_ok};
use crate::{Client, ClientBuilder, ConnectError, Tls, TlsError, TlsProblem};

/// Real sockets need the real clock, so no time limit may be near.
fn client_builder() -> ClientBuilder {
    let limit = Duration::from_mins(2);
    Client::builder()
        .name("")
        .connect_timeout(limit)
        .failover_wait(limit)
}

/// A test CA that issues PEM certificates.
struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        Self(CertifiedIssuer::self_signed(params, key).unwrap())
    }

    fn pem(&self) -> String {
        self.0.pem()
    }

    /// A certificate for a name, and its key.
    fn sign(&self, name: &str) -> (String, String) {
        let params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.0).unwrap();
        (certificate.pem(), key.serialize_pem())
    }
}

/// A server with a certificate for `name`. With `clients`, it requires a client certificate from
/// that CA.
struct Server {
    listener: TcpListener,
    acceptor: TlsAcceptor,
}

impl Server {
    async fn start(authority: &Authority, name: &str, clients: Option<&Authority>) -> Self {
        #[expect(
            deprecated,
            reason = "the alternative, AWS-LC, is a large build of C code"
        )]
        let provider = Arc::new(ring::default_provider());
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .unwrap();
        let builder = match clients {
            None => builder.with_no_client_auth(),
            Some(clients) => {
                let mut roots = RootCertStore::empty();
                roots.add(clients.0.der().clone()).unwrap();
                let roots = Arc::new(roots);
                let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider);
                builder.with_client_cert_verifier(verifier.build().unwrap())
            }
        };
        let (certificate, key) = authority.sign(name);
        let certificate = CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap();
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
        let config = builder.with_single_cert(vec![certificate], key).unwrap();
        Self {
            listener: TcpListener::bind("127.0.0.1:0").await.unwrap(),
            acceptor: TlsAcceptor::from(Arc::new(config)),
        }
    }

    fn address(&self) -> String {
        self.listener.local_addr().unwrap().to_string()
    }

    /// Accepts a connection and performs the TLS handshake; `None` if it fails.
    async fn accept(&self) -> Option<Peer<TlsStream<TcpStream>>> {
        let (stream, _) = self.listener.accept().await.unwrap();
        let stream = self.acceptor.accept(stream).await.ok()?;
        let mut peer = Peer::over(stream);
        peer.next().await?;
        peer.send(0, &handshake_ok()).await;
        Some(peer)
    }

    /// Connects a client with these settings and returns the result.
    async fn meet(&self, tls: Tls) -> Result<(), ConnectError> {
        let builder = client_builder().address(self.address()).tls(tls);
        let (client, peer) = tokio::join!(builder.connect(), self.accept());
        let client = client?;
        assert!(peer.is_some(), "connected to nobody");
        // The task must end with the client, not with the peer.
        drop(client);
        assert!(peer.unwrap().stream.read(&mut [0; 64]).await.is_ok());
        Ok(())
    }
}

#[tokio::test]
async fn the_server_name_or_address_is_verified() {
    let authority = Authority::new();
    let trusting = || Tls::builder().ca_pem(authority.pem());

    let by_address = Server::start(&authority, "127.0.0.1", None).await;
    by_address.meet(trusting().build().unwrap()).await.unwrap();

    let by_name = Server::start(&authority, "broker.example", None).await;
    let named = trusting().server_name("broker.example").build().unwrap();
    by_name.meet(named).await.unwrap();

    let error = by_name.meet(trusting().build().unwrap()).await.unwrap_err();
    assert_eq!(error.tls_problem(), Some(TlsProblem::WrongName));
    assert!(!error.retryable(), "{error}");
    assert!(error.to_string().contains("127.0.0.1"), "{error}");
}

#[tokio::test]
async fn a_server_signed_by_another_ca_is_rejected() {
    let server = Server::start(&Authority::new(), "127.0.0.1", None).await;
    let other = Tls::builder().ca_pem(Authority::new().pem()).build();
    let error = server.meet(other.unwrap()).await.unwrap_err();
    assert_eq!(error.tls_problem(), Some(TlsProblem::UnknownAuthority));
    assert!(!error.retryable(), "{error}");
    assert!(
        error.to_string().starts_with("no TLS connection: "),
        "{error}"
    );
}

#[tokio::test]
async fn a_client_presents_its_certificate() {
    let authority = Authority::new();
    let server = Server::start(&authority, "127.0.0.1", Some(&authority)).await;
    let (certificate, key) = authority.sign("client");
    let trusting = || Tls::builder().ca_pem(authority.pem());
    let with = trusting().identity_pem(certificate, key).build().unwrap();
    server.meet(with).await.unwrap();

    let error = server.meet(trusting().build().unwrap()).await.unwrap_err();
    assert_eq!(
        error.tls_problem(),
        Some(TlsProblem::ClientCertificate),
        "{error}"
    );
}

#[tokio::test]
async fn a_server_without_tls_is_detected() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let tls = Tls::builder().ca_pem(Authority::new().pem()).build();
    let builder = client_builder().address(address).tls(tls.unwrap());
    let answering = async {
        let (stream, _) = listener.accept().await.unwrap();
        // A Fila server's plain-text response to bytes that are not a handshake.
        Peer::over(stream).send(0, &handshake_ok()).await;
    };
    let (client, ()) = tokio::join!(builder.connect(), answering);
    let error = client.unwrap_err();
    assert_eq!(error.tls_problem(), Some(TlsProblem::NotTls), "{error}");
}

#[test]
fn the_error_names_the_invalid_tls_setting() {
    let authority = Authority::new();
    let pem = authority.pem();
    let (certificate, _) = authority.sign("client");
    let (_, other_key) = authority.sign("client");
    let building = |builder: crate::TlsBuilder| builder.build().unwrap_err();
    let trusting = || Tls::builder().ca_pem(pem.as_str());
    assert!(matches!(
        building(Tls::builder().ca_pem("")),
        TlsError::Ca(_)
    ));
    assert!(matches!(
        building(trusting().identity_pem("", other_key.as_str())),
        TlsError::Identity(_)
    ));
    assert!(matches!(
        building(trusting().identity_pem(certificate.as_str(), pem.as_str())),
        TlsError::Key(_)
    ));
    assert!(matches!(
        building(trusting().identity_pem(certificate, other_key)),
        TlsError::Identity(_)
    ));
    assert_eq!(
        building(trusting().server_name("no name")),
        TlsError::ServerName("no name".to_owned())
    );
}

#[test]
fn secrets_are_not_shown() {
    let authority = Authority::new();
    let (certificate, key) = authority.sign("client");
    let builder = Tls::builder()
        .identity_pem(certificate, key)
        .ca_pem(authority.pem());
    let client = client_builder()
        .api_key("secret-key")
        .tls(builder.clone().build().unwrap());
    let shown = format!("{builder:?} {client:?}");
    assert!(
        !shown.contains("secret-key") && !shown.contains("PRIVATE"),
        "{shown}"
    );
}

#[tokio::test]
async fn the_target_of_a_redirect_is_verified_too() {
    let authority = Authority::new();
    let follower = Server::start(&authority, "127.0.0.1", None).await;
    let impostor = Server::start(&Authority::new(), "127.0.0.1", None).await;
    let leader = Server::start(&authority, "127.0.0.1", None).await;
    let tls = Tls::builder().ca_pem(authority.pem()).build().unwrap();
    let builder = client_builder().address(follower.address()).tls(tls);
    let (client, peer) = tokio::join!(builder.connect(), follower.accept());
    let (client, mut peer) = (client.unwrap(), peer.unwrap());
    let subscribe = client.consumer().subscribe("q").open();
    let (subscription, _peer) = tokio::join!(subscribe, async {
        peer.redirect(&impostor.address()).await;
        assert!(impostor.accept().await.is_none());
        tokio::spawn({
            let address = leader.address();
            async move { while peer.redirect(&address).await {} }
        });
        let mut peer = leader.accept().await.unwrap();
        peer.start_subscription().await;
        peer
    });
    subscription.unwrap();
}
