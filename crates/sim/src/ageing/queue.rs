//! The lasting queues, and the keys that their jobs have.

use tanda_model::settings::{Setting, Values};
use tanda_model::{
    Form, KeyKind, KeyPart, LeaseMode, MissingThrottleKey, PublishItem, PublishTarget,
    SubscribeSpec, ThrottleLimit, ThrottleSpec,
};

use super::DAY_MS;
use crate::clients::settings::requests::{append, encode_fila, span};
use crate::history::GROUP_HEADER;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Queue {
    Plain,
    Deduplicated,
    Ordered,
    Debounced,
    /// Each job has its own fairness key, with a limit, job times and cooldowns.
    Tenants,
    Throttled,
    /// Every job becomes a dead letter.
    Failing,
}

impl Queue {
    pub(super) const WORKING: [Self; 6] = [
        Self::Plain,
        Self::Deduplicated,
        Self::Ordered,
        Self::Debounced,
        Self::Tenants,
        Self::Throttled,
    ];

    pub(super) fn all() -> impl Iterator<Item = Self> {
        Self::WORKING.into_iter().chain([Self::Failing])
    }

    pub(super) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    pub(super) fn settings(self) -> Values {
        let own = match self {
            Self::Plain | Self::Throttled | Self::Failing => Vec::new(),
            // A policy shortens this window.
            Self::Deduplicated => vec![(Setting::DedupWindow, (30 * DAY_MS).into())],
            Self::Ordered => vec![(Setting::OrderingKey, GROUP_HEADER.into())],
            Self::Debounced => vec![
                (Setting::OrderingKey, GROUP_HEADER.into()),
                (Setting::Debounce, 50_u64.into()),
            ],
            Self::Tenants => vec![
                (Setting::Fairness, "time".into()),
                (Setting::MaxInFlightPerKey, 1_u64.into()),
                (Setting::CooldownAfter, 1_u64.into()),
                (Setting::CooldownInitial, 50_u64.into()),
            ],
        };
        let mut values = Values::default();
        values.set(Setting::QueueType, Some("fila".into()));
        for (setting, value) in own {
            values.set(setting, Some(value));
        }
        values
    }

    pub(super) fn item(self, number: u64, delay_ms: u64, data: &mut Vec<u8>) -> PublishItem {
        let key = format!("key-{number}");
        let start = data.len();
        let payload = format!("{number:<400}");
        encode_fila(data, &[(GROUP_HEADER, key.clone())], payload.as_bytes());
        PublishItem {
            form: Form::Fila,
            content: span(start..data.len()),
            target: PublishTarget::Name(append(data, &self.name())),
            fairness_key: append(data, if self == Self::Tenants { &key } else { "" }),
            idempotency_key: (self == Self::Deduplicated).then(|| append(data, &key)),
            delay_ms,
            ..PublishItem::default()
        }
    }

    pub(super) fn subscription(self) -> SubscribeSpec {
        let throttle = ThrottleSpec {
            name: "api".to_owned(),
            limits: vec![ThrottleLimit {
                max_deliveries: 5,
                window_ms: 5_000,
            }],
            key: vec![KeyPart {
                kind: KeyKind::Header,
                name: GROUP_HEADER.to_owned(),
            }],
            missing: MissingThrottleKey::Unthrottled,
        };
        SubscribeSpec {
            queue: self.name(),
            lease: LeaseMode::Timed,
            throttles: Vec::from_iter((self == Self::Throttled).then_some(throttle)),
            ..SubscribeSpec::default()
        }
    }
}
