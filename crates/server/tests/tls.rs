//! The TLS listeners: accepted and rejected clients, isolation between connections, and certificate
//! reloading. (fila.md, "TLS")

use std::{
    io::{ErrorKind, Read, Write},
    net::{Shutdown, TcpStream},
    process::Command,
    sync::Arc,
};

use rustls::{
    ClientConnection, HandshakeKind, ProtocolVersion, StreamOwned, SupportedProtocolVersion,
    version::{TLS12, TLS13},
};
use serde_json::json;
use tanda_test_support::{
    TempDir, TestServer,
    certificates::{Authority, Client, login_by_certificate},
    dial,
    fila::{DISCONNECT, HANDSHAKE, PING, PONG, Peer, deliveries},
    wait_until, with_growing_timeout,
};

static ONLY_1_2: [&SupportedProtocolVersion; 1] = [&TLS12];
static ONLY_1_3: [&SupportedProtocolVersion; 1] = [&TLS13];

fn talk<S: Read + Write>(peer: &mut Peer<S>, queue: &str) {
    peer.create_queue(queue);
    let id = peer.enqueue(queue, b"over tls");
    peer.consume(queue, 9);
    assert_eq!(deliveries(&peer.answer()), [(id, b"over tls".to_vec())]);
    peer.ack(queue, id);
}

#[test]
fn tls_1_2_and_1_3_carry_the_protocol() {
    let authority = Authority::new("ours");
    let server = TestServer::start_tls(&authority.issue(), &[]);
    let addr = server.address("fila tls");
    let cases = [
        (&ONLY_1_2, ProtocolVersion::TLSv1_2),
        (&ONLY_1_3, ProtocolVersion::TLSv1_3),
    ];
    for (versions, expected) in cases {
        let mut peer = authority.client().speaking(versions).connect(addr);
        assert_eq!(peer.stream.conn.protocol_version(), Some(expected));
        assert_eq!(peer.stream.conn.alpn_protocol(), None);
        talk(&mut peer, &format!("{expected:?}"));
    }
    // The plaintext listener still works.
    talk(&mut server.connect(), "plain");
    assert!(server.stop());
}

#[test]
fn closing_sends_close_notify() {
    let authority = Authority::new("ours");
    let server = TestServer::start_tls(&authority.issue(), &[]);
    let mut peer = authority.client().connect(server.address("fila tls"));
    peer.send(DISCONNECT, 1, &[]);
    // Without one rustls reads `UnexpectedEof` here.
    assert_eq!(peer.stream.read(&mut [0]).unwrap(), 0);
}

#[test]
fn a_client_that_ends_its_side_still_gets_its_answers() {
    let authority = Authority::new("ours");
    let server = TestServer::start_tls(&authority.issue(), &[]);
    let mut peer = authority.client().connect(server.address("fila tls"));
    for id in 1..=100 {
        peer.send(PING, id, &[]);
    }
    peer.stream.conn.send_close_notify();
    peer.stream.flush().unwrap();
    peer.stream.sock.shutdown(Shutdown::Write).unwrap();
    for id in 1..=100 {
        let answer = peer.receive();
        assert_eq!((answer.opcode, answer.id), (PONG, id));
    }
    assert!(peer.try_receive().is_none());
}

#[test]
fn megabytes_flow_both_ways() {
    let authority = Authority::new("ours");
    let server = TestServer::start_tls(&authority.issue(), &[]);
    let mut peer = authority.client().connect(server.address("fila tls"));
    peer.create_queue("q");
    let payload: Vec<u8> = (0..12_000_000_u32).map(|i| i.to_le_bytes()[1]).collect();
    let id = peer.enqueue("q", &payload);
    peer.consume("q", 9);
    assert!(deliveries(&peer.answer()) == [(id, payload)]);
}

#[test]
fn plaintext_on_the_tls_listener_closes_only_that_connection() {
    let authority = Authority::new("ours");
    let server = TestServer::start_tls(&authority.issue(), &[]);
    let addr = server.address("fila tls");
    let mut peer = authority.client().connect(addr);
    let mut plain = Peer::dial(addr);
    plain.send(HANDSHAKE, 0, &[0, 1, 0, 0, 0, 0, 1]);
    // The server sends a TLS alert and closes.
    let mut rest = Vec::new();
    let read = plain.stream.read_to_end(&mut rest);
    assert!(read.is_ok() || read.unwrap_err().kind() == ErrorKind::ConnectionReset);
    peer.ping();
}

