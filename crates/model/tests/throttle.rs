//! The limits of a throttle.

use tanda_model::ThrottleLimit;

const fn limit(max_deliveries: u64, window_ms: u64) -> ThrottleLimit {
    ThrottleLimit {
        window_ms,
        max_deliveries,
    }
}

#[test]
fn a_limit_that_another_one_always_reaches_first_is_implied() {
    let (minute, second) = (60_000, 1_000);
    for (keeps, useless) in [
        (limit(60, minute), limit(100, second)),
        (limit(20, second), limit(2_000, minute)),
        (limit(20, second), limit(1_200, minute)),
        (limit(5, second), limit(6, second)),
        // Three windows cover two and a half.
        (limit(2, second), limit(6, 2_500)),
        (limit(1, 1), limit(u64::MAX, u64::MAX)),
    ] {
        assert!(keeps.implies(useless), "{keeps:?} {useless:?}");
        assert!(!useless.implies(keeps), "{useless:?} {keeps:?}");
    }
    for (a, b) in [
        (limit(20, second), limit(1_000, minute)),
        (limit(2, second), limit(5, 2_500)),
        (limit(u64::MAX, second), limit(u64::MAX - 1, minute)),
    ] {
        assert!(!a.implies(b), "{a:?} {b:?}");
    }
}
