//! The encoding of changes in the log's records.

use tanda_base::Reader;
use tanda_kv::change::{Change, Counters};
use tanda_kv::typed::DataType;
use tanda_kv::{Datum, DatumForm, KeyType};

fn samples() -> Vec<(Change, Vec<u8>)> {
    let datum = Datum::new(DatumForm::Text, b"hi");
    let name: Box<str> = "k".into();
    vec![
        (
            Change::Created {
                key_type: KeyType::Map,
                expires_at: u64::MAX,
                name: name.clone(),
            },
            vec![1, 7, 3, 0, 0, 1, b'k'],
        ),
        (Change::Deleted, vec![2, 7]),
        (
            Change::Renamed { name: name.clone() },
            vec![3, 7, 0, 1, b'k'],
        ),
        (Change::Expires { expires_at: 127 }, vec![4, 7, 0x80, 1]),
        (
            Change::Value {
                version: 3,
                datum: datum.clone(),
            },
            vec![5, 7, 3, 2, 2, b'h', b'i'],
        ),
        (Change::Counter { value: -2 }, vec![6, 7, 3]),
        (
            Change::Field {
                field: name.clone(),
                datum: datum.clone(),
            },
            vec![7, 7, 0, 1, b'k', 2, 2, b'h', b'i'],
        ),
        (Change::FieldRemoved { field: name }, vec![8, 7, 0, 1, b'k']),
        (
            Change::Items {
                first: -1,
                items: vec![datum],
            },
            vec![9, 7, 1, 1, 2, 2, b'h', b'i'],
        ),
        (Change::ItemRemoved { position: 1 }, vec![10, 7, 2]),
        (Change::Trimmed { low: 0, high: 1 }, vec![11, 7, 0, 2]),
        (Change::Bounds { low: -1, high: 0 }, vec![12, 7, 1, 0]),
    ]
}

/// Samples for members, scores, locks and counters.
fn more_samples() -> Vec<(Change, Vec<u8>)> {
    let name: Box<[u8]> = (*b"k").into();
    vec![
        (
            Change::Members {
                members: vec![name.clone()],
            },
            vec![13, 7, 1, 0, 1, b'k'],
        ),
        (
            Change::MembersRemoved {
                members: Vec::new(),
            },
            vec![14, 7, 0],
        ),
        (
            Change::Score {
                member: name.clone(),
                score: 1.0,
            },
            vec![15, 7, 0, 1, b'k', 0x3f, 0xf0, 0, 0, 0, 0, 0, 0],
        ),
        (
            Change::ScoreRemoved { member: name },
            vec![16, 7, 0, 1, b'k'],
        ),
        (Change::Lock { token: 9 }, vec![17, 7, 9]),
        (
            Change::Counters(Counters {
                id: 1,
                token: 2,
                version: 3,
            }),
            vec![18, 7, 1, 2, 3],
        ),
        (Change::Version { version: 4 }, vec![19, 7, 4]),
        (
            Change::Blob {
                chunks_id: 6,
                size: 5,
            },
            vec![21, 7, 6, 5],
        ),
        (
            Change::Value {
                version: 1,
                datum: Datum::typed(DataType::Integer, b"5"),
            },
            vec![5, 7, 1, 131, 1, b'5'],
        ),
    ]
}

#[test]
fn changes_are_these_bytes() {
    for (change, bytes) in samples().into_iter().chain(more_samples()) {
        let mut out = Vec::new();
        change.encode(7, &mut out);
        assert_eq!(out, bytes, "{change:?}");
        let mut reader = Reader::new(&bytes);
        assert_eq!(Change::decode(&mut reader), Ok((7, change)));
        assert!(!reader.has_more());
        for end in 0..bytes.len() {
            let cut = Change::decode(&mut Reader::new(&bytes[..end]));
            assert!(cut.is_err(), "{cut:?}");
        }
    }
}

#[test]
fn signed_numbers_round_trip() {
    for value in [0, -1, 1, i64::MIN, i64::MAX] {
        let change = Change::Counter { value };
        let mut out = Vec::new();
        change.encode(7, &mut out);
        assert_eq!(Change::decode(&mut Reader::new(&out)), Ok((7, change)));
    }
}

#[test]
fn malformed_changes_are_rejected() {
    for bytes in [
        &[0, 0][..],
        &[22, 0],
        &[5, 0, 1, 143, 0],
        &[16, 0, 0, 2, 255, 15],
        &[1, 0, 8, 0, 0, 0],
        &[5, 0, 1, 4, 0],
        &[15, 0, 0, 0, 0x7f, 0xf0, 0, 0, 0, 0, 0, 0],
    ] {
        assert!(
            Change::decode(&mut Reader::new(bytes)).is_err(),
            "{bytes:?}"
        );
    }
}