#[test]
fn a_client_that_trusts_another_ca_rejects_the_server() {
    let authority = Authority::new("ours");
    let server = TestServer::start_tls(&authority.issue(), &[]);
    let addr = server.address("fila tls");
    let refusal = Authority::new("theirs").client().refusal(addr);
    assert!(refusal.contains("UnknownIssuer"), "{refusal}");
    authority.client().connect(addr);
}

#[test]
fn with_client_ca_only_its_certificates_get_in() {
    let dir = TempDir::new();
    let (authority, clients) = (Authority::new("ours"), Authority::new("clients"));
    let client_ca = dir.write("clients.pem", clients.pem());
    let options = [("tls.client_ca", client_ca.as_str())];
    let server = TestServer::start_tls(&authority.issue(), &options);
    let addr = server.address("fila tls");
    for versions in [&ONLY_1_2, &ONLY_1_3] {
        let client = authority.client().speaking(versions);
        let known = client.clone().showing(&clients.issue());
        let mut peer = known.connect(addr);
        peer.ping();
        assert_refused(&client, addr, "none");
        let foreign = client.clone().showing(&Authority::new("clients").issue());
        assert_refused(&foreign, addr, "foreign");
        let expired = client.showing(&clients.issue_until(2001));
        assert_refused(&expired, addr, "expired");
    }
}

/// A resumed session would skip the check of the certificate's expiry.
#[test]
fn with_client_ca_no_session_is_resumed() {
    let dir = TempDir::new();
    let authority = Authority::new("ours");
    let ca = dir.write("ca.pem", authority.pem());
    // The first case shows that the client resumes a session if the server lets it.
    for (options, second) in [
        (&[][..], HandshakeKind::Resumed),
        (&[("tls.client_ca", ca.as_str())], HandshakeKind::Full),
    ] {
        let server = TestServer::start_tls(&authority.issue(), options);
        for versions in [&ONLY_1_2, &ONLY_1_3] {
            let client = authority.client().speaking(versions);
            // The configuration holds the client's sessions.
            let config = client.showing(&authority.issue()).config();
            for expected in [HandshakeKind::Full, second] {
                let name = "localhost".try_into().unwrap();
                let connection = ClientConnection::new(Arc::clone(&config), name).unwrap();
                let stream = StreamOwned::new(connection, dial(server.address("fila tls")));
                // The tickets of TLS 1.3 arrive before the reply to Fila's handshake.
                let peer = Peer { stream }.handshake().unwrap();
                let kind = peer.stream.conn.handshake_kind();
                assert_eq!(kind, Some(expected), "{versions:?}, {options:?}");
            }
        }
    }
}

/// Asserts a rejection with an alert, which the OS sometimes discards with the connection.
fn assert_refused(client: &Client, addr: std::net::SocketAddr, what: &str) {
    let refusal = client.refusal(addr);
    let refused = ["alert", "reset", "Broken pipe"];
    assert!(
        refused.iter().any(|word| refusal.contains(word)),
        "{what}: {refusal}"
    );
}

#[test]
fn an_optional_certificate_may_be_missing_but_not_foreign() {
    let dir = TempDir::new();
    let (authority, clients) = (Authority::new("ours"), Authority::new("clients"));
    let client_ca = dir.write("clients.pem", clients.pem());
    let options = [
        ("tls.client_ca", client_ca.as_str()),
        ("tls.client_auth", "optional"),
    ];
    let server = TestServer::start_tls(&authority.issue(), &options);
    let addr = server.address("fila tls");
    authority.client().connect(addr);
    authority.client().showing(&clients.issue()).connect(addr);
    let foreign = Authority::new("foreign").issue();
    assert_refused(&authority.client().showing(&foreign), addr, "foreign");
}

#[test]
fn an_expired_certificate_is_served_and_refused_by_clients() {
    let authority = Authority::new("ours");
    let server = TestServer::start_tls(&authority.issue_until(2001), &[]);
    let refusal = authority.client().refusal(server.address("fila tls"));
    assert!(refusal.contains("expired"), "{refusal}");
}

