//! Draws any combination of settings from their table, with limits low enough to be reached.

use tanda_model::settings::{
    Changes, KeyValue, QueueType, Setting, SettingValue, ValueType, Values,
};
use tanda_model::{KeyKind, KeyPart};
use tanda_wire::amqp::{ShortStr, Table, TableWriter, Value};

use super::creator::is_policy_key;
use super::{Creator, EXCHANGE, Operation};
use crate::clients::SCRIPT;
use crate::history::{GROUP_HEADER, TAG_HEADER};
use crate::random::Random;

pub(crate) const TTL_HEADER: &str = "ttl";
pub(crate) const DUE_HEADER: &str = "due";
pub(crate) const PRIORITY_HEADER: &str = "priority";
/// The fairness keys that get controls; `None` is the whole queue.
pub(crate) const CONTROLLED: [Option<&str>; 5] =
    [None, Some(""), Some("0"), Some("1"), Some("script-0")];
/// The pair test and the ageing test set these themselves, so that they change no other seed.
pub(crate) const DRAWN_SEPARATELY: &[Setting] = &[
    Setting::BatchHeader,
    Setting::BatchRetention,
    Setting::CostHeader,
    Setting::MaxResults,
    Setting::MaxResultsBytes,
    Setting::ResultRetention,
    Setting::TypeHeader,
];

/// A source queue with its dead-letter targets.
#[derive(Clone, Debug)]
pub(crate) struct Family {
    pub(crate) source: String,
    pub(crate) source_type: QueueType,
    /// The automatic dead-letter queue.
    pub(crate) paired: Option<String>,
    /// An ordinary queue for dead letters.
    named: String,
    named_type: QueueType,
}

impl Family {
    /// A family, and the operations that create it. Its source has about one setting in `of`.
    pub(crate) fn draw(
        random: &mut Random,
        source: &str,
        of: u64,
    ) -> (Self, Vec<(String, Operation)>) {
        let (creator, source_type) = Creator::draw(random);
        let is_paired = creator == Creator::Fila || random.percent(60);
        let family = Self {
            source: source.to_owned(),
            source_type,
            paired: is_paired.then(|| format!("{source}.dlq")),
            named: format!("{source}.dead"),
            named_type: Creator::draw(random).1,
        };
        let mut named = Values::default();
        named.set(Setting::QueueType, Some(family.named_type.name().into()));
        named.set(Setting::DeadLetterQueue, Some(SettingValue::Flag(false)));
        named.set(Setting::MaxAttempts, Some(SettingValue::Integer(-1)));
        named.set(Setting::DeliveryLimit, Some(SettingValue::Integer(-1)));
        let mut values = family.changes(random, source, of).values();
        for limit in [Setting::MaxInFlight, Setting::MaxInFlightPerKey] {
            if random.one_in(4) {
                values.set(limit, Some(random.between(1, 4).into()));
            }
        }
        values.set(Setting::QueueType, Some(source_type.name().into()));
        let target = match is_paired {
            true => target(
                (source_type != QueueType::Fila).then_some(SettingValue::Flag(true)),
                None,
            ),
            false => family.draw_target(random, source),
        };
        for (setting, value) in target {
            values.set(setting, value);
        }
        let is_own = |it| {
            matches!(
                it,
                Setting::DeadLetterExchange | Setting::DeadLetterRoutingKey
            )
        };
        let mut all = vec![(family.named.clone(), Operation::Define(named))];
        all.extend(
            creator
                .operations(values, is_own)
                .into_iter()
                .map(|it| (source.to_owned(), it)),
        );
        for name in family.targets() {
            all.push((name.clone(), Operation::Bind));
            if random.one_in(2) {
                all.push((name.clone(), Operation::Update(cap(random))));
            }
        }
        (family, all)
    }

    /// The queues, in the order in which dead letters move.
    pub(crate) fn queues(&self) -> impl Iterator<Item = &String> {
        [&self.source].into_iter().chain(self.targets())
    }

    pub(crate) fn targets(&self) -> impl Iterator<Item = &String> {
        self.paired.iter().chain([&self.named])
    }

    pub(crate) fn pick_target(&self, random: &mut Random) -> &String {
        self.paired
            .as_ref()
            .filter(|_| random.percent(60))
            .unwrap_or(&self.named)
    }

