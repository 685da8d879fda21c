use tanda_wire::base64;
use tanda_wire::fila::Opcode;
use tanda_wire::fila::continuation::write_split;
use tanda_wire::fila::frame::{FrameHeader, HEADER_BYTES};

use super::*;

fn written<L>(flow: &mut Outflow<L>) -> Vec<u8> {
    let mut all = Vec::new();
    while let part @ [_, ..] = &flow.writing().split()[..] {
        assert!(part.len() <= DeliveryItem::PIECE_BYTES + COPY_BYTES_MAX);
        all.extend_from_slice(part);
        flow.on_written(part.len());
        flow.assert_invariants();
    }
    assert_eq!(flow.unwritten(), 0);
    all
}

#[test]
fn pieces_of_any_size_give_the_same_bytes_as_one_encoding() {
    let header = FrameHeader::new(Opcode::Delivery, 7);
    for len in 1..20 {
        let data = Bytes::from_iter(0..len);
        let (mut in_base64, mut in_frames) = (Vec::new(), Vec::new());
        base64::encode(&mut in_base64, &data);
        write_split(&mut in_frames, header, 11, &data);
        let part_max = 11 - HEADER_BYTES;
        let cases = [
            (Encoding::Plain, data.to_vec()),
            (Encoding::Base64, in_base64),
            (Encoding::FilaFrames { header, part_max }, in_frames),
        ];
        for (encoding, expected) in cases {
            for room in 1..8 {
                let (mut body, mut out) = (Body::new(data.clone(), encoding), Vec::new());
                assert_eq!(body.wire_bytes(), expected.len());
                while body.wire_bytes() > 0 {
                    body.write_piece(&mut out, room);
                }
                assert_eq!(out, expected, "{encoding:?} in pieces of {room}");
            }
        }
    }
}

#[test]
fn a_delivery_with_a_shared_body_is_withdrawn_whole_unless_it_has_begun() {
    let mut flow = Outflow::new(());
    let body = |name: u8| Bytes::from(vec![name; 3 * DeliveryItem::PIECE_BYTES]);
    for name in *b"abc" {
        flow.deliveries(1, |out, bodies| {
            out.extend_from_slice(b"<>");
            bodies.insert(out.len() - 1, Body::new(body(name), Encoding::Plain));
        });
        flow.set_undelivered(name);
        flow.raw(|out| out.push(b'.'));
    }
    assert_eq!(flow.held_bytes(), 9);
    let begun = flow.writing().split_to(5);
    flow.on_written(begun.len());
    assert_eq!(flow.withdraw(|name| *name == b'c'), *b"b");
    let all = [&begun, &written(&mut flow)[..]].concat();
    assert!(all == [b"<", &body(b'a')[..], b">..<", &body(b'c'), b">."].concat());
    assert_eq!(flow.take_drained(), 3);
}

#[test]
fn a_burst_leaves_no_large_buffer_behind() {
    let mut flow = Outflow::<()>::new(());
    flow.raw(|out| out.resize(1 << 20, 0));
    let count = flow.writing().len();
    flow.writing().clear();
    flow.on_written(count);
    assert_eq!(flow.filling.capacity() + flow.take_writing().capacity(), 0);
}
