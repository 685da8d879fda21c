//! Reads bytes as what a peer sends on a link between nodes: a greeting, then frames.
//!
//! The first byte selects the traffic class, the packet limit and whether the peer knows the
//! secret. The second is the size of a read. The next 35 bytes are XORed into a valid greeting, and
//! the rest is the stream.

use tanda_cluster::TrafficClass;
use tanda_runtime::cluster::link::codec::{Decoder, Greeting, Handshake, Refusal, header};

const PACKET_BYTES_MAX: [usize; 4] = [1, 64, 1024, u32::MAX as usize];
/// The decoder's buffer may be twice what has arrived and the room for one read.
const READ_BYTES: usize = 64 << 10;

/// Runs one input.
///
/// # Panics
/// If a forged greeting is accepted, or the decoder loses a packet or allocates ahead of its input.
pub fn run(input: &[u8]) {
    let Some((&[choice, read_bytes], rest)) = input.split_first_chunk() else {
        return;
    };
    let Some((damage, stream)) = rest.split_first_chunk() else {
        return;
    };
    let class = TrafficClass::ALL
        .into_iter()
        .cycle()
        .nth(usize::from(choice % 4));
    let secret: &[u8] = if choice & 0x10 == 0 {
        b"ours"
    } else {
        b"other"
    };
    greet(secret, class.unwrap_or(TrafficClass::Control), damage);
    let max = PACKET_BYTES_MAX.get(usize::from(choice >> 2) % 4);
    decode(
        stream,
        max.copied().unwrap_or(1),
        usize::from(read_bytes) + 1,
    );
}

fn greet(secret: &[u8], class: TrafficClass, damage: &Greeting) {
    let listener = Handshake::new(b"ours", [7; 32], 1);
    let dialer = Handshake::new(secret, [7; 32], 1);
    let damaged = |mut greeting: Greeting| {
        greeting
            .iter_mut()
            .zip(damage)
            .for_each(|(it, bits)| *it ^= bits);
        greeting
    };
    let hello = dialer.hello(class);
    let (reply, outcome) = listener.on_hello(&damaged(hello));
    if secret == b"ours" && *damage == [0; 35] {
        assert_eq!((outcome, dialer.on_reply(&reply)), (Ok(class), Ok(())));
        assert_eq!(listener.on_hello(&reply).1, Err(Refusal::Secret));
    } else {
        assert_eq!((reply, outcome), ([0; 35], Err(Refusal::Secret)));
        let forged = damaged(listener.on_hello(&hello).0);
        assert_eq!(dialer.on_reply(&forged), Err(Refusal::Secret));
    }
    assert_eq!(dialer.on_reply(&hello), Err(Refusal::Secret));
}

fn decode(stream: &[u8], max: usize, read_bytes: usize) {
    let mut decoder = Decoder::new(max);
    let (mut undecoded, mut arrived) = (stream, 0);
    for read in stream.chunks(read_bytes) {
        assert!(decoder.buffer().capacity() <= 2 * (arrived + READ_BYTES));
        decoder.buffer().extend_from_slice(read);
        arrived += read.len();
        loop {
            while let Some(rest) = undecoded.strip_prefix(&[0; 4]) {
                undecoded = rest;
            }
            match decoder.next_packet() {
                Ok(Some(packet)) => {
                    assert!((1..=max).contains(&packet.len()));
                    let frame = [&header(&packet)[..], &packet].concat();
                    assert!(undecoded.starts_with(&frame));
                    undecoded = undecoded.split_at(frame.len()).1;
                }
                Ok(None) => break,
                Err(_) => return assert!(announced(undecoded) > Some(max)),
            }
        }
    }
    assert!(announced(undecoded).is_none_or(|it| it <= max && it + 4 > undecoded.len()));
}

fn announced(stream: &[u8]) -> Option<usize> {
    let header = stream.first_chunk()?;
    Some(u32::from_be_bytes(*header) as usize)
}
