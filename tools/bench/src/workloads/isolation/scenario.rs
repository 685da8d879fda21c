//! The loads of the `isolation` workload.

use std::time::Duration;

/// What one tenant does to the broker.
#[derive(Debug, Clone, Copy)]
pub(super) struct Scenario {
    pub(super) name: &'static str,
    pub(super) messages: u64,
    /// At least 8; a body starts with the message's number.
    pub(super) body_bytes: usize,
    pub(super) is_persistent: bool,
    pub(super) header: Header,
    /// The shortest delay of a delayed message.
    pub(super) delay: Duration,
    /// Every queue gets every message.
    pub(super) queues: u32,
    pub(super) consumers: Consumers,
}

/// The header that each message has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Header {
    None,
    EqualDelay,
    /// Up to half as long again as the shortest delay.
    RandomDelay,
    /// Messages go to this many ordering groups in turn.
    Groups(u64),
}

/// Consumers that read without a prefetch limit and never acknowledge. Each has its own connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Consumers {
    None,
    /// This many share the backlog of one queue.
    Competing(u32),
    /// One waits on each queue before the first message is published.
    OnePerQueue,
}

/// Small persistent messages to one queue without consumers.
pub(super) const BACKLOG: Scenario = Scenario {
    name: "",
    messages: 20_000_000,
    body_bytes: 32,
    is_persistent: true,
    header: Header::None,
    delay: Duration::from_secs(3600),
    queues: 1,
    consumers: Consumers::None,
};

const fn transient(name: &'static str, body_bytes: usize) -> Scenario {
    Scenario {
        name,
        messages: (2 << 30) / body_bytes as u64,
        body_bytes,
        is_persistent: false,
        ..BACKLOG
    }
}

const fn with_header(name: &'static str, header: Header) -> Scenario {
    Scenario {
        name,
        header,
        ..BACKLOG
    }
}

const LARGE: Scenario = Scenario {
    name: "large message, persistent",
    messages: 1,
    body_bytes: 50 << 20,
    queues: 100,
    consumers: Consumers::OnePerQueue,
    ..BACKLOG
};

const FANOUT: Scenario = Scenario {
    name: "fanout, persistent",
    messages: 1000,
    body_bytes: 256,
    queues: 3000,
    ..BACKLOG
};

pub(super) const SCENARIOS: &[Scenario] = &[
    transient("transient, 128 B", 128),
    transient("transient, 1 MiB", 1 << 20),
    with_header("delayed, equal", Header::EqualDelay),
    with_header("delayed, random", Header::RandomDelay),
    with_header("ordered, few groups", Header::Groups(100)),
    with_header("ordered, many groups", Header::Groups(100_000)),
    Scenario {
        name: "unacked",
        messages: 4_000_000,
        consumers: Consumers::Competing(8),
        ..BACKLOG
    },
    LARGE,
    Scenario {
        name: "large message, transient",
        is_persistent: false,
        ..LARGE
    },
    FANOUT,
    Scenario {
        name: "fanout, transient",
        is_persistent: false,
        ..FANOUT
    },
];

impl Scenario {
    pub(super) const fn is_delayed(&self) -> bool {
        matches!(self.header, Header::EqualDelay | Header::RandomDelay)
    }

    /// The scenario with `percent` of its messages and groups, or of the size of its only message.
    pub(super) fn scaled(&self, percent: u64) -> Self {
        let part = |full: u64| (full.saturating_mul(percent) / 100).max(1);
        let mut scaled = *self;
        if self.messages == 1 {
            scaled.body_bytes = usize::try_from(part(self.body_bytes as u64))
                .unwrap_or(0)
                .max(8);
        } else {
            scaled.messages = part(self.messages);
        }
        if let Header::Groups(groups) = &mut scaled.header {
            *groups = part(*groups).max(100.min(*groups));
        }
        scaled
    }
}
