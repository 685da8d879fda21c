//! The ping that names a connection.

use tanda_model::{Request, SubRequest};
use tanda_wire::fila::Opcode;
use tanda_wire::fila::consume::Consume;
use tanda_wire::fila::control::NamePing;
use tanda_wire::fila::frame::FrameHeader;

use super::{Peer, frame_of, raw_frame};
use crate::Session;

const NAME: &[u8] = b"\0\x0atanda:name\0\x06mailer";

fn ping(peer: &mut Peer, body: &[u8]) {
    peer.send(&raw_frame(0x03, 0, 9, body));
    assert_eq!(peer.frame().header, FrameHeader::new(Opcode::Pong, 9));
}

fn next_tag(peer: &mut Peer, request_id: u32) -> String {
    peer.call(request_id, &Consume::default());
    let Request::Sub(_, SubRequest::Subscribe(spec)) = peer.request() else {
        panic!("no Subscribe")
    };
    spec.tag
}

#[test]
fn the_name_is_listed_and_tags_later_consumers() {
    let mut peer = Peer::open();
    assert_eq!(next_tag(&mut peer, 1), "");
    let before = peer.session.summary();
    ping(&mut peer, NAME);
    assert_ne!(peer.session.summary(), before);
    let properties = peer.session.status().client_properties;
    assert_eq!(&properties[..], b"\x0fconnection_nameS\0\0\0\x06mailer");
    assert_eq!(next_tag(&mut peer, 2), "mailer");

    for (request_id, name) in [(3, "n".repeat(255)), (4, String::new())] {
        peer.call(9, &NamePing::new(&name));
        assert_eq!(peer.frame().header.opcode, Opcode::Pong);
        assert_eq!(next_tag(&mut peer, request_id), name);
    }
    assert!(peer.session.status().client_properties.is_empty());
}

#[test]
fn other_pings_and_invalid_names_change_nothing() {
    let mut peer = Peer::open();
    ping(&mut peer, &[NAME, b"a later field"].concat());
    ping(&mut peer, b"\0\x05other\0\x01x");
    for end in 0..12 {
        ping(&mut peer, &NAME[..end]);
    }
    for end in 12..NAME.len() {
        peer.expect_invalid(&raw_frame(0x03, 0, 9, &NAME[..end]), 9);
    }
    peer.expect_invalid(&raw_frame(0x03, 0, 9, b"\0\x0atanda:name\0\x01\xff"), 9);
    let text = peer.expect_invalid(&frame_of(9, &NamePing::new(&"é".repeat(128))), 9);
    assert_eq!(text, "the connection name has 256 bytes: use at most 255");
    assert_eq!(next_tag(&mut peer, 1), "mailer");
}
