//! Due times in headers.

use tanda_model::content::due_time::DueTime::{self, Absent, At, Invalid};
use tanda_model::{Content, Form, Millis};

#[test]
fn a_timestamp_counts_in_seconds() {
    const NOON_S: u64 = 1_798_718_400;
    let noon = |ms: u64| At(Millis(NOON_S * 1_000 + ms));
    let read = |form, name, head: &[u8], number: u64| {
        let len = u32::try_from(head.len() + 8).unwrap().to_be_bytes();
        let bytes = [&[0, 0][..], &len, head, &number.to_be_bytes(), &[0; 4]].concat();
        DueTime::of_header(Content::new(form, &bytes), name)
    };
    let timestamp = |it| read(Form::Amqp, "at", b"\x20\0\0\0\0\x0c\x02atT", it);
    assert_eq!(timestamp(NOON_S), noon(0));
    assert_eq!(timestamp(NOON_S * 1_000 + 5), noon(5));
    assert_eq!(timestamp(253_402_300_799), At(Millis(253_402_300_799_000)));
    assert_eq!(timestamp(u64::MAX), Invalid);
    assert_eq!(
        read(Form::Amqp, "at", b"\x20\0\0\0\0\x0c\x02atl", NOON_S),
        noon(0)
    );
    assert_eq!(
        read(Form::Amqp, "amqp.timestamp", b"\0\x40", NOON_S),
        noon(0)
    );
    let head = b"\0\0\0\x01\x80\x81\xa2at\xd7\xff";
    assert_eq!(
        read(Form::Fire, "at", head, (250_000_000 << 34) | NOON_S),
        noon(250)
    );
}

#[test]
fn a_text_is_iso_8601_seconds_or_milliseconds() {
    let noon = |ms: u64| At(Millis(1_798_718_400_000 + ms));
    for (text, expected) in [
        ("2026-12-31T12:00:00Z", noon(0)),
        ("2026-12-31T13:00:00.000001+01:00", noon(1)),
        (" 2026-12-31 12:00:00.25+00:00 ", noon(250)),
        ("1798718400000", noon(0)),
        ("1798718400000.2", noon(1)),
        ("1969-01-01T00:00:00Z", At(Millis(0))),
        ("-5", At(Millis(0))),
        ("", Absent),
        ("null", Absent),
        ("2026-12-31T12:00:00", noon(0)),
        ("2026-12-31 12:00:00.000001", noon(1)),
        ("2026-12-31T12:00:00.2500000000Z", noon(250)),
        ("2026-12-31T12:00Z", noon(0)),
        ("2026-12-31T13:00:00,5+0100", noon(500)),
        ("2026-12-31 07:00:00-05", noon(0)),
        ("20261231T120000Z", noon(0)),
        ("2026-12-31T13:00[Europe/Berlin]", noon(0)),
        ("2026-12-31T14:00+02:00[Europe/Berlin]", noon(0)),
        ("2027-01-01", noon(43_200_000)),
        ("20270101", noon(43_200_000)),
        (
            "9999-12-31T23:59:59.999999",
            At(Millis(253_402_300_800_000)),
        ),
        ("2026-12-31T13:00[Europe/Bern]", Invalid),
        ("2026-02-30", Invalid),
        ("12:00", Invalid),
        ("1798718400", noon(0)),
        ("1798718400.25", noon(250)),
        ("1798718400000000", Invalid),
        ("NaN", Invalid),
        ("tomorrow", Invalid),
    ] {
        assert_eq!(DueTime::parse(text.as_bytes()), expected, "{text}");
    }
    assert_eq!(DueTime::parse(b"\xff"), Invalid);
}
