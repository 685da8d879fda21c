//! The valid log of `engine_replay`, and the largest numbers in its records.

use tanda_fuzz::engine_replay::base::records;
use tanda_fuzz::engine_replay::{Source, run};

#[test]
fn the_base_log_has_every_record_kind() {
    let kinds: std::collections::BTreeSet<u8> = records()
        .iter()
        .filter_map(|record| record.first().copied())
        .collect();
    // Kinds 13, 14 and 16 occur only in snapshots.
    let expected = (1..=12).chain([15, 28, 54]).collect();
    assert!(kinds.is_superset(&expected), "{kinds:?}");
}

/// The engine increments IDs, positions and times from records, which must not overflow.
#[test]
fn every_number_of_every_record_may_be_the_largest() {
    let next = |count: usize| {
        let steps = vec![(); count];
        let step = |some: &[()]| [Source::Next as u8, u8::try_from(some.len() - 1).unwrap()];
        steps.chunks(64).flat_map(step).collect::<Vec<_>>()
    };
    for (before, record) in records().iter().enumerate() {
        for at in (0..=u8::MAX).take(record.len()) {
            let change = [Source::Number as u8, at];
            run(&[&[0], &*next(before), &change, &[0xff; 8]].concat());
        }
    }
}