#[test]
fn a_changed_certificate_applies_only_to_new_connections() {
    let (before, after) = (Authority::new("before"), Authority::new("after"));
    let options = [("tls.reload_interval", "10ms")];
    let server = TestServer::start_tls(&before.issue(), &options);
    let addr = server.address("fila tls");
    let mut old = before.client().connect(addr);
    after.issue().write(server.dir(), "server");
    wait_until(|| is_refused(&before.client(), addr));
    talk(&mut after.client().connect(addr), "new");
    talk(&mut old, "old");
}

#[test]
fn a_requested_reload_keeps_the_old_certificate_if_the_new_is_bad() {
    let (before, after) = (Authority::new("before"), Authority::new("after"));
    // Effectively disable polling.
    let options = [("tls.reload_interval", "1d")];
    let server = TestServer::start_tls(&before.issue(), &options);
    let addr = server.address("fila tls");
    server.server().reload_certificates();
    // A key of another certificate.
    server.dir().write("server.key", after.issue().key);
    server.server().reload_certificates();
    before.client().connect(addr);
    after.issue().write(server.dir(), "server");
    server.server().reload_certificates();
    wait_until(|| is_refused(&before.client(), addr));
    after.client().connect(addr);
}

fn is_refused(client: &Client, addr: std::net::SocketAddr) -> bool {
    client.stream(addr).write_all(&[0; 4]).is_err()
}

#[test]
fn half_a_handshake_costs_only_its_own_connection() {
    let authority = Authority::new("ours");
    with_growing_timeout(|timeout_ms| {
        let options = [
            ("limits.handshake_timeout", &*format!("{timeout_ms}ms")),
            ("limits.connections_max", "64"),
        ];
        let server = TestServer::start_tls(&authority.issue(), &options);
        let addr = server.address("fila tls");
        let mut peer = authority.client().try_connect(addr)?;
        // Some send nothing, and some stop inside a record.
        let halves: Vec<TcpStream> = (0..32)
            .map(|index| {
                let mut half = dial(addr);
                if index % 2 == 0 {
                    half.write_all(&[0x16, 3, 1, 2, 0, 1]).unwrap();
                }
                half
            })
            .collect();
        // Meanwhile new clients can connect, and existing ones are served.
        talk(&mut authority.client().try_connect(addr)?, "q");
        peer.ping();
        // All of them are closed at the handshake timeout.
        for mut half in halves {
            let read = half.read_to_end(&mut Vec::new());
            assert!(read.is_ok() || read.unwrap_err().kind() == ErrorKind::ConnectionReset);
        }
        Some(())
    });
}

#[test]
fn unfinished_handshakes_count_and_are_evicted_at_the_limit() {
    let authority = Authority::new("ours");
    let options = [
        ("limits.handshake_timeout", "10m"),
        ("limits.connections_max", "4"),
    ];
    let server = TestServer::start_tls(&authority.issue(), &options);
    let addr = server.address("fila tls");
    let mut first = authority.client().connect(addr);
    let halves: Vec<TcpStream> = (0..8).map(|_| dial(addr)).collect();
    let mut second = authority.client().connect(addr);
    for peer in [&mut first, &mut second] {
        peer.ping();
    }
    // Only two permits are left for the partial handshakes, so the oldest were evicted.
    for mut half in halves.into_iter().take(6) {
        let read = half.read_to_end(&mut Vec::new());
        assert!(read.is_ok() || read.unwrap_err().kind() == ErrorKind::ConnectionReset);
    }
}

#[test]
fn https_answers_like_http() {
    let authority = Authority::new("ours");
    let server = TestServer::start_tls(&authority.issue(), &[]);
    let mut stream = authority.client().stream(server.address("http tls"));
    stream
        .write_all(
            b"GET /api/tanda/health HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n",
        )
        .unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
    assert!(answer.contains("\"status\":\"ok\""), "{answer}");
}

/// An independent client: Python with OpenSSL.
const PYTHON: &str = r#"
import socket, ssl, struct, sys
context = ssl.create_default_context(cafile=sys.argv[2])
raw = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
with context.wrap_socket(raw, server_hostname="localhost") as tls:
    tls.sendall(struct.pack(">IBBI", 13, 1, 0, 0) + bytes([0, 1, 0, 0, 0, 0, 1]))
    length, opcode = struct.unpack(">IB", tls.recv(5, 0))
    while length > 1:
        length -= len(tls.recv(length - 1))
    tls.sendall(struct.pack(">IBBI", 6, 3, 0, 7))
    length, pong, flags, request = struct.unpack(">IBBI", tls.recv(10))
    print(tls.version(), opcode, pong, request)
