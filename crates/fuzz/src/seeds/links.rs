//! Seeds for `link_input`.

use tanda_server::link_codec::header;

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
    (0..32).map(of).collect()
}
