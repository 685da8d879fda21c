//! Test certificates, and TLS clients that verify and present them.

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    sync::Arc,
};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, KeyUsagePurpose,
    date_time_ymd,
};
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, StreamOwned, SupportedProtocolVersion,
    crypto::ring,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
};

use crate::{FREE_PORT, LISTENERS, TempDir, dial, fila::Peer};

/// A certificate authority.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A certificate with its key, as PEM.
#[derive(Clone)]
pub struct Identity {
    pub certificate: String,
    pub key: String,
}

impl Authority {
    pub fn new(name: &str) -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        params.distinguished_name.push(DnType::CommonName, name);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    pub fn pem(&self) -> String {
        self.0.pem()
    }

    /// A certificate for `localhost` and 127.0.0.1.
    pub fn issue(&self) -> Identity {
        self.issue_until(2090)
    }

    /// A certificate that expires in `year`.
    pub fn issue_until(&self, year: i32) -> Identity {
        self.issue_to("rcgen self signed cert", year)
    }

    /// A certificate with this common name.
    pub fn issue_named(&self, name: &str) -> Identity {
        self.issue_to(name, 2090)
    }

    fn issue_to(&self, name: &str, year: i32) -> Identity {
        let names = ["localhost".to_owned(), "127.0.0.1".to_owned()];
        let mut params = CertificateParams::new(names).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.use_authority_key_identifier_extension = true;
        params.not_before = date_time_ymd(2000, 1, 1);
        params.not_after = date_time_ymd(year, 1, 1);
        let key = KeyPair::generate().unwrap();
        Identity {
            certificate: params.signed_by(&key, &self.0).unwrap().pem(),
            key: key.serialize_pem(),
        }
    }

    /// A client that trusts this CA.
    pub fn client(&self) -> Client {
        Client::trusting(&self.pem())
    }
}

/// Attempts an AMQP EXTERNAL login and returns the frame after `connection.start`.
pub fn login_by_certificate(mut stream: TlsStream) -> Option<Vec<u8>> {
    let frame = |stream: &mut TlsStream| {
        let mut head = [0; 7];
        stream.read_exact(&mut head).ok()?;
        let len = u32::from_be_bytes(head[3..].try_into().unwrap());
        let mut payload = vec![0; len as usize + 1];
        stream.read_exact(&mut payload).ok()?;
        Some(payload)
    };
    stream.write_all(b"AMQP\0\0\x09\x01").unwrap();
    let start = frame(&mut stream).unwrap();
    let offered = start.windows(8).any(|bytes| bytes == b"EXTERNAL");
    assert!(offered, "the listener does not offer EXTERNAL");
    let payload = b"\0\x0a\0\x0b\0\0\0\0\x08EXTERNAL\0\0\0\0\x05en_US";
    let mut start_ok = vec![1, 0, 0];
    start_ok.extend(u32::try_from(payload.len()).unwrap().to_be_bytes());
    start_ok.extend(payload);
    start_ok.push(0xCE);
    stream.write_all(&start_ok).unwrap();
    frame(&mut stream)
}

impl Identity {
    /// A certificate for 127.0.0.1 that a client can trust directly.
    pub fn self_signed() -> Self {
        let created = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        Self {
            certificate: created.cert.pem(),
            key: created.signing_key.serialize_pem(),
        }
    }

    /// Writes `NAME.pem` and `NAME.key`, and returns their paths.
    pub fn write(&self, dir: &TempDir, name: &str) -> [String; 2] {
        let certificate = dir.write(&format!("{name}.pem"), &self.certificate);
        [certificate, dir.write(&format!("{name}.key"), &self.key)]
    }

    /// Writes `server.pem` and `server.key`, and returns the flags for TLS on free ports.
    pub fn serve_flags(&self, dir: &TempDir) -> Vec<String> {
        let [certificate, key] = self.write(dir, "server");
        let mut flags = Vec::from(LISTENERS.map(|name| format!("--{name}-tls={FREE_PORT}")));
        flags.push(format!("--tls-certificate={certificate}"));
        flags.push(format!("--tls-key={key}"));
        flags
    }
}

/// A TLS client configuration.
#[derive(Clone)]
pub struct Client {
    roots: RootCertStore,
    versions: &'static [&'static SupportedProtocolVersion],
    identity: Option<Identity>,
}

pub type TlsStream = StreamOwned<ClientConnection, TcpStream>;

impl Client {
    /// A client that trusts only this certificate.
    pub fn trusting(pem: &str) -> Self {
        let certificate = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
        let mut roots = RootCertStore::empty();
        roots.add(certificate).unwrap();
        Self {
            roots,
            versions: rustls::DEFAULT_VERSIONS,
            identity: None,
        }
    }

    pub fn speaking(mut self, versions: &'static [&'static SupportedProtocolVersion]) -> Self {
        self.versions = versions;
        self
    }

    pub fn showing(mut self, identity: &Identity) -> Self {
        self.identity = Some(identity.clone());
        self
    }

    pub fn config(&self) -> Arc<ClientConfig> {
        #[expect(
            deprecated,
            reason = "the alternative, AWS-LC, is a large build of C code"
        )]
        let provider = Arc::new(ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(self.versions)
            .unwrap()
            .with_root_certificates(self.roots.clone());
        Arc::new(match &self.identity {
            None => builder.with_no_client_auth(),
            Some(identity) => {
                let chain = CertificateDer::from_pem_slice(identity.certificate.as_bytes());
                let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes()).unwrap();
                builder
                    .with_client_auth_cert(vec![chain.unwrap()], key)
                    .unwrap()
            }
        })
    }

    /// A stream whose first read or write performs the handshake.
    pub fn stream(&self, addr: SocketAddr) -> TlsStream {
        let name = ServerName::try_from("localhost").unwrap();
        let connection = ClientConnection::new(self.config(), name).unwrap();
        StreamOwned::new(connection, dial(addr))
    }

    /// A connection after the TLS and Fila handshakes.
    pub fn connect(&self, addr: SocketAddr) -> Peer<TlsStream> {
        self.try_connect(addr).unwrap()
    }

    pub fn try_connect(&self, addr: SocketAddr) -> Option<Peer<TlsStream>> {
        let stream = self.stream(addr);
        Peer { stream }.handshake()
    }

    /// The connection error. Panics if the connection succeeds.
    pub fn refusal(&self, addr: SocketAddr) -> String {
        let mut stream = self.stream(addr);
        // In TLS 1.3, the client finishes before the server has verified its certificate.
        let written = stream.write_all(&[0; 4]);
        let read = written.and_then(|()| stream.read(&mut [0]));
        read.unwrap_err().to_string()
    }
}
