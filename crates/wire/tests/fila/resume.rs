//! The extension with which a worker names its deliveries.

use tanda_wire::cursor::Reader;
use tanda_wire::fila::field::Field;
use tanda_wire::fila::resume::{HeldDelivery, Resumption};

#[test]
fn a_resumption_has_its_layout_and_needs_every_byte() {
    let held = vec![HeldDelivery {
        message_id: [9; 16],
        epoch: 1,
        attempt_count: 3,
        redrive_count: 4,
    }];
    let resumption = Resumption {
        worker: 7,
        epoch: 2,
        held,
    };
    let mut bytes = Vec::new();
    resumption.write(&mut bytes).unwrap();
    let words = |all: &[u32]| Vec::from_iter(all.iter().flat_map(|it| it.to_be_bytes()));
    let expected = [words(&[0, 7, 2, 1]), vec![9; 16], words(&[1, 3, 4])];
    assert_eq!(bytes, expected.concat());
    assert_eq!(Resumption::read(&mut Reader::new(&bytes)), Ok(resumption));
    for end in 0..bytes.len() {
        Resumption::read(&mut Reader::new(&bytes[..end])).unwrap_err();
    }
}
