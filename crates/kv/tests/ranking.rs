//! Compares the ranking with a sorted list, and checks its balance.

use std::cmp::Ordering;

use ahash::RandomState;
use proptest::prelude::*;
use tanda_kv::ranking::Ranking;

fn order(left: (f64, &[u8]), right: (f64, &[u8])) -> Ordering {
    left.0.total_cmp(&right.0).then(left.1.cmp(right.1))
}

fn ranking() -> Ranking {
    Ranking::new(&RandomState::with_seeds(1, 2, 3, 4))
}

proptest! {
    #[test]
    fn is_a_sorted_list(
        ops in proptest::collection::vec((0_u8..4, 0_u8..40, -3_i8..3), 0..300),
        min in -4_i8..4,
        max in -4_i8..4,
    ) {
        let mut tree = ranking();
        let mut list: Vec<(f64, Vec<u8>)> = Vec::new();
        for (op, member, score) in ops {
            let member = format!("m{member}").into_bytes();
            let before = list.iter().position(|(_, it)| *it == member);
            if let Some(before) = before {
                list.remove(before);
            }
            if op == 0 {
                prop_assert_eq!(tree.remove(&member), before.is_some());
            } else {
                tree.set(&member, score.into());
                list.push((score.into(), member));
            }
            list.sort_by(|a, b| order((a.0, &a.1), (b.0, &b.1)));
            tree.assert_invariants();
        }
        prop_assert_eq!(tree.len(), list.len());
        for (rank, (score, member)) in list.iter().enumerate() {
            prop_assert_eq!(tree.rank(member), Some(rank));
            prop_assert_eq!(tree.score(member), Some(*score));
            prop_assert_eq!(tree.select(rank), Some((member.as_slice(), *score)));
        }
        prop_assert_eq!(tree.select(list.len()), None);
        prop_assert_eq!(tree.rank(b"x"), None);
        let (min, max) = (f64::from(min), f64::from(max));
        let (first, end) = tree.rank_range(min, max);
        let within: Vec<_> = (first..end).filter_map(|at| tree.select(at)).collect();
        let expected = list.iter().filter(|(it, _)| (min..=max).contains(it));
        let expected: Vec<_> = expected.map(|(it, member)| (member.as_slice(), *it)).collect();
        prop_assert_eq!(within, expected);
        let mut nodes: Vec<_> = (0..).map_while(|at| tree.node(at)).flatten().collect();
        nodes.sort_by(|a, b| order((a.1, a.0), (b.1, b.0)));
        let expected = list.iter().map(|(it, member)| (member.as_slice(), *it));
        let expected: Vec<_> = expected.collect();
        prop_assert_eq!(nodes, expected);
    }
}

#[test]
fn members_in_order_and_in_reverse_stay_balanced() {
    let mut tree = ranking();
    for number in 0..2_000 {
        tree.set(format!("{number:05}").as_bytes(), f64::from(number));
        tree.set(format!("r{number:05}").as_bytes(), f64::from(-number));
    }
    tree.assert_invariants();
    for number in 0..1_000 {
        assert!(tree.remove(format!("{number:05}").as_bytes()));
    }
    tree.assert_invariants();
    assert_eq!(tree.rank(b"r01999"), Some(0));
    assert_eq!(tree.rank(b"01999"), Some(2_999));
}
