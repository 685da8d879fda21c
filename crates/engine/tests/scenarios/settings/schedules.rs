//! Schedules: each occurrence is stored once, whatever happens to the broker or its clock.

use std::collections::BTreeSet;

use tanda_model::manage::schedules::ScheduleAction::{self, Delete, Pause, Resume, Show};
use tanda_model::manage::schedules::{
    ListSchedules, OnSchedule, RunSchedule, ScheduleError, ScheduleReport, SetOutcome,
    SetOwnSchedule,
};
use tanda_model::schedule::{Miss, MissCause, Rule, ScheduleSpec};
use tanda_model::{Content, EngineConfig, Form, Millis, PublishError, WallOffset};
use tanda_wire::amqp::{ShortStr, TableWriter, Value};

use super::{VHOST, scripted};
use crate::harness::Harness;
use crate::harness::build::{self, every};
use crate::scenarios::broker::{Broker, CLIENT, job};

const HOUR_MS: u64 = 3_600_000;
const YEAR_MS: u64 = 365 * 24 * HOUR_MS;

impl Broker {
    fn set(&mut self, name: &str, spec: ScheduleSpec) -> Result<SetOutcome, ScheduleError> {
        self.call(build::set_schedule("jobs", name, spec))
            .map(|it| it.0)
    }

    fn on(&mut self, name: &str, action: ScheduleAction) -> Result<ScheduleReport, ScheduleError> {
        let request = OnSchedule {
            vhost: VHOST,
            queue: "jobs".to_owned(),
            name: name.to_owned(),
            action,
        };
        self.call(request).map(|it| *it)
    }

    fn miss(&mut self) -> Option<MissCause> {
        let miss = self.on("s", Show).unwrap().progress.miss;
        assert_eq!(
            self.work().stats.missed_schedules,
            u64::from(miss.is_some())
        );
        miss.map(|it| it.cause)
    }

    /// Takes all messages, and returns the values of one header.
    fn take_headers(&mut self, header: &str) -> Vec<String> {
        let mut values = Vec::new();
        while let Some(batch) = self
            .get_with(CLIENT, build::get_spec("jobs"))
            .unwrap()
            .batch
        {
            let item = batch.items[0];
            let bytes = self.h.journal.content(item.at, item.len).unwrap();
            let value = Content::new(item.form, &bytes).header(header.as_bytes());
            values.extend(value.map(|it| String::from_utf8(it.to_vec()).unwrap()));
            self.h.ack("jobs", &[item.id]);
        }
        values
    }

    /// The times of the stored occurrences, in seconds. The harness starts at 1,000.
    fn fired(&mut self) -> Vec<u64> {
        let times = self.take_headers("x-scheduled-at").into_iter();
        times.map(|it| it.parse::<u64>().unwrap() / 1_000).collect()
    }

    fn set_clock(&mut self, offset_ms: i64) {
        (self.h.engine.conditions()).set_wall_offset(WallOffset(offset_ms));
        self.run();
    }
}

fn with_schedule(settings: &str, spec: ScheduleSpec) -> Broker {
    let mut b = Broker::with_settings(settings);
    assert_eq!(b.set("s", spec), Ok(SetOutcome::Created));
    b
}

#[test]
fn a_message_has_the_fields_of_its_schedule_and_a_new_id() {
    let mut spec = every(10_000);
    spec.id_header = Some("id".to_owned());
    spec.message.fairness_key = "acme".to_owned();
    spec.message.headers = b"\x04taskS\0\0\0\x03sum"[..].into();
    spec.message.payload = "[1]".into();
    let mut b = with_schedule("", spec);
    b.advance(9_999);
    assert_eq!(b.h.engine.next_deadline(), Some(Millis(1_010_000)));
    b.advance(1);
    let batch = b.get_with(CLIENT, build::get_spec("jobs")).unwrap().batch;
    let (batch, item) = batch.map(|it| (it.clone(), it.items[0])).unwrap();
    let bytes = b.h.journal.content(item.at, item.len).unwrap();
    let content = Content::new(Form::Amqp, &bytes);
    assert_eq!(content.payload().unwrap(), b"[1]");
    assert_eq!(item.fairness_key.of(&batch.keys), b"acme");
    for (name, value) in [("task", "sum"), ("x-schedule", "s")] {
        assert_eq!(content.header(name.as_bytes()).unwrap(), value.as_bytes());
    }
    b.h.ack("jobs", &[item.id]);
    for _ in 0..3 {
        b.restart(0);
        b.advance(20_000);
    }
    assert_eq!(BTreeSet::from_iter(b.take_headers("id")).len(), 6);
}

