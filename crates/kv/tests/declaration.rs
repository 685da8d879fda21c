//! The encoding of declarations in the log's records.

use tanda_base::{Millis, Reader};
use tanda_kv::typed::declaration::{Bucket, Declaration, Lease, State, Upload};
use tanda_kv::typed::{DataType, Precondition};

#[test]
fn declarations_are_these_bytes() {
    let upload = Upload {
        key: "k".into(),
        total_bytes: 2,
        received_bytes: 1,
        expires_at: Some(Millis(3)),
        precondition: Precondition::default(),
        connection: Some(4),
    };
    let bucket = Bucket {
        capacity: 0.0,
        refill_per_second: 0.0,
        tokens: 2.0,
        at: Millis(5),
    };
    let (last, object) = ((1, 2), 6);
    let bucket_bytes = [&[10][..], &[0; 23], &[0x40, 5]].concat();
    for (state, bytes) in [
        (State::None, &[0][..]),
        (State::Typed(DataType::Integer), &[1, 3]),
        (State::Capacity(300), &[2, 0xac, 2]),
        (State::Closed, &[3]),
        (State::Chunks, &[13]),
        (State::Sequence(7), &[4, 7]),
        (State::Stream { last, length: 3 }, &[5, 1, 2, 3]),
        (State::Name("g".into()), &[6, 1, b'g']),
        (State::Lease(Lease::fenced(Millis(9))), &[7, 0, 0, 9, 1]),
        (State::Barrier { target: 2 }, &[8, 2]),
        (
            State::Semaphore {
                limit: 2,
                in_use: 1,
            },
            &[9, 2, 1],
        ),
        (State::Bucket(bucket), &bucket_bytes),
        (
            State::Marker {
                object,
                sequence: 1,
            },
            &[11, 6, 1],
        ),
        (
            State::Upload(Box::new(upload)),
            &[12, 1, b'k', 2, 1, 1, 3, 0, 0, 0, 1, 4],
        ),
    ] {
        let (data_type, mut out) = (DataType::List, Vec::new());
        let declaration = Declaration { data_type, state };
        declaration.encode(&mut out);
        assert_eq!(out[4..], [&[15], bytes].concat());
        assert_eq!(Declaration::decode(&mut Reader::new(&out)), Ok(declaration));
    }
}
