//! The occurrences of schedules, and the checks of their rules and messages.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZoneDatabase;
use tanda_model::Millis;
use tanda_model::schedule::{
    CATCH_UP_MS_DEFAULT, Calendar, MESSAGE_BYTES_MAX, NAME_HEADER, Rule, ScheduleSpec,
    ScheduledMessage,
};

const MINUTE_MS: u64 = 60_000;

fn cron(pattern: &str, time_zone: &str) -> Rule {
    Rule::cron(pattern.into(), time_zone.into())
}

fn spec(rule: Rule) -> ScheduleSpec {
    ScheduleSpec {
        rule,
        spread_ms: 0,
        catch_up_ms: CATCH_UP_MS_DEFAULT,
        id_header: None,
        message: ScheduledMessage::default(),
    }
}

fn at(text: &str) -> Millis {
    let time: Timestamp = text.parse().unwrap();
    Millis(time.as_millisecond().cast_unsigned())
}

type Matches = fn(DateTime) -> bool;

/// Goes through every minute. A wildcard pattern runs whenever the local time matches. A fixed
/// time runs when the local time first reaches or passes it.
fn reference(zone: &str, from: Millis, is_fixed: bool, matches: Matches) -> Vec<Millis> {
    let zone = TimeZoneDatabase::bundled().get(zone).unwrap();
    let local = |it: Millis| zone.to_datetime(Timestamp::from_millisecond(it.0 as i64).unwrap());
    let (mut reached, mut found) = (local(from), Vec::new());
    for time in (1..4 * 24 * 60).map(|it| from.after_ms(it * MINUTE_MS)) {
        let mut is_due = !is_fixed && matches(local(time));
        while reached < local(time) {
            reached += jiff::SignedDuration::from_mins(1);
            is_due |= is_fixed && matches(reached);
        }
        found.extend(is_due.then_some(time));
    }
    found
}

#[test]
fn occurrences_around_daylight_saving_match_a_reference() {
    let patterns: [(&str, bool, Matches); 10] = [
        ("30 2 * * *", true, |it| (it.hour(), it.minute()) == (2, 30)),
        ("15 2 * * *", true, |it| (it.hour(), it.minute()) == (2, 15)),
        ("45 1 * * *", true, |it| (it.hour(), it.minute()) == (1, 45)),
        ("@daily", true, |it| (it.hour(), it.minute()) == (0, 0)),
        ("30 23 * * *", true, |it| {
            (it.hour(), it.minute()) == (23, 30)
        }),
        ("0,30 0-3 * * *", true, |it| {
            it.hour() <= 3 && it.minute() % 30 == 0
        }),
        ("10 0,2 * * sun", true, |it| {
            it.weekday() == jiff::civil::Weekday::Sunday
                && [(0, 10), (2, 10)].contains(&(it.hour(), it.minute()))
        }),
        ("*/15 * * * *", false, |it| it.minute() % 15 == 0),
        ("0 * * * *", false, |it| it.minute() == 0),
        ("*/20 0,1,2,23 * * *", false, |it| {
            it.minute() % 20 == 0 && [0, 1, 2, 23].contains(&it.hour())
        }),
    ];
    for (zone, day) in [
        ("Europe/Berlin", "2026-03-27"),
        ("Europe/Berlin", "2026-10-23"),
        ("Australia/Lord_Howe", "2026-04-03"),
        ("Australia/Lord_Howe", "2026-10-02"),
        ("America/Santiago", "2026-04-03"),
        ("America/Santiago", "2026-09-04"),
    ] {
        let from = at(&format!("{day}T00:00Z"));
        let offset = |it: Millis| {
            let zone = TimeZoneDatabase::bundled().get(zone).unwrap();
            zone.to_offset(Timestamp::from_millisecond(it.0 as i64).unwrap())
        };
        assert_ne!(
            offset(from),
            offset(from.after_ms(3 * 86_400_000)),
            "{zone}"
        );
        for (pattern, is_fixed, matches) in patterns {
            let expected = reference(zone, from, is_fixed, matches);
            let rule = cron(pattern, zone);
            let found: Vec<_> = (spec(rule.clone()).times_after("a", from))
                .take(expected.len())
                .collect();
            assert_eq!(found, expected, "{pattern} in {zone} from {day}");
            // After downtime, the search begins anywhere between two occurrences.
            for pair in expected.windows(2) {
                let times = (pair[0].0..pair[1].0).step_by(420_001);
                for time in times.chain([pair[1].0 - 1]) {
                    let found = Calendar::new(&rule).unwrap().around(Millis(time), 0);
                    assert_eq!(found, pair[0]..pair[1], "{pattern} in {zone} at {time}");
                }
            }
        }
    }
}

