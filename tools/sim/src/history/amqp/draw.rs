//! The AMQP topology of a run, generated from its seed.

use tanda_model::settings::Values;

use crate::random::Random;

/// The exchanges of every run with AMQP clients: name and kind.
pub(crate) const EXCHANGES: [(&str, &str); 3] = [
    ("ex.direct", "direct"),
    ("ex.fanout", "fanout"),
    ("ex.topic", "topic"),
];

/// Additional exchanges in some runs: a headers exchange with its chain of alternates, and two
/// that select one queue. The delayed one routes as `x-consistent-hash`.
const MORE_EXCHANGES: [(&str, &str); 5] = [
    ("ex.headers", "headers"),
    ("ex.entry", "direct"),
    ("ex.alt", "fanout"),
    ("ex.hash", "x-delayed-message"),
    ("ex.random", "x-local-random"),
];

const SELECTING_BINDINGS: [Option<(&str, &str)>; 4] = [
    Some(("ex.hash", "1")),
    Some(("ex.hash", "3")),
    Some(("ex.random", "")),
    None,
];

/// Every exchange that a run may have.
pub(crate) fn exchanges(has_more: bool) -> impl Iterator<Item = &'static str> {
    let more = MORE_EXCHANGES.iter().filter(move |_| has_more);
    EXCHANGES.iter().chain(more).map(|(name, _)| *name)
}

/// The kind of an exchange.
pub(crate) fn kind_of(exchange: &str) -> &'static str {
    let mut all = EXCHANGES.iter().chain(&MORE_EXCHANGES);
    let found = all.find(|(name, _)| *name == exchange);
    found.map_or("", |(_, kind)| kind)
}

/// The alternate exchange of `exchange`.
pub(crate) fn alternate_of(exchange: &str) -> Option<&'static str> {
    match exchange {
        "ex.headers" => Some("ex.entry"),
        "ex.entry" => Some("ex.alt"),
        _ => None,
    }
}

/// The overflow behaviour of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Overflow {
    DropHead,
    Reject,
    /// Rejected and dead-lettered.
    RejectDead,
}

/// What happens to messages in a queue's dead-letter queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dead {
    /// They stay in the dead-letter queue.
    Stay,
    /// They return to the source queue after this many milliseconds.
    Return(u64),
}

impl Dead {
    /// In this mode the dead-letter queue holds one message, so most must wait in the source queue.
    pub(crate) const fn is_at_least_once(self) -> bool {
        matches!(self, Self::Return(ms) if ms % 2 == 0)
    }
}

/// The settings of a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct QueueDraw {
    pub(crate) durable: bool,
    pub(crate) ttl_ms: Option<u64>,
    pub(crate) max_length: Option<(u64, Overflow)>,
    /// Has the same overflow behaviour as `max_length` if both are set.
    pub(crate) max_bytes: Option<(u64, Overflow)>,
    pub(crate) dead: Option<Dead>,
    /// The dead-letter routing key on the default exchange.
    pub(crate) dead_key: Option<String>,
    pub(crate) delivery_limit: Option<u32>,
    pub(crate) max_priority: Option<u8>,
    pub(crate) single_active: bool,
    /// A consumer that holds a message this long loses it and is cancelled.
    pub(crate) ack_timeout_ms: Option<u64>,
    /// Messages may vanish at any time, through a purge or a no-ack consumer.
    pub(crate) is_lossy: bool,
    /// Clients repeatedly create and delete the queue.
    pub(crate) is_scratch: bool,
    pub(crate) exclusive: bool,
    pub(crate) auto_delete: bool,
    /// The queue is deleted after being unused for this long.
    pub(crate) expires_ms: Option<u64>,
    /// The dead-letter queue is ephemeral, so dead letters may be lost.
    pub(crate) dead_may_go: bool,
    /// The arguments, if the queue has another type or gets settings from a policy.
    pub(crate) declared: Option<Values>,
    /// The queue's creator is not a declaration, and does not count as one.
    pub(crate) stores_no_args: bool,
}

impl QueueDraw {
    fn draw(random: &mut Random) -> Self {
        let dead = match random.below(6) {
            0 | 1 => Some(Dead::Stay),
            2 => Some(Dead::Return(random.between(20, 500))),
            _ => None,
        };
        // The broker drops messages in a dead-letter cycle that has no rejection.
        let is_circle = matches!(dead, Some(Dead::Return(_)));
        let ttl_ms = random.one_in(6).then(|| random.between(50, 5_000));
        let max_length = random.one_in(5).then(|| {
            let overflow = [Overflow::DropHead, Overflow::Reject];
            let overflow = random.pick(&overflow).copied();
            let most = random.between(1, 12);
            (most, overflow.unwrap_or(Overflow::Reject))
        });
        let limit = u32::try_from(random.between(1, 4)).unwrap_or(1);
        let has_limit = dead == Some(Dead::Stay) && random.one_in(3);
        Self {
            durable: random.percent(85),
            ttl_ms: ttl_ms.filter(|_| !is_circle),
            max_length: max_length.filter(|_| !is_circle),
            dead,
            delivery_limit: has_limit.then_some(limit),
            max_priority: random.one_in(6).then_some(5),
            single_active: random.one_in(6),
            is_lossy: random.one_in(6),
            ..Self::default()
        }
    }