#[test]
fn only_its_owner_replaces_a_schedule() {
    let spec = |[tenant, job, application]: [&str; 3]| {
        let mut headers = Vec::new();
        let mut table = TableWriter::new(&mut headers);
        for (name, text) in [("tanda-job", job), ("tanda-application", application)] {
            table.value(ShortStr::clip(name), &Value::text(text));
        }
        let mut spec = every(10_000);
        spec.message.fairness_key = tenant.to_owned();
        spec.message.headers = headers.into();
        spec
    };
    for (old, new, is_replaced) in [
        (["acme", "a", ""], ["acme", "a", "shop"], true),
        (["", "a", ""], ["acme", "a", ""], true),
        (["acme", "former", ""], ["acme", "a", ""], true),
        (["acme", "a", "shop"], ["globex", "b", "shop"], true),
        (["acme", "a", ""], ["globex", "a", ""], false),
        (["acme", "", ""], ["", "", ""], false),
        (["acme", "former", ""], ["globex", "a", ""], false),
        (["", "a", ""], ["", "b", ""], false),
        (["", "", ""], ["", "a", ""], false),
        (["acme", "a", "shop"], ["acme", "b", "blog"], false),
    ] {
        let mut b = with_schedule("", spec(old));
        let result = b.call(SetOwnSchedule {
            set: build::set_schedule("jobs", "s", spec(new)),
            former_jobs: vec!["former".to_owned()],
        });
        let is_taken = matches!(result, Err(ScheduleError::Taken(it)) if it.tenant == old[0]);
        assert_eq!(is_taken, !is_replaced, "{old:?}, {new:?}");
        let kept = spec(if is_replaced { new } else { old });
        assert_eq!(b.on("s", Show).unwrap().spec, kept);
    }
}

#[test]
fn a_crash_after_any_record_stores_each_occurrence_once() {
    let mut b = with_schedule("", every(10_000));
    b.set("t", every(10_000)).unwrap();
    let start = b.h.journal.records.len();
    b.advance(10_000);
    let records = b.h.journal.records.clone();
    for len in start..=records.len() {
        b.h.restart_from(records[..len].to_vec(), 1);
        b.run();
        assert_eq!(b.take_headers("x-schedule"), ["s", "t"]);
    }
}

#[test]
fn a_snapshot_has_the_schedules_of_its_first_moment() {
    let mut b = Broker::with_settings("");
    for n in 0..20 {
        b.set(&n.to_string(), every(1_000)).unwrap();
    }
    let from = b.h.engine.begin_snapshot(b.h.now, &b.h.journal);
    let mut snapshot = Vec::new();
    assert!(!b.h.engine.snapshot_slice(30, &mut snapshot));
    b.on("9", Delete).unwrap();
    b.set("new", every(1_000)).unwrap();
    b.advance(1_000);
    while !b.h.engine.snapshot_slice(10, &mut snapshot) {}
    let mut replica = b.h.replica(from, &snapshot, false);
    b.h.assert_replicated_by(&mut replica);
    // A backup has no log after the snapshot.
    b.h.journal.records.retain(|(at, _)| *at < from);
    b.h.restart_from_snapshot(from, &snapshot, 0);
    b.run();
    let names = BTreeSet::from_iter(b.take_headers("x-schedule"));
    assert_eq!(names, (0..20).map(|it| it.to_string()).collect());
}

#[test]
fn after_downtime_only_the_latest_occurrence_within_catch_up_is_stored() {
    let spec = ScheduleSpec {
        catch_up_ms: 3_000,
        ..every(10_000)
    };
    let mut b = with_schedule("", spec);
    b.restart(53_000);
    assert_eq!((b.fired(), b.miss()), (vec![1_050], None));
    assert_eq!(b.work().stats.schedule_misses, 1);
    b.restart(10_001);
    b.restart(0);
    assert_eq!((b.fired(), b.miss()), (vec![], Some(MissCause::Late)));
    b.advance(7_000);
    assert_eq!((b.fired(), b.miss()), (vec![1_070], None));
}