#[test]
fn either_restricted_day_field_matches() {
    let spec = spec(cron("0 0 13 * fri", "UTC"));
    let found: Vec<_> = (spec.times_after("a", at("2027-01-07T00:00Z")).take(3)).collect();
    let expected = ["08", "13", "15"].map(|day| at(&format!("2027-01-{day}T00:00Z")));
    assert_eq!(found, expected);
}

#[test]
fn a_day_field_that_starts_with_a_star_needs_both_to_match() {
    let times = |rule: &Rule, count| {
        Vec::from_iter(
            spec(rule.clone())
                .times_after("a", at("2027-01-01T00:00Z"))
                .take(count),
        )
    };
    for (pattern, days) in [
        ("0 0 */1 * mon", ["2027-01-04", "2027-01-11"]),
        ("0 0 */2 * mon", ["2027-01-11", "2027-01-25"]),
        ("0 0 */10,18 * mon", ["2027-01-11", "2027-01-18"]),
        ("0 0 15 */1 */1", ["2027-01-15", "2027-02-15"]),
        ("0 0 1-7 * */7", ["2027-01-03", "2027-02-07"]),
        ("0 0 */2 * */3", ["2027-01-03", "2027-01-09"]),
        ("0 0 29 2 */7", ["2032-02-29", "2060-02-29"]),
    ] {
        let rule = cron(pattern, "UTC");
        let expected = days.map(|day| at(&format!("{day}T00:00Z")));
        assert_eq!(times(&rule, 2), expected, "{pattern}");
        let around = Calendar::new(&rule)
            .unwrap()
            .around(Millis(expected[1].0 - 1), 0);
        assert_eq!(around, expected[0]..expected[1], "{pattern}");
        assert!(rule.warnings().is_empty(), "{pattern}");

        let rule = Rule::Cron {
            pattern: pattern.to_owned(),
            time_zone: "UTC".to_owned(),
        };
        assert_ne!(times(&rule, 2), expected, "{pattern}");
        let equivalent = rule.equivalent_pattern().unwrap();
        assert_eq!(times(&cron(&equivalent, "UTC"), 40), times(&rule, 40));
        assert!(rule.warnings()[0].contains(&equivalent));
    }
    for pattern in ["0 0 */2 * *", "0 0 ? * */2", "0 0 4,*/2 * mon", "@daily"] {
        assert!(
            matches!(cron(pattern, "UTC"), Rule::Cron { .. }),
            "{pattern}"
        );
    }
}

#[test]
fn a_pattern_that_would_run_at_other_times_is_refused() {
    for (pattern, cause) in [
        ("*/90 * * * *", "60 values of the minute"),
        ("5,10-59/90 * * * *", "\"10-59/90\""),
        ("0 */48 * * *", "24 values of the hour"),
        ("0 0 */45 * *", "day of month"),
        ("0 0 1 */18 *", "12 values of the month"),
        ("0 0 * * */14", "day of week"),
        ("0 9 1-7 * tue", "\"0 9 * * tue#1\""),
        ("0 9 8-14 1 5", "\"0 9 * 1 fri#2\""),
        ("0 9 22,23-28 * SUN", "sun#4"),
        ("0 9 1,2,3,4,5,6,7 * 7", "sun#1"),
    ] {
        let rule = cron(pattern, "UTC");
        let error = Calendar::check(&rule, at("2027-01-01T00:00Z")).unwrap_err();
        assert!(error.contains(cause), "{pattern}: {error}");
        // A stored schedule continues.
        assert!(
            spec(rule.clone())
                .times_after("a", at("2027-01-01T00:00Z"))
                .next()
                .is_some()
        );
        assert_eq!(rule.warnings(), [error]);
    }
}

