//! The cron pattern of a schedule, in a zone and at a time that the first bytes select.

use tanda_model::Millis;
use tanda_model::schedule::{Calendar, Rule};

/// Zones with gaps of an hour, of half an hour, at midnight and of two hours.
const ZONES: [&str; 5] = [
    "UTC",
    "Europe/Berlin",
    "Australia/Lord_Howe",
    "America/Santiago",
    "Antarctica/Troll",
];
/// 2026-01-01T00:00:00Z.
const START: Millis = Millis(1_767_225_600_000);
/// No multiple of a minute, so that 16 bits reach every time of day in a year.
const STEP_MS: u64 = 481_001;

/// Checks that the searches in both directions agree, and always advance.
///
/// # Panics
/// If they do not.
pub fn run(input: &[u8]) {
    let Some((&[zone, high, low], pattern)) = input.split_first_chunk() else {
        return;
    };
    let zone = ZONES.get(usize::from(zone) % ZONES.len());
    let rule = Rule::cron(
        String::from_utf8_lossy(pattern).into(),
        zone.copied().unwrap_or_default().to_owned(),
    );
    let around = |time| Some(Calendar::new(&rule).ok()?.around(time, 0));
    let time = START.after_ms(u64::from(u16::from_be_bytes([high, low])) * STEP_MS);
    let Some(times) = around(time).filter(|it| it.end != Millis::NEVER) else {
        return;
    };
    assert!(times.contains(&time), "{rule:?} at {time:?}: {times:?}");
    let following = around(times.end).filter(|it| it.end != Millis::NEVER);
    assert!(following.is_none_or(|it| it.start == times.end), "{rule:?}");
    assert_eq!(around(Millis(times.end.0 - 1)), Some(times), "{rule:?}");
}
