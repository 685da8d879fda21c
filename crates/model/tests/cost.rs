//! The cost of a job in its header.

use tanda_model::cost::Cost;

#[test]
fn a_cost_is_rounded_up_and_saturates() {
    let parse = |text: &str| Cost::parse(Some(text.as_bytes()));
    for (text, cost) in [("0", 0), ("007", 7), ("1500.0", 1500), ("1e3", 1000)] {
        assert_eq!(parse(text), Cost::Valid(cost), "{text}");
    }
    for (text, cost) in [("1.5", 2), ("0.001", 1), (".5", 1), ("1499.25", 1500)] {
        assert_eq!(parse(text), Cost::Valid(cost), "{text}");
    }
    for text in ["4294967296", "1e21", &"9".repeat(400)] {
        assert_eq!(parse(text), Cost::Valid(u32::MAX), "{text}");
    }
    for text in ["", "-1", "-0.5", " 1", "1k", "inf", "NaN", "true"] {
        assert_eq!(parse(text), Cost::Invalid, "{text}");
    }
}