    /// An update of one of the queues, or a new policy for it.
    pub(crate) fn draw_change(&self, random: &mut Random, name: &str) -> Operation {
        let mut changes = self.changes(random, name, 10);
        if !changes.has(Setting::DeadLetterQueue) && name == self.source && random.one_in(4) {
            changes.0.extend(self.draw_target(random, name));
        }
        let queue_type = match name {
            _ if name == self.source => self.source_type,
            _ if name == self.named => self.named_type,
            _ => QueueType::Fila,
        };
        let values = changes.values();
        let is_key = |it| {
            is_policy_key(it, queue_type)
                && (it, values.get(it))
                    != (Setting::DeadLetterQueue, Some(&SettingValue::Flag(true)))
        };
        match random.below(8) {
            0 => Operation::clear_policy(),
            1 | 2 => Operation::Policy(queue_type, values.filtered(is_key)),
            _ => Operation::Update(changes),
        }
    }

    /// Sets or resets one setting in `of`.
    pub(crate) fn changes(&self, random: &mut Random, name: &str, of: u64) -> Changes {
        let mut changes = Changes::default();
        for &setting in Setting::ALL
            .iter()
            .filter(|it| !DRAWN_SEPARATELY.contains(it))
        {
            if random.one_in(of) && (name == self.source || !setting.spec().is_source_only) {
                let is_reset = random.one_in(5) && setting != Setting::DeadLetterQueue;
                let values = self.draw_values(random, name, setting).into_iter();
                changes
                    .0
                    .extend(values.map(|it| (it.0, it.1.filter(|_| !is_reset))));
            }
        }
        changes
    }

    /// A value of the setting, and of those that depend on it. The match has no wildcard, so a new
    /// setting does not compile until it is drawn.
    fn draw_values(&self, random: &mut Random, name: &str, setting: Setting) -> Vec<Change> {
        use Setting as S;
        let value = match setting {
            // The creator sets the type, and only the pair test draws lifetimes.
            S::QueueType | S::Durable | S::AutoDelete => return Vec::new(),
            S::Expires => random.between(1 << 36, 1 << 37).into(),
            S::DeadLetterQueue => return self.draw_target(random, name),
            S::Ordering => return ordering(random),
            S::DelayedRetryType => {
                let min = (S::DelayedRetryMin, Some(random.between(1, 300).into()));
                return vec![(setting, Some(choice(random, setting))), min];
            }
            // The three arms above draw these.
            S::DeadLetterExchange
            | S::DeadLetterRoutingKey
            | S::OrderingKey
            | S::Debounce
            | S::DebounceMax
            | S::DelayedRetryMin => return Vec::new(),
            S::MessageTtl => (random.length(8_000) as u64 - 1).into(),
            S::MaxLength | S::MaxPriority | S::DefaultPriority => random.below(12).into(),
            S::MaxLengthBytes => random.below(800).into(),
            S::MaxLengthPerKey
            | S::MaxAttempts
            | S::MaxInFlight
            | S::MaxInFlightPerKey
            | S::CooldownAfter => random.between(1, 4).into(),
            S::DeliveryLimit | S::ParkDeadLetterAfter => random.below(3).into(),
            S::VisibilityTimeout | S::ConsumerTimeout | S::ReclaimGrace | S::DedupWindow => {
                random.between(20, 3_000).into()
            }
            S::RetryInitial | S::CooldownInitial => random.between(1, 300).into(),
            S::RetryMax | S::DelayedRetryMax | S::CooldownMax | S::MaxWait => {
                random.between(1_000, 3_000).into()
            }
            S::BatchHeader
            | S::BatchRetention
            | S::ResultRetention
            | S::MaxResults
            | S::MaxResultsBytes => return Vec::new(),
            S::RetryJitter => random.between(0, 100).into(),
            S::DueHeader => DUE_HEADER.into(),
            S::TtlHeader => TTL_HEADER.into(),
            S::PriorityHeader | S::CostHeader | S::TypeHeader => PRIORITY_HEADER.into(),
            S::Fairness => random.one_of(&["deliveries", "time"]).into(),
            S::FairnessKey => GROUP_HEADER.into(),
            S::DedupKey if random.one_in(4) => key(random, TAG_HEADER, KeyKind::IdempotencyKey),
            S::DedupKey => key(random, TAG_HEADER, KeyKind::Payload),
            S::Throttles => return vec![(setting, throttle(random, name))],
            S::OnEnqueue | S::OnFailure => format!("{SCRIPT} {}", random.below(3)).as_str().into(),
            S::SingleActiveConsumer
            | S::DeliveryCountHeader
            | S::NeedsConsumer
            | S::ExpectDrops
            | S::DeliveryLimitCounts
            | S::DefaultConsumerTimeout
            | S::PersistAll
            | S::RequeueBackoff
            | S::Overflow
            | S::OverflowCheck
            | S::PriorityScope
            | S::DedupDeadLetters
            | S::History
            | S::Durability
            | S::RetryBackoff
            | S::DeadLetterStrategy
            | S::DeadLetterOn
            | S::MissingOrderingKey
            | S::ScriptFailure => choice(random, setting),
        };
        vec![(setting, Some(value))]
    }

