//! Totals and rates of events.

use tanda_model::{Meter, Millis};

#[test]
fn a_steady_rate_is_right_whenever_it_is_read() {
    let mut meter = Meter::default();
    for step in 0..4000 {
        let now = Millis(1_234_560 + step * 10);
        if step >= 1000 {
            assert_eq!(meter.read(now).rate_milli, 300_000, "at {now:?}");
        }
        meter.add(now, 3);
    }
    assert_eq!(meter.total(), 12_000);
}

#[test]
fn the_rate_falls_to_zero_within_two_windows_and_the_total_stays() {
    for at in [10_000, 12_345, 14_999] {
        let mut meter = Meter::default();
        meter.add(Millis(at), 50);
        assert!(meter.read(Millis(at)).rate_milli > 0);
        assert!(meter.read(Millis(19_999)).rate_milli > 0);
        let later = meter.read(Millis(20_000));
        assert_eq!((later.total, later.rate_milli), (50, 0));
    }
}
