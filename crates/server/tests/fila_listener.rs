//! The Fila listener over real sockets: accepted and rejected input, and its limits.

use std::io::{ErrorKind, Write};

use tanda_test_support::{
    TestServer,
    fila::{
        DISCONNECT, ENQUEUE, ENQUEUE_RESULT, ERROR, INVALID_FRAME, PING, PONG, Peer, deliveries,
        enqueue, frame,
    },
    wait_until,
};

#[test]
fn answers_a_handshake_and_a_ping_and_closes_on_disconnect() {
    let server = TestServer::start(&[]);
    let mut peer = server.connect();
    peer.send(PING, 5, &[]);
    let answer = peer.receive();
    assert_eq!((answer.opcode, answer.id), (PONG, 5));
    peer.send(DISCONNECT, 6, &[]);
    assert!(peer.try_receive().is_none());
    assert!(server.stop());
}

#[test]
fn a_frame_may_come_byte_by_byte() {
    let server = TestServer::start(&[]);
    let mut peer = server.connect();
    for byte in frame(PING, 7, &[]) {
        peer.stream.write_all(&[byte]).unwrap();
    }
    assert_eq!(peer.receive().opcode, PONG);
}

#[test]
fn many_frames_may_come_at_once() {
    let server = TestServer::start(&[]);
    let mut peer = server.connect();
    let bytes: Vec<u8> = (1..=1000).flat_map(|id| frame(PING, id, &[])).collect();
    peer.stream.write_all(&bytes).unwrap();
    for id in 1..=1000 {
        let answer = peer.receive();
        assert_eq!((answer.opcode, answer.id), (PONG, id));
    }
}

#[test]
fn garbage_closes_only_its_own_connection() {
    let server = TestServer::start(&[]);
    let mut other = server.connect();
    let garbage: [&[u8]; 4] = [
        b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
        &[0xFF; 64],
        &[0; 64],
        &[0, 0, 0, 6, 0xAB, 0xCD, 1, 2, 3, 4],
    ];
    for bytes in garbage {
        let mut peer = server.dial();
        peer.stream.write_all(bytes).unwrap();
        peer.wait_closed();
    }
    other.ping();
}

#[test]
fn a_length_over_the_limit_gets_an_error_and_a_close() {
    let server = TestServer::start(&[("limits.max_frame", "64KiB")]);
    let mut peer = server.connect();
    peer.stream
        .write_all(&(64_u32 * 1024 + 1).to_be_bytes())
        .unwrap();
    peer.stream.write_all(&[0x10, 0, 0, 0, 0, 1]).unwrap();
    let answer = peer.receive();
    assert_eq!((answer.opcode, answer.body[0]), (ERROR, INVALID_FRAME));
    peer.wait_closed();
}

#[test]
fn a_connection_without_a_handshake_is_closed() {
    let server = TestServer::start(&[("limits.handshake_timeout", "100ms")]);
    server.dial().wait_closed();
}

#[test]
fn a_connection_that_stops_in_the_middle_of_a_frame_is_closed() {
    let server = TestServer::start(&[("limits.frame_timeout", "100ms")]);
    let mut peer = server.connect();
    peer.stream.write_all(&[0, 0, 0, 6, PING]).unwrap();
    peer.wait_closed();
}

#[test]
fn a_peer_that_never_reads_is_closed() {
    let limits = [
        ("limits.frame_timeout", "100ms"),
        ("limits.replies", "64KiB"),
    ];
    let server = TestServer::start(&limits);
    let mut peer = server.connect();
    let wait = Some(std::time::Duration::from_secs(60));
    peer.stream.set_write_timeout(wait).unwrap();
    let pings = frame(PING, 7, &[]).repeat(10_000);
    let error = loop {
        if let Err(error) = peer.stream.write_all(&pings) {
            break error;
        }
    };
    let closed = [ErrorKind::ConnectionReset, ErrorKind::BrokenPipe];
    assert!(closed.contains(&error.kind()), "{error}");
}

#[test]
fn connections_over_the_limit_are_refused_until_one_leaves() {
    let server = TestServer::start(&[("limits.connections_max", "2")]);
    let mut first = server.connect();
    let _second = server.connect();
    server.dial().wait_closed();
    first.send(DISCONNECT, 1, &[]);
    first.wait_closed();
    drop(first);
    // The permit is released shortly after the peer sees the close.
    wait_until(|| server.dial().handshake().is_some());
}

