//! Whether two patterns can match the same name.

use tanda_model::parameter::name_set::NameSet;

#[test]
fn patterns_overlap_unless_their_literals_differ() {
    for (a, b, expected) in [
        (".*", "^orders$", true),
        ("orders", "logs", true),
        ("^orders", "dlq$", true),
        ("^a|b", "^c", true),
        ("^ab?", "^ac", true),
        ("^a.c", "^abc", true),
        ("(?i)^A", "^a", true),
        ("(?m)^a", "^b", true),
        ("^a(", "^b$", true),
        ("^(a|)b", "^b$", true),
        ("^é$", "^é", true),
        ("^orders", "^logs.*", false),
        ("^q1$", "^q10", false),
        (r"\.dlq$", r".*\.retry$", false),
        ("^(a|b)x", "^c|^ay", false),
        ("^(?!orders)", "^orders$", false),
    ] {
        let [x, y] = [a, b].map(NameSet::of_pattern);
        assert_eq!(
            [x.may_overlap(&y), y.may_overlap(&x)],
            [expected; 2],
            "{a} and {b}"
        );
    }
}