    /// Adds the policies that only some runs use.
    fn draw_more(&mut self, random: &mut Random) {
        let is_circle = matches!(self.dead, Some(Dead::Return(_)));
        if random.one_in(3) && !is_circle {
            let overflow = [Overflow::DropHead, Overflow::Reject];
            let drawn = random.pick(&overflow).copied();
            let overflow = self.max_length.map(|(_, overflow)| overflow).or(drawn);
            let most = random.between(60, 1_500);
            self.max_bytes = overflow.map(|overflow| (most, overflow));
        }
        if self.dead == Some(Dead::Stay) && random.one_in(2) {
            for limit in [&mut self.max_length, &mut self.max_bytes] {
                if let Some((_, overflow @ Overflow::Reject)) = limit {
                    *overflow = Overflow::RejectDead;
                }
            }
        }
        self.ack_timeout_ms = random.one_in(4).then(|| random.between(300, 5_000));
    }

    /// The settings of the dead-letter queue of `name`.
    pub(super) fn of_dead(name: &str, durable: bool, dead: Dead) -> Self {
        let mut draw = Self {
            durable,
            ..Self::default()
        };
        if let Dead::Return(ms) = dead {
            draw.ttl_ms = Some(ms);
            draw.dead_key = Some(name.to_owned());
        }
        if dead.is_at_least_once() {
            draw.max_length = Some((1, Overflow::Reject));
        }
        draw
    }

    /// The overflow behaviour, if the queue has a limit.
    pub(crate) fn overflow(&self) -> Option<Overflow> {
        let limits = [self.max_length, self.max_bytes];
        limits
            .into_iter()
            .flatten()
            .map(|(_, overflow)| overflow)
            .next()
    }

    /// Whether the queue has a permanent dead-letter queue.
    pub(crate) const fn keeps_dead(&self) -> bool {
        self.dead_key.is_some() && !self.dead_may_go
    }

    /// Whether a message may be dropped without an acknowledgement or dead-lettering.
    pub(crate) fn drops(&self) -> bool {
        let drops_head = self.overflow() == Some(Overflow::DropHead);
        self.is_lossy || !self.keeps_dead() && (self.ttl_ms.is_some() || drops_head)
    }

    /// Whether the queue is exclusive, auto-delete or expiring.
    pub(crate) const fn is_ephemeral(&self) -> bool {
        self.exclusive || self.auto_delete || self.expires_ms.is_some()
    }

    /// Whether the queue may be deleted and recreated at any time.
    pub(crate) const fn is_temporary(&self) -> bool {
        self.is_scratch || self.is_ephemeral()
    }
}

/// A binding, either permanent or repeatedly added and removed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BindingDraw {
    pub(crate) exchange: &'static str,
    pub(crate) key: &'static str,
    /// The destination queue or exchange.
    pub(crate) queue: String,
    pub(crate) to_exchange: bool,
    /// The header match, for a headers exchange.
    pub(crate) asks: Option<HeaderMatch>,
    pub(crate) is_temporary: bool,
}

impl BindingDraw {
    /// Whether the broker treats both as the same binding.
    fn is_as(&self, other: &Self) -> bool {
        let of = |it: &Self| (it.exchange, it.key, it.queue.clone(), it.asks);
        of(self) == of(other)
    }
}

/// The match arguments of a headers binding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HeaderMatch {
    /// `x-match`.
    pub(crate) mode: &'static str,
    /// Header names and values. Without a value, the header only has to be present.
    pub(crate) pairs: &'static [(&'static str, Option<&'static str>)],
}

const HEADER_MATCHES: [HeaderMatch; 8] = [
    asks("all", &[("h", Some("a"))]),
    asks("any", &[("g", Some("b")), ("h", Some("a"))]),
    asks("all", &[("g", Some("b")), ("h", Some("a"))]),
    asks("all", &[]),
    asks("any", &[]),
    asks("all", &[("g", None)]),
    asks("all-with-x", &[("h", Some("b")), ("x-k", Some("1"))]),
    asks("any-with-x", &[("h", Some("c")), ("x-k", Some("1"))]),
];

