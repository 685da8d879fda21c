//! FireMQ over WebSocket: the connection limit, size limits and closing.

use std::{
    io::{BufRead, BufReader, Write},
    net::TcpStream,
};

use tanda_test_support::{TestServer, dial, wait_until};
use tungstenite::{
    Error, Message, WebSocket, client,
    protocol::{CloseFrame, frame::coding::CloseCode},
};

const WELCOME: u8 = 0x02;
const CLOSE: u8 = 0x05;

/// `hello` as guest, without heartbeats.
fn hello() -> Message {
    let header = b"\x82\xa3ver\x01\xa4auth\x83\xa4mech\xa5plain\xa4user\xa5guest\xa4pass\xa5guest";
    let mut frame = vec![0x01];
    frame.extend(u32::try_from(header.len()).unwrap().to_be_bytes());
    frame.extend(header);
    Message::binary(frame)
}

/// A WebSocket, or the HTTP status of the rejection.
fn connect(server: &TestServer) -> Result<WebSocket<TcpStream>, u16> {
    let addr = server.address("http");
    match client(format!("ws://{addr}/fire"), dial(addr)) {
        Ok((web, _)) => Ok(web),
        Err(error) => {
            let tungstenite::HandshakeError::Failure(Error::Http(response)) = error else {
                panic!("{error}");
            };
            Err(response.status().as_u16())
        }
    }
}

fn read(web: &mut WebSocket<TcpStream>) -> (u8, Vec<u8>) {
    let frame = web.read().unwrap().into_data();
    (frame[0], frame.to_vec())
}

/// Reads until the close frame and returns its code.
fn close_code(web: &mut WebSocket<TcpStream>) -> CloseCode {
    loop {
        if let Message::Close(Some(CloseFrame { code, .. })) = web.read().unwrap() {
            return code;
        }
    }
}

#[test]
fn a_websocket_counts_among_the_connections_until_it_ends() {
    let server = TestServer::start(&[("limits.connections_max", "2")]);
    let mut first = connect(&server).unwrap();
    first.send(hello()).unwrap();
    assert_eq!(read(&mut first).0, WELCOME);
    let second = connect(&server).unwrap();
    assert_eq!(connect(&server).unwrap_err(), 503);
    // The HTTP listener has its own connection limit.
    assert_eq!(server.get("/api/tanda/health").0, 200);
    drop(second);
    // The broker notices the close shortly.
    wait_until(|| connect(&server).is_ok());
    let goodbye = CloseFrame {
        code: CloseCode::Normal,
        reason: "bye".into(),
    };
    first.close(Some(goodbye)).unwrap();
    assert_eq!(close_code(&mut first), CloseCode::Normal);
    assert!(server.stop());
}

#[test]
fn shutdown_is_announced_in_firemq_and_websocket() {
    let server = TestServer::start(&[]);
    let mut web = connect(&server).unwrap();
    web.send(hello()).unwrap();
    assert_eq!(read(&mut web).0, WELCOME);
    let stopping = std::thread::spawn(move || server.stop());
    let (op, close) = read(&mut web);
    assert_eq!(op, CLOSE);
    // 320 in MessagePack.
    assert!(
        close.windows(3).any(|bytes| bytes == b"\xcd\x01\x40"),
        "{close:?}"
    );
    web.send(Message::binary(vec![CLOSE, 0, 0, 0, 0])).unwrap();
    assert_eq!(close_code(&mut web), CloseCode::Normal);
    assert!(stopping.join().unwrap());
}

#[test]
fn the_subprotocol_is_selected_when_it_is_offered() {
    let server = TestServer::start(&[]);
    let addr = server.address("http");
    for (offers, is_selected) in [
        (&["firemq.v1"][..], true),
        (&["chat, firemq.v1 ,firemq.v2"], true),
        (&["chat", "firemq.v1"], true),
        (&["firemq.v10, chat"], false),
        (&[], false),
    ] {
        let mut request = format!(
            "GET /fire HTTP/1.1\r\nHost: {addr}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
             Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n"
        );
        for offer in offers {
            request.push_str(&format!("Sec-WebSocket-Protocol: {offer}\r\n"));
        }
        let mut socket = dial(addr);
        write!(socket, "{request}\r\n").unwrap();
        let lines = BufReader::new(socket).lines().map(Result::unwrap);
        let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        assert!(head[0].contains(" 101 "), "{head:?}");
        let selected = head
            .iter()
            .find_map(|line| line.strip_prefix("sec-websocket-protocol: "));
        assert_eq!(selected, is_selected.then_some("firemq.v1"), "{offers:?}");
    }
    assert!(server.stop());
}

#[test]
fn firemq_over_websocket_can_be_disabled() {
    let server = TestServer::start(&[("no_firemq_ws", "true")]);
    assert_eq!(connect(&server).unwrap_err(), 404);
    assert!(server.stop());
}

#[test]
fn a_peer_that_stalls_within_a_message_is_closed() {
    let options = [("limits.frame_timeout", "200ms")];
    let server = TestServer::start(&options);
    let mut web = connect(&server).unwrap();
    web.send(hello()).unwrap();
    assert_eq!(read(&mut web).0, WELCOME);
    // The header of a 1000-byte message, its mask, and three bytes.
    let begun = b"\x82\xfe\x03\xe8\x00\x00\x00\x00abc";
    web.get_mut().write_all(begun).unwrap();
    assert!(web.read().is_err(), "the connection ended");
    assert!(server.stop());
}
