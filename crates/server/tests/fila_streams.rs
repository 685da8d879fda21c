//! Keepalive, flow control, large batches and memory limits. (fila.md, "Keepalive", "Flow Control",
//! "Capabilities", "Continuation Frames")

use std::{
    io::Write,
    time::{Duration, Instant},
};

use tanda_test_support::{
    TestServer,
    fila::{self, ENQUEUE, ENQUEUE_RESULT, ERROR, PING, PONG, Peer, deliveries, enqueue},
    with_growing_timeout,
};
use tanda_wire::fila::{
    Capabilities, ErrorCode, Opcode,
    consume::{Consume, ConsumeOk},
    control::{Handshake, HandshakeOk},
    enqueue::EnqueueResult,
    settle::{AckItem, AckResult, AckWriter},
    stats::{GetStats, GetStatsResult},
};

const CONTINUATION: u8 = 1;

#[test]
fn an_idle_peer_is_pinged_and_closed_when_it_stops_answering() {
    with_growing_timeout(|timeout_ms| {
        let limits = [
            ("limits.ping_idle", "100ms"),
            ("limits.pong_timeout", &format!("{timeout_ms}ms")),
        ];
        let server = TestServer::start(&limits);
        let mut peer = server.connect();
        let mut seen = Vec::new();
        // Longer than the pong timeout.
        let began = Instant::now();
        while began.elapsed() < Duration::from_millis(2 * timeout_ms) {
            let ping = peer.try_receive()?;
            assert_eq!((ping.opcode, ping.id >> 31), (PING, 1));
            assert!(!seen.contains(&ping.id), "{seen:?}");
            seen.push(ping.id);
            peer.send(PONG, ping.id, &[]);
        }
        // Without a pong, the server sends one more ping and then closes.
        assert_eq!(peer.try_receive()?.opcode, PING);
        assert!(peer.try_receive().is_none());
        Some(())
    });
}

/// A connection whose client offers no capabilities.
fn connect_without_credit(server: &TestServer) -> Peer {
    let mut peer = server.dial();
    let greeting = Handshake {
        protocol_version: 1,
        api_key: None,
        client_capabilities: Capabilities::default(),
    };
    let answer = peer.ask(0, &greeting);
    let accepted: HandshakeOk = answer.parse();
    // The server still lists its own capabilities.
    assert_ne!(accepted.server_capabilities, Capabilities::default());
    peer
}

#[test]
fn without_credit_a_slow_reader_gets_no_more_than_its_bound() {
    let server = TestServer::start(&[("limits.outbound", "256KiB")]);
    let mut other = server.connect();
    other.create_queue("q");
    let payload = [7; 64 << 10];
    for _ in 0..8 {
        other.send(ENQUEUE, 2, &enqueue("q", &[&payload[..]; 64]));
        assert_eq!(other.answer().opcode, ENQUEUE_RESULT);
    }
    let mut slow = connect_without_credit(&server);
    let consume = Consume {
        queue: "q",
        ..Consume::default()
    };
    slow.ask(3, &consume).parse::<ConsumeOk<'_>>();
    // Only the socket buffers and the outbound limit fill up: far fewer than all 512.
    let (mut before, mut same) = (0, 0);
    while same < 20 {
        let answer = other.ask(5, &GetStats { queue: "q" });
        let now = answer.parse::<GetStatsResult<'_>>().in_flight;
        same = if now == before { same + 1 } else { 0 };
        before = now;
    }
    assert!((1..=200).contains(&before), "{before} in flight");
    let mut count = 0;
    while count < 512 {
        count += deliveries(&slow.answer()).len();
    }
}

#[test]
fn a_batch_of_many_items_gets_one_answer_in_order_and_what_follows_waits() {
    const COUNT: usize = 50_000;
    let server = TestServer::start(&[]);
    let mut peer = server.connect();
    peer.create_queue("q");
    peer.send(ENQUEUE, 2, &enqueue("q", &vec![&b"x"[..]; COUNT]));
    peer.send(Opcode::GetStats.to_wire(), 3, &fila::string("q"));
    let (first, second) = (peer.answer(), peer.answer());
    let (published, stats) = if first.id == 2 {
        (first, second)
    } else {
        (second, first)
    };
    assert_eq!(stats.parse::<GetStatsResult<'_>>().depth, COUNT as u64);
    let result: EnqueueResult<'_> = published.parse();
    assert_eq!(result.results.len(), COUNT);
    assert!(
        result
            .results
            .iter()
            .all(|item| item.error_code == ErrorCode::Ok)
    );
    assert!(
        result
            .results
            .is_sorted_by(|a, b| a.message_id < b.message_id)
    );
    peer.consume("q", 9);
    let mut taken = 0;
    while taken < COUNT {
        taken += deliveries(&peer.answer()).len();
    }
    // Every second message is missing, which shows that the response keeps the request's order.
    let mut body = Vec::new();
    let mut writer = AckWriter::new(&mut body);
    for item in &result.results {
        for message_id in [item.message_id, [7; 16]] {
            let queue = "q";
            let item = AckItem {
                queue,
                message_id,
                queue_start: 0,
            };
            writer.push(&item).unwrap();
        }
    }
    writer.finish();
    let answer = peer.ask_bytes(Opcode::Ack, 10, &body);
    let codes = answer.parse::<AckResult>().results;
    assert_eq!(codes.len(), 2 * COUNT);
    let expected = [ErrorCode::Ok, ErrorCode::MessageNotFound];
    assert!(codes.chunks(2).all(|pair| pair == expected));
}

/// Sends continuation frames of a request without finishing it.
fn begin(peer: &mut Peer, bytes: usize) {
    const PART: usize = 100 << 10;
    for _ in 0..bytes / PART {
        let mut frame = fila::frame(ENQUEUE, 5, &[0; PART]);
        if let Some(flags) = frame.get_mut(5) {
            *flags = CONTINUATION;
        }
        // The server may have closed.
        drop(peer.stream.write_all(&frame));
    }
}

#[test]
fn connections_above_their_share_are_closed_at_the_memory_limit() {
    let limits = [("limits.connections_memory", "4MiB")];
    let server = TestServer::start(&limits);
    let mut modest = server.connect();
    modest.create_queue("q");
    begin(&mut modest, 1 << 20);
    let mut greedy = server.connect();
    begin(&mut greedy, 20 << 20);
    if let Some(answer) = greedy.try_receive() {
        assert_eq!((answer.opcode, answer.id), (ERROR, 0));
        assert_eq!(answer.error(), ErrorCode::ChannelFull);
    }
    greedy.wait_closed();
    // The other connection survives with its partial request: this frame completes it, though as an
    // invalid request.
    modest.send(ENQUEUE, 5, &[0]);
    assert_eq!(modest.answer().opcode, ENQUEUE_RESULT);
    modest.enqueue("q", b"x");
}