    /// A queue without a target always gets `dead-letter-queue: false`, on which the history
    /// relies.
    fn draw_target(&self, random: &mut Random, name: &str) -> Vec<Change> {
        let is_source = name == self.source;
        let is_paired = is_source && self.paired.is_some();
        let other = if is_source {
            self.pick_target(random)
        } else {
            &self.named
        };
        match random.below(8) {
            draw if draw == 0 || name == other => target(Some(SettingValue::Flag(false)), None),
            1 if is_paired && self.source_type == QueueType::Fila => target(None, None),
            1 | 2 if is_paired => target(Some(SettingValue::Flag(true)), None),
            1..=4 => target(Some(other.as_str().into()), None),
            _ => target(None, Some(other)),
        }
    }
}

type Change = (Setting, Option<SettingValue>);

fn target(queue: Option<SettingValue>, routing_key: Option<&str>) -> Vec<Change> {
    vec![
        (Setting::DeadLetterQueue, queue),
        (
            Setting::DeadLetterExchange,
            routing_key.map(|_| EXCHANGE.into()),
        ),
        (Setting::DeadLetterRoutingKey, routing_key.map(Into::into)),
    ]
}

/// Debounce needs an ordering, so they change together.
pub(crate) fn ordering(random: &mut Random) -> Vec<Change> {
    let ordering = match random.one_in(3) {
        true => "key".into(),
        false => choice(random, Setting::Ordering),
    };
    let key = (ordering == "key".into()).then(|| key(random, GROUP_HEADER, KeyKind::FairnessKey));
    let wait_ms =
        (ordering != "none".into() && random.percent(60)).then(|| random.length(1_000) as u64 - 1);
    let max_ms = wait_ms
        .filter(|_| random.one_in(2))
        .map(|it| it + random.below(2_000));
    vec![
        (Setting::Ordering, Some(ordering)),
        (Setting::OrderingKey, key),
        (Setting::Debounce, wait_ms.map(Into::into)),
        (Setting::DebounceMax, max_ms.map(Into::into)),
    ]
}

/// The parts of the ordering key, of which a queue that is one group has none. `None` if the
/// queue is unordered.
pub(crate) fn ordering_parts<'a>(
    value: impl Fn(Setting) -> Option<&'a SettingValue>,
) -> Option<Vec<KeyPart>> {
    match value(Setting::Ordering)?.as_text()? {
        "queue" => Some(Vec::new()),
        "key" => value(Setting::OrderingKey)?.to_key(),
        _ => None,
    }
}

fn cap(random: &mut Random) -> Changes {
    Changes(vec![
        (Setting::MaxLength, Some(random.between(1, 6).into())),
        (Setting::Overflow, Some(choice(random, Setting::Overflow))),
    ])
}

/// One of the setting's words, or a flag.
fn choice(random: &mut Random, setting: Setting) -> SettingValue {
    if let ValueType::Choice(words) = setting.spec().value_type {
        return random.pick(words).copied().unwrap_or_default().into();
    }
    SettingValue::Flag(random.one_in(2))
}

fn key(random: &mut Random, header: &str, other: KeyKind) -> SettingValue {
    let part = |kind, name: &str| KeyPart {
        kind,
        name: name.to_owned(),
    };
    let tenant = part(KeyKind::FairnessKey, "");
    let key = SettingValue::of_key(&match random.below(7) {
        0 | 1 => return header.into(),
        2 => vec![part(KeyKind::Attribute, TAG_HEADER)],
        3 | 4 => vec![part(other, "")],
        _ if other == KeyKind::FairnessKey => vec![tenant, part(KeyKind::Header, header)],
        _ => vec![tenant, part(other, "")],
    });
    // Requests hold a key in this form, which fixes the meaning of its parts.
    KeyValue(Setting::DedupKey, &key)
        .stored(&Values::default())
        .unwrap_or(key)
}

pub(crate) fn throttle(random: &mut Random, name: &str) -> Option<SettingValue> {
    let mut table = Vec::new();
    // A limit that is never reached lets a whole backlog start at once.
    let deliveries = match random.between(2, 7) {
        7 => 10_000,
        low => low.cast_signed(),
    };
    TableWriter::new(&mut table)
        .value(ShortStr::clip("name"), &Value::text(name))
        .value(ShortStr::clip("max_deliveries"), &Value::I64(deliveries))
        .value(ShortStr::clip("window_ms"), &Value::I64(200));
    let mut items = Vec::new();
    Value::Table(Table::new(&table).ok()?).write(&mut items);
    SettingValue::from_amqp(&SettingValue::List(items.into()).to_amqp())
}
