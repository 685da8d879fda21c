//! Compares the list with a `BTreeMap`, and checks the sizes of its parts.

use std::collections::BTreeMap;

use proptest::prelude::*;
use tanda_kv::list::List;
use tanda_kv::{Datum, DatumForm};

fn datum(n: i64) -> Datum {
    Datum::new(DatumForm::Text, n.to_string().as_bytes())
}

/// Compares the list with the model.
fn compare(list: &List, model: &BTreeMap<i64, Datum>) {
    list.assert_invariants();
    assert_eq!(list.len(), model.len());
    let entry = |(at, datum): (&i64, &Datum)| (*at, datum.clone());
    let all: Vec<_> = model.iter().map(entry).collect();
    assert!(list.from(i64::MIN).eq(&all));
    assert_eq!((list.front(), list.back()), (all.first(), all.last()));
    for index in [0, 1, 1023, 1024, 1500, 3000] {
        assert_eq!(list.at(index), all.get(index));
        assert!(list.skip_to(index).eq(all.iter().skip(index)));
    }
    for position in [-1500, -1, 0, 700, 5000] {
        assert_eq!(list.has(position), model.contains_key(&position));
        let behind = all.iter().filter(|(at, _)| *at >= position);
        assert!(list.from(position).eq(behind));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn it_is_a_sorted_map(
        ops in prop::collection::vec((0_u8..8, -2000_i64..4000, 1_i64..2500), 1..12),
    ) {
        let (mut list, mut model) = (List::new(), BTreeMap::new());
        for (op, from, count) in ops {
            match op {
                0..=2 => {
                    for at in from..from + count {
                        list.put(at, datum(at));
                        model.insert(at, datum(at));
                    }
                }
                3 | 4 => {
                    // Descending, like pushes to the front.
                    for at in (from..from + count).rev() {
                        list.put(at, datum(at * 10));
                        model.insert(at, datum(at * 10));
                    }
                }
                5 | 6 => {
                    for at in (from..from + count).step_by(usize::from(op) - 3) {
                        prop_assert_eq!(list.take(at), model.remove(&at));
                    }
                }
                _ => {
                    let mut left = list.keep(from, from + count);
                    let mut removed = model.split_off(&(from + count + 1));
                    let kept = model.split_off(&from);
                    removed.append(&mut core::mem::replace(&mut model, kept));
                    left.widen(-3000, 8000);
                    let entry = |(at, datum): (&i64, &Datum)| (*at, datum.clone());
                    let all: Vec<_> = removed.iter().map(entry).collect();
                    let mut found: Vec<_> = left.skip_to(0).cloned().collect();
                    found.sort_by_key(|(at, _)| *at);
                    prop_assert_eq!(found, all);
                    prop_assert_eq!(left.len(), removed.len());
                    while left.shrink() {}
                }
            }
            compare(&list, &model);
        }
    }
}

#[test]
fn capacity_shrinks_with_the_list() {
    let long = || {
        let mut list = List::new();
        (0..10_000).for_each(|at| list.put(at, datum(at)));
        list
    };
    let (mut trimmed, mut popped) = (long(), long());
    trimmed.keep(0, 0);
    (1..10_000).for_each(|at| drop(popped.take(at)));
    for list in [trimmed, popped] {
        assert_eq!(list.len(), 1);
        // The invariants allow each buffer four times the capacity that it uses.
        list.assert_invariants();
    }
}

#[test]
fn no_step_of_a_long_list_touches_more_than_a_part() {
    let mut list = List::new();
    for at in 0..100_000 {
        list.put(at, datum(at));
        list.put(-at, datum(at));
    }
    // The invariants limit the size of each part.
    list.assert_invariants();
    assert!(list.part_count() < 300, "{} parts", list.part_count());
}
