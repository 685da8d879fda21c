//! Seeds for `link_input` and `member_packets`.

use tanda_runtime::cluster::link::codec::header;

use super::{Seed, seed};

pub(super) fn all() -> Vec<Seed> {
    let packets = [0, 1, 0, 5, 64, 65, 1024, 1025].map(|size| vec![1; size]);
    let frames = packets.map(|packet| [&header(&packet)[..], &packet].concat());
    let of = |choice: u8| {
        let input = [
            &[choice, choice.wrapping_mul(37)][..],
            &[0; 35],
            &frames.concat(),
        ]
        .concat();
        seed("link_input", &choice.to_string(), input)
    };
    let changes = |skip: u8| {
        let change = |number: u8| [skip, 0, skip.wrapping_mul(number), 1 << (number % 8)];
        let input = (0..skip.min(8)).flat_map(change).collect();
        seed("member_packets", &skip.to_string(), input)
    };
    (0..32).map(of).chain((0..64).map(changes)).collect()
}