#[test]
fn messages_come_back_in_order_and_with_their_content() {
    let server = TestServer::start(&[]);
    let mut peer = server.connect();
    peer.create_queue("orders");
    let payloads: Vec<Vec<u8>> = (0..500_u32).map(|n| n.to_be_bytes().repeat(30)).collect();
    let borrowed: Vec<&[u8]> = payloads.iter().map(Vec::as_slice).collect();
    peer.send(ENQUEUE, 2, &enqueue("orders", &borrowed));
    assert_eq!(peer.answer().opcode, ENQUEUE_RESULT);
    peer.consume("orders", 10);
    let mut received = Vec::new();
    while received.len() < payloads.len() {
        received.extend(
            deliveries(&peer.answer())
                .into_iter()
                .map(|(_, payload)| payload),
        );
    }
    assert_eq!(received, payloads);
}

#[test]
fn a_frame_of_many_megabytes_passes() {
    let server = TestServer::start(&[]);
    let mut peer = server.connect();
    peer.create_queue("large");
    let payload: Vec<u8> = (0..10_u32 << 20).map(|n| (n % 251) as u8).collect();
    peer.enqueue("large", &payload);
    peer.consume("large", 10);
    let received = deliveries(&peer.answer());
    assert!(received[0].1 == payload, "the payload changed on its way");
}

#[test]
fn confirmed_messages_survive_a_restart_and_acked_ones_do_not() {
    let server = TestServer::start(&[]);
    let mut peer = server.connect();
    peer.create_queue("kept");
    let first = peer.enqueue("kept", b"first");
    let second = peer.enqueue("kept", b"second");
    peer.consume("kept", 10);
    let mut seen = 0;
    while seen < 2 {
        seen += deliveries(&peer.answer()).len();
    }
    peer.ack("kept", first);
    // A lease survives the restart, and must expire before the message is redelivered.
    let server = server.restart(&[]);
    let (status, queue) = server.get("/api/tanda/queues/kept");
    assert_eq!(status, 200);
    assert_eq!(queue["counts"]["in_flight"], 1, "{queue}");
    assert_eq!(queue["counts"]["depth"], 0, "{queue}");
    server.connect().ack("kept", second);
}

#[test]
fn a_peer_that_does_not_read_holds_a_bounded_part_of_the_backlog() {
    let server = TestServer::start(&[("limits.outbound", "64KiB")]);
    let mut producer = server.connect();
    producer.create_queue("slow");
    let payload = vec![7; 16 << 10];
    let batch: Vec<&[u8]> = vec![&payload; 100];
    for _ in 0..20 {
        producer.send(ENQUEUE, 2, &enqueue("slow", &batch));
        assert_eq!(producer.answer().opcode, ENQUEUE_RESULT);
    }
    // The peer subscribes with unlimited credit and never reads. The 32 MB backlog far exceeds the
    // socket buffers and its outbound limit.
    let mut slow = server.connect();
    slow.consume("slow", 10);
    let mut fast = server.connect();
    fast.consume("slow", 10);
    let mut received = 0;
    while received < 1000 {
        received += deliveries(&fast.answer()).len();
    }
    let (_, node) = server.get("/api/tanda/node");
    assert_eq!(
        node["connections"]["fila"], 3,
        "the slow one is still connected: {node}"
    );
}

#[test]
fn shutdown_notifies_every_connection() {
    let server = TestServer::start(&[]);
    let mut peers: Vec<Peer> = (0..3).map(|_| server.connect()).collect();
    let stopping = std::thread::spawn(move || server.stop());
    for peer in &mut peers {
        assert_eq!(peer.answer().opcode, DISCONNECT);
        assert!(peer.try_receive().is_none());
    }
    drop(peers);
    assert!(stopping.join().unwrap());
}

#[test]
fn a_half_closed_peer_still_gets_every_response() {
    let server = TestServer::start(&[("limits.requests_max", "8")]);
    let mut peer = server.connect();
    peer.create_queue("q");
    // Far more than the in-flight limit, so that frames are still buffered at EOF.
    let mut bytes = Vec::new();
    for id in 1..=1000 {
        bytes.extend(frame(ENQUEUE, id, &enqueue("q", &[b"x"])));
    }
    peer.stream.write_all(&bytes).unwrap();
    peer.stream.shutdown(std::net::Shutdown::Write).unwrap();
    for id in 1..=1000 {
        let answer = peer.answer();
        assert_eq!((answer.opcode, answer.id), (ENQUEUE_RESULT, id));
        assert_eq!(answer.body[4], 0);
    }
    assert!(peer.try_receive().is_none());
}

#[test]
fn a_full_listener_evicts_a_connection_without_a_handshake() {
    let limits = [
        ("limits.connections_max", "3"),
        ("limits.handshake_timeout", "10m"),
    ];
    let server = TestServer::start(&limits);
    let mut first = server.connect();
    let mut silent = server.dial();
    let mut second = server.connect();
    let mut third = server.connect();
    silent.wait_closed();
    // All three have completed the handshake, so none can be evicted.
    server.dial().wait_closed();
    for peer in [&mut first, &mut second, &mut third] {
        peer.ping();
    }
}