#[test]
fn a_refused_occurrence_is_retried_within_catch_up_and_blocks_no_other() {
    let mut spec = every(100_000);
    spec.catch_up_ms = 40_000;
    spec.message.fairness_key = "full".to_owned();
    let mut b = with_schedule("max-length-per-key=1", spec);
    b.set("t", every(100_000)).unwrap();
    b.send(&[job("a").key("full")]);
    b.advance(105_000);
    let refusal = b.on("s", Show).unwrap().refusal.unwrap();
    assert!(matches!(refusal.error, PublishError::Limited(_)));
    assert_eq!(b.miss(), Some(MissCause::Refused));
    assert_eq!(b.work().stats.schedule_misses, 1);
    assert_eq!(b.take_headers("x-schedule"), ["t"]);
    b.advance(5_000);
    assert_eq!((b.fired(), b.miss()), (vec![1_100], None));

    b.on("t", Delete).unwrap();
    b.h.engine.conditions().set_storage_full(true);
    b.advance(170_000);
    b.restart(0);
    let (at, cause) = (Millis(1_200_000), MissCause::Refused);
    assert_eq!(
        b.on("s", Show).unwrap().progress.miss,
        Some(Miss { at, cause })
    );
    let (vhost, queue, name) = (VHOST, "jobs".to_owned(), "s".to_owned());
    b.call(RunSchedule { vhost, queue, name }).unwrap();
    assert_eq!((b.fired(), b.miss()), (vec![1_280], None));
}

#[test]
fn setting_a_schedule_at_every_start_neither_stops_nor_doubles_it() {
    let mut b = with_schedule("", every(10_000));
    let mut changed = every(10_000);
    for n in 0..10 {
        b.h.now = b.h.now.after_ms(2_500);
        changed.message.payload = (n / 4).to_string().into();
        b.set("s", changed.clone()).unwrap();
    }
    assert_eq!(b.fired(), [1_010, 1_020]);
    b.on("s", Pause).unwrap();
    let records = b.h.journal.records.len();
    assert_eq!(b.set("s", changed), Ok(SetOutcome::Unchanged));
    assert_eq!(b.h.journal.records.len(), records);
    assert_eq!(b.set("s", every(7_000)), Ok(SetOutcome::Changed));
    b.restart(60_000);
    b.on("s", Resume).unwrap();
    b.advance(7_000);
    assert_eq!(b.fired(), [1_092]);
    b.on("s", Delete).unwrap();
    b.restart(60_000);
    assert_eq!(
        (b.fired(), b.on("s", Show)),
        (vec![], Err(ScheduleError::NotFound))
    );
}

#[test]
fn a_new_spread_neither_repeats_nor_skips_an_occurrence() {
    const DAY_MS: u64 = 24 * HOUR_MS;
    let rules = [
        Rule::Every(DAY_MS),
        Rule::cron("@daily".into(), "UTC".into()),
    ];
    for rules in [&rules[..1], &rules[..]] {
        let mut b = Broker::with_settings("");
        b.advance(2 * DAY_MS - HOUR_MS - b.now().0);
        let mut days = Vec::new();
        // The delays grow and shrink by more than the step that counts as a wrong clock.
        for (n, rule) in (0..96).zip(rules.iter().cycle()) {
            let mut spec = every(0);
            spec.rule = rule.clone();
            spec.spread_ms = n * 7 % 23 * HOUR_MS;
            b.set("s", spec).unwrap();
            b.restart(0);
            if n % 3 == 0 {
                b.on("s", Pause).unwrap();
                b.on("s", Resume).unwrap();
            }
            b.advance(2 * HOUR_MS);
            days.extend(b.fired().iter().map(|it| it * 1_000 / DAY_MS));
            assert_eq!(b.miss(), None);
        }
        assert_eq!(days, Vec::from_iter(2..10));
    }
}