const fn asks(
    mode: &'static str,
    pairs: &'static [(&'static str, Option<&'static str>)],
) -> HeaderMatch {
    HeaderMatch { mode, pairs }
}

/// The headers of a message, by its tag.
pub(crate) fn headers_of(tag: usize) -> impl Iterator<Item = (&'static str, &'static str)> {
    let pick = |at: usize, values: &[Option<&'static str>]| values.get(at % values.len()).copied();
    let all = [
        ("h", pick(tag, &[None, Some("a"), Some("b")])),
        ("g", pick(tag / 3, &[None, Some("b"), Some("c")])),
        ("x-k", pick(tag / 9, &[None, Some("1")])),
    ];
    all.into_iter()
        .filter_map(|(name, value)| Some((name, value??)))
}

/// The routing keys of published messages.
pub(crate) const ROUTING_KEYS: [&str; 7] = ["k0", "k1", "a", "a.b", "a.b.c", "b", ""];
const TOPIC_PATTERNS: [&str; 6] = ["a.*", "a.#", "#", "*.b", "a.b", "#.b.*"];

/// Generates the names and settings of all queues.
pub(crate) fn queues(random: &mut Random) -> Vec<(String, QueueDraw)> {
    let mut queues = Vec::new();
    for number in 0..random.between(1, 4) {
        let name = format!("amqp-{number}");
        let mut draw = QueueDraw::draw(random);
        if let Some(dead) = draw.dead {
            let target = format!("{name}.dead");
            draw.dead_key = Some(target.clone());
            queues.push((target, QueueDraw::of_dead(&name, draw.durable, dead)));
        }
        queues.push((name, draw));
    }
    if random.one_in(2) {
        let draw = QueueDraw {
            durable: random.one_in(2),
            is_lossy: true,
            is_scratch: true,
            ..QueueDraw::default()
        };
        queues.push(("amqp-scratch".to_owned(), draw));
    }
    queues
}

/// Generates bindings to all queues except dead-letter and scratch queues.
pub(crate) fn bindings(random: &mut Random, queues: &[(String, QueueDraw)]) -> Vec<BindingDraw> {
    let mut bindings = Vec::new();
    for (name, draw) in queues {
        if draw.is_scratch || name.ends_with(".dead") {
            continue;
        }
        for (exchange, kind) in EXCHANGES {
            let key = match kind {
                "direct" => *random.pick(&["k0", "k1"]).unwrap_or(&"k0"),
                "topic" => random.pick(&TOPIC_PATTERNS).copied().unwrap_or("#"),
                _ => "",
            };
            let is_temporary = random.one_in(4);
            if random.percent(60) {
                bindings.push(BindingDraw {
                    exchange,
                    key,
                    queue: name.clone(),
                    to_exchange: false,
                    asks: None,
                    is_temporary,
                });
            }
        }
    }
    bindings
}

/// Adds more queue policies, header bindings and exchange-to-exchange bindings, including cycles.
pub(crate) fn more(
    random: &mut Random,
    queues: &mut [(String, QueueDraw)],
    bindings: &mut Vec<BindingDraw>,
) {
    let mut add = |exchange, key, queue: &str, asks, random: &mut Random| {
        let binding = BindingDraw {
            exchange,
            key,
            queue: queue.to_owned(),
            to_exchange: queue.starts_with("ex."),
            asks,
            is_temporary: random.one_in(3),
        };
        if !bindings.iter().any(|other| other.is_as(&binding)) {
            bindings.push(binding);
        }
    };
    for (name, draw) in queues {
        if draw.is_scratch || name.ends_with(".dead") {
            continue;
        }
        draw.draw_more(random);
        for _ in 0..random.below(3) {
            let asks = random.pick(&HEADER_MATCHES).copied();
            add("ex.headers", "", name, asks, random);
        }
        if random.one_in(2) {
            let key = random.pick(&["k0", "k1"]).copied().unwrap_or("k0");
            add("ex.entry", key, name, None, random);
        }
        if random.one_in(2) {
            add("ex.alt", "", name, None, random);
        }
        if let Some(Some((exchange, key))) = random.pick(&SELECTING_BINDINGS) {
            add(exchange, key, name, None, random);
        }
    }
    let between = [
        ("ex.entry", "a.b", "ex.topic"),
        ("ex.entry", "b", "ex.headers"),
        ("ex.alt", "", "ex.direct"),
        ("ex.fanout", "", "ex.entry"),
        ("ex.topic", "a.#", "ex.entry"),
        ("ex.topic", "*.b", "ex.fanout"),
        ("ex.direct", "k1", "ex.alt"),
    ];
    for (exchange, key, to) in between {
        if random.one_in(3) {
            add(exchange, key, to, None, random);
        }
    }
}
