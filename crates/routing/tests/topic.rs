//! Tests the tree against a reference matcher, and its search cost.

use ahash::RandomState;
use proptest::prelude::*;
use tanda_routing::budget::{Budget, Exhausted};
use tanda_routing::topic::{TopicScratch, TopicTree, WORDS_MAX};

fn hasher() -> RandomState {
    RandomState::with_seeds(1, 2, 3, 4)
}

fn words(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    key.split(|byte| *byte == b'.').filter(|_| !key.is_empty())
}

/// Reference matcher: each `#` tries every number of words.
fn naive(pattern: &[&[u8]], key: &[&[u8]]) -> bool {
    match (pattern.split_first(), key.split_first()) {
        (None, None) => true,
        (None, Some(_)) => false,
        (Some((word, rest)), _) if *word == b"#" => {
            (0..=key.len()).any(|skipped| naive(rest, &key[skipped..]))
        }
        (Some(_), None) => false,
        (Some((word, rest)), Some((first, key))) => {
            (*word == b"*" || word == first) && naive(rest, key)
        }
    }
}

fn tree_of(patterns: &[impl AsRef<str>]) -> TopicTree<usize> {
    let mut tree = TopicTree::new(&hasher());
    for (n, pattern) in patterns.iter().enumerate() {
        tree.insert(pattern.as_ref().as_bytes(), n);
    }
    tree
}

/// The values found, in order, and the steps that the search took.
fn search(tree: &TopicTree<usize>, key: &[u8]) -> (Vec<usize>, usize) {
    let (mut found, mut budget) = (Vec::new(), Budget::new(usize::MAX));
    tree.matches(key, &mut TopicScratch::default(), &mut budget, &mut found)
        .unwrap();
    found.sort_unstable();
    (found, budget.spent())
}

fn matched(patterns: &[&str], key: &str) -> Vec<usize> {
    search(&tree_of(patterns), key.as_bytes()).0
}

#[test]
fn topics_match_as_rabbitmq_matches_them() {
    for (pattern, key, matches) in [
        ("a.*.c.#", "a.b.c", true),
        ("a.*.c.#", "a.b.c.d.e", true),
        ("a.*.c.#", "a.c", false),
        ("a.#", "a", true),
        ("a.#", "a.", true),
        ("a.#", "b", false),
        ("a.#.b", "a.b", true),
        ("a.#.b", "a.x.y.b", true),
        ("a.#.b", "a", false),
        ("#.b", "a.b", true),
        ("#.b", "a..b", true),
        ("#.b", "b", true),
        ("#", "", true),
        ("#", "a.b", true),
        ("#.#", "", true),
        ("*", "", false),
        ("*", "a", true),
        ("*", "a.b", false),
        ("", "", true),
        ("", "a", false),
        ("", ".", false),
        ("#", ".", true),
        ("*.#", ".", true),
        ("*.#", "", false),
        ("*.*", ".", true),
        ("*", ".", false),
        ("a.b", "a.b", true),
        ("a.b", "A.b", false),
        ("a*", "a*", true),
        ("a*", "ab", false),
    ] {
        let expected = if matches { vec![0] } else { Vec::new() };
        assert_eq!(matched(&[pattern], key), expected, "{pattern:?} {key:?}");
    }
}

#[test]
fn many_hashes_and_a_long_key_take_few_steps() {
    // Backtracking would take exponential time here.
    let pattern = format!("{}x", "#.a.".repeat(60));
    let key = "a.".repeat(126);
    let tree = tree_of(&[pattern.as_str(), "#"]);
    let (found, steps) = search(&tree, key.as_bytes());
    assert_eq!(found, [1]);
    assert!(steps < 1_000, "{steps}");
}

#[test]
fn the_cost_is_the_size_of_the_tree_and_not_that_times_the_words_of_the_key() {
    let pattern = |n: usize| {
        let bits = (0..10).map(|bit| if n >> bit & 1 == 0 { ".a" } else { ".*" });
        format!("#{}{}", bits.collect::<String>(), ".a".repeat(50))
    };
    let tree = tree_of(&(0..1_024).map(pattern).collect::<Vec<_>>());
    let (found, steps) = search(&tree, ["a"; 128].join(".").as_bytes());
    assert_eq!(found.len(), 1_024);
    assert!(steps <= 3 * tree.node_count(), "{steps}");
}

#[test]
fn equivalent_runs_of_wildcards_share_their_nodes() {
    let tree = tree_of(&["#.*.#.a", "*.#.a", "#.#.*.a", "#.*.a"]);
    assert_eq!(tree.node_count(), 4, "the root, *, # and a");
    assert_eq!(search(&tree, b"b.a").0, [0, 1, 2, 3]);
    assert_eq!(search(&tree, b"a").0, [0; 0]);
}

#[test]
fn keys_match_at_every_length_that_a_routing_key_can_have() {
    // Empty words: 256 of them fit 255 bytes.
    for count in (2..=256).chain([WORDS_MAX]) {
        let key = ".".repeat(count - 1);
        let stars = |count| vec!["*"; count].join(".");
        let patterns = [&stars(count), &stars(count + 1), &stars(count - 1), "#..#"];
        assert_eq!(matched(&patterns, &key), [0, 3], "{count} words");
    }
    let (key, mut budget) = (".".repeat(WORDS_MAX), Budget::new(usize::MAX));
    let scratch = &mut TopicScratch::default();
    let result = tree_of(&["#"]).matches(key.as_bytes(), scratch, &mut budget, &mut Vec::new());
    assert_eq!(result, Err(Exhausted));
}

proptest! {
    #[test]
    fn long_keys_match_like_the_reference(
        patterns in prop::collection::vec("(#\\.)?((\\*|a|b)\\.){0,5}#(\\.(\\*|a|b)){0,4}", 1..6),
        key in "(a|b)(\\.(a|b)){58,140}",
    ) {
        let key_words: Vec<_> = words(key.as_bytes()).collect();
        let expected: Vec<_> = (0..patterns.len())
            .filter(|n| naive(&words(patterns[*n].as_bytes()).collect::<Vec<_>>(), &key_words))
            .collect();
        prop_assert_eq!(search(&tree_of(&patterns), key.as_bytes()).0, expected);
    }

    #[test]
    fn trees_match_like_the_reference(
        patterns in prop::collection::vec("(#|\\*|a|b|)(\\.(#|\\*|a|b|)){0,5}", 1..12),
        gone in prop::collection::vec(any::<bool>(), 12),
        keys in prop::collection::vec("(a|b|c|)(\\.(a|b|c|)){0,12}", 1..12),
    ) {
        let mut tree = tree_of(&patterns);
        let is_gone = |n: usize| gone[n];
        for (n, pattern) in patterns.iter().enumerate().filter(|(n, _)| is_gone(*n)) {
            tree.remove(pattern.as_bytes(), n);
        }
        for key in &keys {
            let key: Vec<_> = words(key.as_bytes()).collect();
            let expected: Vec<_> = (0..patterns.len())
                .filter(|n| !is_gone(*n))
                .filter(|n| naive(&words(patterns[*n].as_bytes()).collect::<Vec<_>>(), &key))
                .collect();
            let (found, _) = search(&tree, &key.join(&b'.'));
            prop_assert_eq!(found, expected, "{:?}", key);
        }
        for (n, pattern) in patterns.iter().enumerate().filter(|(n, _)| !is_gone(*n)) {
            tree.remove(pattern.as_bytes(), n);
        }
        tree.assert_invariants();
        prop_assert_eq!(tree.node_count(), 1);
    }
}