"#;

#[test]
fn python_with_openssl_gets_in() {
    let dir = TempDir::new();
    let authority = Authority::new("ours");
    let server = TestServer::start_tls(&authority.issue(), &[]);
    let ca = dir.write("ca.pem", authority.pem());
    let port = server.address("fila tls").port().to_string();
    let python = Command::new("python3")
        .args(["-c", PYTHON, &port, &ca])
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&python.stdout);
    let complaints = String::from_utf8_lossy(&python.stderr);
    assert_eq!(said, "TLSv1.3 2 4 7\n", "{complaints}");
}

#[test]
fn a_certificate_is_a_login_of_the_user_it_names() {
    let dir = TempDir::new();
    let authority = Authority::new("ours");
    let ca = dir.write("ca.pem", authority.pem());
    let server = TestServer::start_tls(&authority.issue(), &[("tls.client_ca", &ca)]);
    let anna = json!({"password_hash": "", "tags": []});
    assert_eq!(server.put("/api/users/anna", &anna), 201);
    let addr = server.address("amqp tls");
    let stream = |name| {
        let identity = authority.issue_named(name);
        authority.client().showing(&identity).stream(addr)
    };
    let tune = login_by_certificate(stream("anna")).unwrap();
    assert_eq!(tune[..4], [0, 10, 0, 30]);
    // Closed silently, like any failed login of a client that cannot handle a close frame.
    assert_eq!(login_by_certificate(stream("berta")), None);
}

#[test]
fn a_certificate_is_no_login_if_that_is_turned_off() {
    let dir = TempDir::new();
    let authority = Authority::new("ours");
    let ca = dir.write("ca.pem", authority.pem());
    let options = [
        ("tls.client_ca", ca.as_str()),
        ("auth.certificate_logins", "false"),
    ];
    let server = TestServer::start_tls(&authority.issue(), &options);
    let client = authority.client().showing(&authority.issue_named("anna"));
    let mut stream = client.stream(server.address("amqp tls"));
    stream.write_all(b"AMQP\0\0\x09\x01").unwrap();
    let mut head = [0; 7];
    stream.read_exact(&mut head).unwrap();
    let mut start = vec![0; u32::from_be_bytes(head[3..].try_into().unwrap()) as usize];
    stream.read_exact(&mut start).unwrap();
    let start = String::from_utf8_lossy(&start);
    assert!(start.contains("AMQPLAIN") && !start.contains("EXTERNAL"));
}

#[test]
fn a_distinguished_name_logs_in_under_either_spelling() {
    let dir = TempDir::new();
    let authority = Authority::new("ours");
    let ca = dir.write("ca.pem", authority.pem());
    let options = [
        ("tls.client_ca", ca.as_str()),
        ("auth.certificate_name", "distinguished_name"),
    ];
    let server = TestServer::start_tls(&authority.issue(), &options);
    let identity = authority.issue_named("Jörg");
    let logs_in = || {
        let client = authority.client().showing(&identity);
        login_by_certificate(client.stream(server.address("amqp tls"))).is_some()
    };
    // `CN=Jörg`, and RabbitMQ's `CN=J\C3\B6rg`.
    for user in ["CN=J%C3%B6rg", "CN=J%5CC3%5CB6rg"] {
        assert!(!logs_in(), "{user}");
        let path = format!("/api/users/{user}");
        assert_eq!(server.put(&path, &json!({"password_hash": ""})), 201);
        assert!(logs_in(), "{user}");
        assert_eq!(server.delete(&path), 204);
    }
}

#[test]
fn idle_connections_to_one_http_listener_leave_the_other_open() {
    let server = TestServer::start_tls(&Authority::new("ours").issue(), &[]);
    let idle = (0..300).map(|_| dial(server.address("http tls")));
    let mut idle: Vec<_> = idle.collect();
    // The listener is full once it has evicted its oldest connection.
    assert!(matches!(idle[0].read(&mut [0]), Ok(0) | Err(_)));
    assert_eq!(server.get("/api/tanda/health").0, 200);
}