#[test]
fn a_rule_that_returns_with_a_spread_repeats_no_occurrence() {
    let spread = ScheduleSpec {
        spread_ms: HOUR_MS,
        ..every(HOUR_MS)
    };
    let next = (2 * HOUR_MS + spread.delay_ms("s")) / 1_000;
    // Neither interval divides an hour, so these rules lack the stored occurrence.
    for between in [&[][..], &[7 * HOUR_MS], &[7 * HOUR_MS, 11 * HOUR_MS]] {
        for is_paused in [false, true] {
            let mut b = with_schedule("", every(HOUR_MS));
            b.advance(HOUR_MS + 1 - b.now().0);
            assert_eq!(b.fired(), [HOUR_MS / 1_000]);
            b.on("s", if is_paused { Pause } else { Show }).unwrap();
            for spec in between.iter().map(|it| every(*it)).chain([spread.clone()]) {
                b.set("s", spec).unwrap();
                b.restart(0);
            }
            b.on("s", Resume).unwrap();
            b.advance(spread.delay_ms("s"));
            assert_eq!(b.fired(), [0; 0], "{between:?}");
            b.advance(HOUR_MS);
            assert_eq!(b.fired(), [next], "{between:?}");
        }
    }
}

#[test]
fn an_occurrence_of_a_wrong_clock_delays_no_new_rule() {
    let mut b = with_schedule("", every(HOUR_MS));
    b.advance(2 * HOUR_MS);
    b.set_clock(YEAR_MS.cast_signed());
    b.set_clock(0);
    b.fired();
    let spread = ScheduleSpec {
        spread_ms: HOUR_MS,
        ..every(7_000)
    };
    b.advance(HOUR_MS / 2);
    b.set("s", spread).unwrap();
    b.advance(7_000);
    assert_eq!(b.fired().len(), 1);
}

#[test]
fn a_spread_that_moves_an_occurrence_beyond_catch_up_reports_a_miss() {
    let mut spec = every(HOUR_MS);
    spec.catch_up_ms = 1_000;
    let mut b = with_schedule("", spec.clone());
    let spread = ScheduleSpec {
        spread_ms: HOUR_MS,
        ..spec.clone()
    };
    b.set("s", spread.clone()).unwrap();
    b.advance(HOUR_MS + spread.delay_ms("s") - 1 - b.now().0);
    b.set("s", spec).unwrap();
    assert_eq!((b.fired(), b.miss()), (vec![], Some(MissCause::Late)));
}

#[test]
fn a_duplicate_occurrence_is_a_miss() {
    for settings in [
        "dedup-key=x-schedule",
        "dedup-key=fairness-key on-enqueue=v1",
    ] {
        let mut spec = every(10_000);
        spec.message.fairness_key = "acme".to_owned();
        let mut b = with_schedule(&format!("{settings} dedup-window=100"), spec);
        let tick = |b: &mut Broker| {
            b.advance(10_000);
            b.h.run_scripts();
        };
        tick(&mut b);
        tick(&mut b);
        assert_eq!(b.work().stats.schedule_misses, 1, "{settings}");
        b.restart(0);
        assert_eq!(
            (b.fired(), b.miss()),
            (vec![1_010], Some(MissCause::Duplicate))
        );
        tick(&mut b);
        assert_eq!((b.fired(), b.miss()), (vec![1_030], None));
    }
}

#[test]
fn a_message_has_the_headers_for_its_tenant_and_for_the_expiry_of_a_task() {
    for (settings, own, header, expected) in [
        ("fairness-key=tenant", "", "tenant", "acme"),
        (
            "fairness-key=tenant",
            "\x06tenantS\0\0\0\x01b",
            "tenant",
            "b",
        ),
        ("", "", "x-fairness-key", "acme"),
        ("", "\x04taskV", "expires", "1970-01-01T00:16:52.500+00:00"),
        ("ttl-header=expires", "\x04taskV", "x-schedule", "s"),
        ("", "", "expires", ""),
    ] {
        let mut spec = every(10_000);
        spec.message.fairness_key = "acme".to_owned();
        spec.message.ttl_ms = Some(2_500);
        spec.message.headers = own.into();
        let mut b = with_schedule(settings, spec);
        b.advance(10_000);
        assert_eq!(
            b.take_headers(header).concat(),
            expected,
            "{settings} {own:?}"
        );
    }
}

#[test]
fn a_stored_pattern_for_either_day_keeps_its_times_until_it_is_set_again() {
    let rule = Rule::cron("0 0 */1 * mon".into(), "UTC".into());
    let spec = ScheduleSpec { rule, ..every(0) };
    let next_day = |b: &mut Broker| {
        b.restart(0);
        b.on("s", Pause).unwrap();
        b.on("s", Resume).unwrap().progress.next.0 / (24 * HOUR_MS)
    };
    let mut b = Broker::with_settings("");
    let rule = Rule::Cron {
        pattern: "0 0 */1 * mon".into(),
        time_zone: "UTC".into(),
    };
    b.set("s", ScheduleSpec { rule, ..every(0) }).unwrap();
    assert_eq!(next_day(&mut b), 1);
    assert_eq!(b.set("s", spec), Ok(SetOutcome::Changed));
    // Day 0 is a Thursday.
    assert_eq!(next_day(&mut b), 4);
}

