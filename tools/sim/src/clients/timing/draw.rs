//! Draws the queue, the messages, the settlements and the schedules of the timing workload.

use std::collections::BTreeMap;

use tanda_model::schedule::{CATCH_UP_MS_DEFAULT, Rule, ScheduleSpec, ScheduledMessage};
use tanda_model::settings::{DebounceRule, QueueType, Setting, Values};
use tanda_model::{Form, Millis, PublishBatch, PublishItem, PublishTarget, Settlement, Span};

use crate::clients::settings::requests::{append, due_header, encode_fila, span};
use crate::history::timing::{FAILING_KEY, Message, QUEUE, TimingHistory};
use crate::history::{GROUP_HEADER, TAG_HEADER};
use crate::random::Random;
use crate::settings::{DUE_HEADER, throttle};

/// More would fill the queue for good.
const FAILING_MESSAGES_MAX: usize = 4;

/// An empty history, and the settings of its queue. Only a corrupt message becomes a dead letter.
pub(super) fn queue(random: &mut Random) -> (TimingHistory, Values) {
    use Setting as S;
    let (failures, initial_ms) = (2 + u32::from(random.one_in(2)), random.between(200, 1_500));
    let wait_ms = random.pick(&[0, 400, 400, 1_500]).copied().unwrap_or(0);
    let it = TimingHistory {
        lease_ms: random.between(2_000, 8_000),
        cooldown_after: failures,
        cooldown_initial_ms: initial_ms,
        debounce: DebounceRule {
            wait_ms,
            max_ms: wait_ms + random.below(wait_ms / 2),
        },
        created_at: None,
        messages: BTreeMap::new(),
        leases: Vec::new(),
        settlements: BTreeMap::new(),
        schedules: BTreeMap::new(),
    };
    let mut values = Values::default();
    for (setting, value) in [
        (S::QueueType, QueueType::Fila.name().into()),
        (S::MaxAttempts, 1_000.into()),
        (S::MaxLength, random.between(15, 60).into()),
        (S::Overflow, "reject-publish".into()),
        (S::VisibilityTimeout, it.lease_ms.into()),
        (S::RetryInitial, 20.into()),
        (S::RetryMax, 300.into()),
        (S::RetryJitter, random.below(100).into()),
        (S::CooldownAfter, u64::from(failures).into()),
        (S::CooldownInitial, initial_ms.into()),
        (S::CooldownMax, (2 * initial_ms).into()),
        (S::DueHeader, DUE_HEADER.into()),
        (S::OrderingKey, GROUP_HEADER.into()),
        (S::MissingOrderingKey, "unordered".into()),
        (S::Debounce, wait_ms.into()),
        (S::DebounceMax, it.debounce.max_ms.into()),
    ] {
        values.set(setting, Some(value));
    }
    for limit in [S::MaxInFlight, S::MaxInFlightPerKey] {
        values.set(limit, random.one_in(3).then(|| random.between(2, 6).into()));
    }
    values.set(
        S::Throttles,
        throttle(random, QUEUE).filter(|_| random.one_in(4)),
    );
    (it, values)
}

/// Adds up to three messages to the history. `wall` is the time of the publisher's clock. The
/// messages go to one of `groups` ordering groups, which change after every ten messages.
pub(super) fn publish(
    random: &mut Random,
    history: &mut TimingHistory,
    wall: Millis,
    groups: u64,
    is_cluster: bool,
) -> PublishBatch {
    let mut data = Vec::new();
    let target = PublishTarget::Name(append(&mut data, QUEUE));
    let items = (0..random.length(3)).map(|_| {
        let failing = history.messages.values().filter(|it| it.key == FAILING_KEY);
        let is_failing = random.one_in(4) && failing.count() < FAILING_MESSAGES_MAX;
        let key = random.pick(&["a", "a", "a", "b"]).filter(|_| !is_failing);
        let (tag, start) = (history.messages.len() as u64, data.len());
        let (text, due) = due_header(random, wall);
        // A cluster stores a transient message like any other.
        let (has_header, is_transient) = (random.one_in(4), !is_failing && random.one_in(6));
        let message = Message {
            key: key.unwrap_or(&FAILING_KEY),
            group: (!is_failing && random.percent(70)).then(|| tag / 10 + random.below(groups)),
            is_transient: is_transient && !is_cluster,
            delay_ms: random.below(2_000) * u64::from(random.one_in(8)),
            due: due.filter(|_| has_header),
            ..Message::default()
        };
        history.messages.insert(tag, message);
        let mut headers = vec![(TAG_HEADER, tag.to_string())];
        headers.extend(message.group.map(|it| (GROUP_HEADER, it.to_string())));
        headers.extend(has_header.then_some((DUE_HEADER, text)));
        encode_fila(&mut data, &headers, &[]);
        PublishItem {
            target,
            form: Form::Fila,
            content: span(start..data.len()),
            fairness_key: append(&mut data, message.key),
            delay_ms: message.delay_ms,
            transient: is_transient,
            // Otherwise an invalid due time is refused.
            ignores_queues: true,
            ..PublishItem::default()
        }
    });
    PublishBatch {
        items: items.collect(),
        data: data.into(),
        ..PublishBatch::default()
    }
}

pub(super) fn settlement(random: &mut Random, key: &str) -> Settlement {
    let error = Span::default();
    match random.below(14) {
        draw @ 0..=2 => Settlement::Postpone {
            error,
            delay_ms: random.between(1, 2_500),
            cools_key: draw == 0,
        },
        4.. if key != FAILING_KEY => Settlement::Ack,
        _ => Settlement::Fail {
            error,
            retry_after_ms: None,
        },
    }
}

pub(crate) fn schedule(random: &mut Random, version: usize) -> ScheduleSpec {
    let cron = |pattern: &str, time_zone: &str| Rule::Cron {
        pattern: pattern.to_owned(),
        time_zone: time_zone.to_owned(),
    };
    ScheduleSpec {
        rule: match random.below(10) {
            0 => cron("* * * * *", "Europe/Berlin"),
            1 => cron("*/2 * * * *", "Australia/Lord_Howe"),
            2 => Rule::Every(20_000),
            3 => Rule::CronBothDays {
                pattern: "* * */1 * mon-sat".to_owned(),
                time_zone: "UTC".to_owned(),
            },
            _ => Rule::Every(random.between(1_000, 4_000)),
        },
        spread_ms: 60_000 * u64::from(random.one_in(4)),
        catch_up_ms: if random.one_in(4) {
            1_000
        } else {
            CATCH_UP_MS_DEFAULT
        },
        id_header: random.one_in(4).then(|| "id".to_owned()),
        message: ScheduledMessage {
            fairness_key: "scheduled".to_owned(),
            payload: version.to_string().into(),
            ..ScheduledMessage::default()
        },
    }
}
