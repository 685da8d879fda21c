//! Sends and receives a 100 MB message in 16 MiB frames, and checks the memory used. (fila.md,
//! "Continuation Frames")

use std::io::Write;

use tanda_test_support::{
    dial,
    fila::{DELIVERY, ENQUEUE, ENQUEUE_RESULT, Frame, PING, PONG, Peer, enqueue, frame},
};

use crate::cli::broker::Broker;

const MESSAGE_BYTES: usize = 100_000_000;
/// The default maximum frame size, excluding the length prefix.
const FRAME_BYTES: usize = 16 << 20;
const HEADER_BYTES: usize = 6;
const FLAGS_AT: usize = 5;

/// The next frame that is not a keepalive. Keepalives are answered.
fn receive(peer: &mut Peer) -> Frame {
    loop {
        let frame = peer.receive();
        assert!(HEADER_BYTES + frame.body.len() <= FRAME_BYTES);
        if frame.opcode != PING {
            return frame;
        }
        peer.send(PONG, frame.id, &[]);
    }
}

/// Sends a body in frames as large as allowed, with a ping after each but the last.
fn send_split(peer: &mut Peer, opcode: u8, id: u32, body: &[u8]) {
    let pieces: Vec<&[u8]> = body.chunks(FRAME_BYTES - HEADER_BYTES).collect();
    for (index, piece) in pieces.iter().enumerate() {
        let continues = index + 1 < pieces.len();
        let mut bytes = frame(opcode, id, piece);
        bytes[FLAGS_AT] = u8::from(continues);
        peer.stream.write_all(&bytes).unwrap();
        if continues {
            peer.send(PING, 1000, &[]);
            let pong = receive(peer);
            assert_eq!((pong.opcode, pong.id), (PONG, 1000));
        }
    }
}

#[test]
fn a_message_of_100_mb_goes_in_and_out_in_frames_of_16_mib() {
    let broker = Broker::start();
    let peak_bytes = || broker.process.memory_bytes("VmHWM");
    let stream = dial(&broker.addr);
    let mut peer = Peer { stream }.handshake().unwrap();
    peer.create_queue("q");
    let before = peak_bytes();
    let payload: Vec<u8> = (0..=250).cycle().take(MESSAGE_BYTES).collect();
    send_split(&mut peer, ENQUEUE, 2, &enqueue("q", &[&payload]));
    let answer = receive(&mut peer);
    assert_eq!(
        (answer.opcode, answer.body.get(4)),
        (ENQUEUE_RESULT, Some(&0))
    );
    let stored = peak_bytes();
    peer.consume("q", 3);
    let (mut delivery, mut frames) = (Vec::new(), 0);
    loop {
        let frame = receive(&mut peer);
        assert_eq!((frame.opcode, frame.id), (DELIVERY, 3));
        delivery.extend(frame.body);
        frames += 1;
        if frame.flags & 1 == 0 {
            break;
        }
    }
    assert_eq!(frames, 6);
    // Count, ID, queue, no headers, length of the payload.
    let payload_start = 4 + 16 + 3 + 2 + 4;
    assert!(delivery[payload_start..][..MESSAGE_BYTES] == payload[..]);
    let delivered = peak_bytes();
    let mb = |bytes: usize| bytes / 1_000_000;
    println!(
        "peak MB: {} before, {} stored, {} delivered",
        mb(before),
        mb(stored),
        mb(delivered)
    );
    // The reassembled body, its copy in the log, the log's cache, and then the outgoing frames.
    let copies = (delivered - before).div_ceil(MESSAGE_BYTES);
    assert!(copies <= 6, "{copies} times the message");
}
