//! The mutations of inputs.

use tanda_fuzz::mutate::mutate;

#[test]
fn a_seed_determines_its_mutation() {
    let input: Vec<u8> = (0..100).collect();
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..200 {
        let first = mutate(seed, &input, b"other");
        assert_eq!(first, mutate(seed, &input, b"other"));
        seen.insert(first);
    }
    assert!(seen.len() > 190, "{} different inputs", seen.len());
    for seed in 0..200 {
        assert!(mutate(seed, &[], &[]).len() < 100);
    }
}