#[test]
fn a_clock_that_is_set_back_a_little_repeats_nothing() {
    let mut b = with_schedule("", every(10_000));
    b.advance(30_000);
    b.set_clock(-25_000);
    b.on("s", Pause).unwrap();
    b.on("s", Resume).unwrap();
    b.advance(35_000);
    assert_eq!(
        (b.fired(), b.miss()),
        (vec![1_010, 1_020, 1_030, 1_040], None)
    );
}

#[test]
fn a_clock_that_was_a_year_ahead_does_not_silence_a_schedule() {
    let rule = Rule::Cron {
        pattern: "@hourly".to_owned(),
        time_zone: "Europe/Berlin".to_owned(),
    };
    for restarts in [false, true] {
        let rule = rule.clone();
        let mut b = with_schedule("", ScheduleSpec { rule, ..every(0) });
        b.set_clock(YEAR_MS.cast_signed());
        assert_eq!(b.fired(), [YEAR_MS / 1_000]);
        match restarts {
            true => b.restart(0),
            false => b.set_clock(0),
        }
        assert_eq!((b.fired(), b.miss()), (vec![], Some(MissCause::ClockReset)));
        b.advance(HOUR_MS);
        assert_eq!((b.fired(), b.miss()), (vec![3_600], None));
    }
}

#[test]
fn a_refusal_while_the_clock_was_a_year_ahead_does_not_silence_a_schedule() {
    for stays_full in [false, true] {
        let mut b = with_schedule("max-length=1 overflow=reject-publish", every(10_000));
        b.send(&[job("a")]);
        b.set_clock(YEAR_MS.cast_signed());
        assert_eq!(b.miss(), Some(MissCause::Refused));
        if stays_full {
            b.set_clock(0);
            b.advance(15_000);
        }
        assert_eq!(b.take_all("jobs"), "a");
        b.set_clock(0);
        b.advance(10_000);
        assert_eq!(b.fired().len(), 1, "{stays_full}");
    }
}