#[test]
fn a_misleading_pattern_is_accepted_with_a_warning() {
    for (pattern, cause) in [
        ("0 9 * * tue#1", ""),
        ("0 9 1-7 * *", ""),
        ("0 9 1-7 * */7", ""),
        ("0 9 1-8 * tue", ""),
        ("0 9 1-7 * mon,tue", ""),
        ("0 9 1,15 * 5", ""),
        ("15 10 ? * 6L", "mean Friday"),
        ("15 10 ? * 2-6", "mean Monday"),
        ("15 10 ? * 7#1", "mean Saturday"),
        ("*/60 */24 * * 1-5", ""),
        ("0 0 * * 5L", ""),
        ("0 0 ? * friL,mon#2", ""),
        ("0 0 ? * 0-4", ""),
        ("0 0 ? * */2", ""),
    ] {
        let rule = cron(pattern, "UTC");
        Calendar::check(&rule, at("2027-01-01T00:00Z")).unwrap();
        let text = rule.warnings().concat();
        assert_eq!(text.is_empty(), cause.is_empty(), "{pattern}: {text}");
        assert!(text.contains(cause), "{pattern}: {text}");
    }
}

#[test]
fn a_spread_is_a_constant_delay_that_depends_only_on_the_name() {
    let spec = ScheduleSpec {
        spread_ms: 60_000,
        ..spec(Rule::Every(10_000))
    };
    // The first eight bytes of the SHA-256 hash of "abc".
    let delay_ms = 0xba78_16bf_8f01_cfea_u64 % 60_000;
    assert_eq!(spec.delay_ms("abc"), delay_ms);
    let found: Vec<_> = spec.times_after("abc", Millis(1_000_000)).take(2).collect();
    let first = Millis(1_000_000 + delay_ms % 10_000);
    assert_eq!(found, [first, first.after_ms(10_000)]);
}

#[test]
fn a_wrong_rule_is_refused_with_its_cause() {
    for (rule, cause) in [
        (cron("0 9 * *", "UTC"), "it has 4 fields, not 5"),
        (cron("0 0 9 * * *", "UTC"), "it has 6 fields, not 5"),
        (cron("0 15 10 ? * 6L", "UTC"), "Sunday is 0"),
        (cron("0 0 30 feb */1", "UTC"), "matches no time"),
        (cron("", "UTC"), "it has 0 fields"),
        (cron("61 9 * * *", "UTC"), "\"61 9 * * *\" is invalid"),
        (cron("0 9 * * mon–fri", "UTC"), "'–' is not allowed"),
        (cron("0 9 1 * +mon", "UTC"), "'+' is not allowed"),
        (cron("*/0 * * * *", "UTC"), "is invalid"),
        (cron("@reboot", "UTC"), "not supported"),
        (cron("@often", "UTC"), "is invalid"),
        (cron("0 0 30 feb *", "UTC"), "matches no time"),
        (cron("@daily", "Europe/Bern"), "is not a time zone"),
        (cron("@daily", "Etc/Unknown"), "is not a time zone"),
        (cron("@daily", "+02:00"), "is not a time zone"),
        (Rule::Every(999), "between 1 s and 10 years, not 999 ms"),
        (Rule::Every(u64::MAX), "between 1 s and 10 years"),
    ] {
        let error = Calendar::check(&rule, at("2027-01-01T00:00Z")).unwrap_err();
        assert!(error.contains(cause), "{rule:?}: {error}");
    }
}

#[test]
fn a_wrong_message_or_name_is_refused_with_its_cause() {
    let valid = spec(Rule::Every(1_000));
    assert_eq!(valid.check("acme/daily report"), Ok(()));
    for name in ["", "..", "a\nb", &"a".repeat(256)] {
        assert!(valid.check(name).is_err(), "{name:?}");
    }
    type Change = fn(&mut ScheduleSpec);
    let changes: [(Change, &str); 6] = [
        (|it| it.catch_up_ms = 0, "catch-up must be"),
        (|it| it.id_header = Some(NAME_HEADER.into()), "ID header"),
        (
            |it| it.message.payload = vec![0; MESSAGE_BYTES_MAX + 1].into(),
            "16385 bytes",
        ),
        (|it| it.message.headers = b"\x09a"[..].into(), "are invalid"),
        (
            |it| it.message.headers = b"\x0ax-scheduleV"[..].into(),
            "\"x-schedule\"",
        ),
        (
            |it| {
                it.id_header = Some("id".into());
                it.message.headers = b"\x02idV"[..].into();
            },
            "\"id\"",
        ),
    ];
    for (change, cause) in changes {
        let mut spec = valid.clone();
        change(&mut spec);
        let error = spec.check("a").unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}
