//! The lasting queues, and the keys that their jobs have.

use tanda_model::settings::{Setting, Values};
use tanda_model::{
    Form, KeyKind, KeyPart, LeaseMode, MissingThrottleKey, PublishItem, PublishTarget,
    SubscribeSpec, ThrottleLimit, ThrottleSpec, ThrottleUnit,
};

use super::DAY_MS;
use crate::clients::settings::requests::{append, encode_fila, span};
use crate::costs::COST_HEADER;
use crate::costs::throttle::{Throttle, ThrottleKey};
use crate::history::GROUP_HEADER;

/// It allows a tenant one job at a time, so the next one waits with its turn.
pub(super) const TOKENS: Throttle = Throttle {
    name: "tokens",
    key: ThrottleKey::FairnessKey,
    limit: ThrottleLimit {
        max_deliveries: 100_000,
        window_ms: 100,
    },
    counts_cost: true,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Queue {
    Plain,
    Deduplicated,
    Ordered,
    Debounced,
    /// Each job has its own fairness key, with a limit, job times and cooldowns.
    Tenants,
    /// Half of the jobs also have costs, and share their fairness key with a few others.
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
            Self::Plain | Self::Failing => Vec::new(),
            Self::Throttled => vec![
                (Setting::CostHeader, COST_HEADER.into()),
                (Setting::Fairness, "cost".into()),
            ],
            // A policy shortens this window.
            Self::Deduplicated => vec![(Setting::DedupWindow, (30 * DAY_MS).into())],
            Self::Ordered => vec![(Setting::OrderingKey, GROUP_HEADER.into())],
            Self::Debounced => vec![
                (Setting::OrderingKey, GROUP_HEADER.into()),
                (Setting::Debounce, 50_u64.into()),
            ],
            Self::Tenants => vec![
                (Setting::Fairness, "time".into()),
                // Every job has a new type.
                (Setting::TypeHeader, GROUP_HEADER.into()),
                (Setting::MaxInFlightPerKey, 1_u64.into()),
                (Setting::CooldownAfter, 1_u64.into()),
                (Setting::CooldownInitial, 50_u64.into()),
            ],
        };
        let mut values = Values::default();
        values.set(Setting::QueueType, Some("fila".into()));
        if self == Self::Throttled {
            values.set(Setting::Throttles, Throttle::setting(&[TOKENS]));
        }
        for (setting, value) in own {
            values.set(setting, Some(value));
        }
        values
    }

    pub(super) fn item(self, number: u64, delay_ms: u64, data: &mut Vec<u8>) -> PublishItem {
        let key = format!("key-{number}");
        let start = data.len();
        let payload = format!("{number:<400}");
        let mut headers = vec![(GROUP_HEADER, key.clone())];
        let mut tenant = (self == Self::Tenants).then(|| key.clone());
        if self == Self::Throttled && number % 8 < 4 {
            headers.push((COST_HEADER, "60000".to_owned()));
            tenant = Some(format!("key-{}", number / 8));
        }
        encode_fila(data, &headers, payload.as_bytes());
        PublishItem {
            form: Form::Fila,
            content: span(start..data.len()),
            target: PublishTarget::Name(append(data, &self.name())),
            fairness_key: append(data, &tenant.unwrap_or_default()),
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
            counts: ThrottleUnit::Deliveries,
        };
        SubscribeSpec {
            queue: self.name(),
            lease: LeaseMode::Timed,
            throttles: Vec::from_iter((self == Self::Throttled).then_some(throttle)),
            ..SubscribeSpec::default()
        }
    }
}