#[test]
fn many_due_schedules_take_turns_with_another_queue_and_are_listed_in_pages() {
    let mut b = Broker::with_settings("");
    for n in 0..1_000 {
        let mut spec = every(10_000);
        spec.message.fairness_key = (n % 100).to_string();
        b.set(&format!("s{n}"), spec).unwrap();
    }
    b.h.create_plain("other");
    (b.call(build::set_schedule("other", "s", every(10_000)))).unwrap();
    b.h.now = b.h.now.after_ms(10_000);
    assert!(b.pass() && b.pass());
    let stored = |b: &mut Broker, name| match b.h.admin(build::inspect_queue(name)) {
        tanda_model::AdminReply::Inspected(it) => it.unwrap().counts.depth,
        other => panic!("{other:?}"),
    };
    assert!((256..=512).contains(&stored(&mut b, "jobs")));
    assert_eq!(stored(&mut b, "other"), 1);

    let (mut after, mut names) = (None, Vec::new());
    loop {
        let page = b.call(ListSchedules {
            vhost: VHOST,
            queue: "jobs".to_owned(),
            after,
            fairness_key: Some("7".to_owned()),
            only_missed: false,
            limit: 3,
        });
        let page = page.unwrap();
        names.extend(page.schedules.into_iter().map(|it| it.name));
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    assert_eq!((names.len(), b.counts("jobs").depth), (10, 1_000));
}

#[test]
fn a_schedule_keeps_its_queue_from_expiring_and_survives_a_purge() {
    let mut b = with_schedule("expires=1000", every(10_000));
    b.advance(15_000);
    b.admin(build::purge_queue("jobs"));
    b.advance(5_000);
    assert_eq!(b.fired(), [1_020]);
    b.advance(5_000);
    b.on("s", Delete).unwrap();
    b.advance(999);
    assert_eq!(b.on("s", Show), Err(ScheduleError::NotFound));
    b.advance(1);
    assert_eq!(b.on("s", Show), Err(ScheduleError::QueueNotFound));
}

#[test]
fn an_occurrence_passes_through_the_script_and_debounce_of_its_queue() {
    let mut b = with_schedule("on-enqueue=v1", every(10_000));
    b.advance(10_000);
    b.h.run_scripts();
    assert_eq!(b.fired(), [1_010]);
    let mut b = with_schedule("ordering-key=x-schedule debounce=0", every(10_000));
    b.advance(50_000);
    assert_eq!(b.fired(), [1_010, 1_050]);
}

#[test]
fn an_occurrence_is_refused_if_no_script_can_complete_its_ordering_key() {
    for (key, is_refused) in [
        ("header:absent", true),
        ("header:absent,fairness-key", true),
        ("attribute:a,header:absent", true),
        ("header:x-schedule,fairness-key", false),
    ] {
        let settings = format!("on-enqueue=v1 ordering-key={key} missing-ordering-key=reject");
        let mut b = with_schedule(&settings, every(10_000));
        b.advance(10_000);
        assert_eq!(b.miss(), is_refused.then_some(MissCause::Refused), "{key}");
    }
}

#[test]
fn a_queue_that_cannot_keep_a_schedule_refuses_it() {
    let mut b = scripted();
    b.h.create_plain("jobs");
    for name in ["durable=false", "auto-delete=true", "ordering-key=doc"] {
        (b.define_queue(name, &format!("dead-letter-queue=false {name}"))).unwrap();
    }
    for queue in [
        "durable=false",
        "auto-delete=true",
        "ordering-key=doc",
        "jobs.dlq",
    ] {
        let result = b.call(build::set_schedule(queue, "s", every(1_000)));
        assert!(matches!(result, Err(ScheduleError::Invalid(_))), "{queue}");
    }
}

#[test]
fn schedules_leave_memory_for_the_messages_of_their_queue() {
    let counts = [0, 1].map(|messages| {
        let mut b = Broker::over(Harness::with_config(EngineConfig {
            memory_limit_bytes: 16 << 20,
            ..EngineConfig::default()
        }));
        b.h.create_plain("jobs");
        (0..messages).for_each(|_| b.send(&[job("a")]));
        let mut spec = every(HOUR_MS);
        spec.message.payload = vec![0; 16_000].into();
        let results = (0..2_000).map(|n| b.set(&n.to_string(), spec.clone()));
        let (count, result) = results.enumerate().find(|it| it.1.is_err()).unwrap();
        assert!(matches!(result, Err(ScheduleError::NoRoom(text)) if text.contains("schedules")));
        b.send(&[job("b")]);
        count
    });
    assert!(counts[0].abs_diff(counts[1]) <= 1, "{counts:?}");
}

#[test]
fn only_a_schedule_that_names_a_weight_changes_that_of_its_key() {
    for (weight, priority, expected) in [(0, 0, 9), (0, 5, 9), (1, 0, 1), (3, 0, 3)] {
        let mut spec = every(10_000);
        spec.message.fairness_key = "acme".to_owned();
        spec.message.weight = weight;
        spec.message.priority = priority;
        let mut b = with_schedule("max-priority=9", spec);
        b.send(&[job("backlog").key("acme").weight(9)]);
        b.advance(10_000);
        b.send(&[job("copy").key("acme").header("x-schedule", "s").weight(0)]);
        for _ in 0..2 {
            let stats = b.stats("jobs");
            assert_eq!(stats.counts.ready, 3);
            assert!(
                stats.keys.iter().all(|it| it.weight == expected),
                "{stats:?}"
            );
            b.restart(0);
        }
    }
}

#[test]
fn a_schedule_that_is_created_again_with_a_spread_repeats_no_occurrence() {
    let mut b = with_schedule("", every(HOUR_MS));
    b.advance(HOUR_MS + 1 - b.now().0);
    assert_eq!(b.fired(), [HOUR_MS / 1_000]);
    b.on("s", Delete).unwrap();
    let spread = ScheduleSpec {
        spread_ms: HOUR_MS,
        ..every(HOUR_MS)
    };
    let next = 2 * HOUR_MS + spread.delay_ms("s");
    b.set("s", spread).unwrap();
    b.advance(HOUR_MS - 1);
    assert!(b.fired().is_empty());
    b.advance(next - b.now().0);
    assert_eq!(b.fired(), [next / 1_000]);
}
