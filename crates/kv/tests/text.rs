//! The text forms of durations and decimal numbers.

use proptest::prelude::*;
use tanda_kv::typed::text::{Decimal, format_duration, parse_duration};

proptest! {
    #[test]
    fn durations_round_trip(nanos in any::<i64>(), shift in 0..64) {
        for nanos in [nanos >> shift, i64::MIN] {
            prop_assert_eq!(parse_duration(&format_duration(nanos)), Some(nanos));
        }
    }

    #[test]
    fn decimals_add_like_integers(left in any::<i32>(), right in any::<i32>()) {
        let tenths = |it: i64| {
            let sign = if it < 0 { "-" } else { "" };
            format!("{sign}{}.{}", it.abs() / 10, it.abs() % 10)
        };
        let parsed = [tenths(left.into()), right.to_string()];
        let [a, b] = parsed.map(|it| Decimal::parse(&it, true).unwrap());
        let difference = i64::from(left) - 10 * i64::from(right);
        prop_assert_eq!(a.add(&b, true).to_string(), tenths(difference));
    }
}
