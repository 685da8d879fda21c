//! The option `compatibility`. Only this module knows what each value means.

use tanda_model::settings::{Presets, QueueType, Setting as QueueSetting, SettingValue};

use super::setting::{Kind, Setting};

/// The broker whose behaviour applies where Tanda's and RabbitMQ's conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Compatibility {
    /// Tanda.
    Tanda,
    /// RabbitMQ 4.1.
    RabbitMq41,
    /// RabbitMQ 4.3 and later.
    RabbitMq43,
    /// RabbitMQ 3.12.
    RabbitMq312,
}

/// The settings that a [`Compatibility`] stands for.
#[derive(Clone, Debug)]
pub struct Behaviour {
    /// The version that AMQP clients and the management API see.
    pub rabbitmq_version: &'static str,
    /// All of RabbitMQ's routes have its errors, status codes and `Location`.
    pub has_rabbitmq_responses: bool,
    /// A new policy does not match the queue types that lack one of its keys in RabbitMQ.
    pub matches_policies_by_keys: bool,
    /// A quorum queue without a delivery limit has the field `delivery_limit`, as in RabbitMQ 4.
    pub reports_unlimited_deliveries: bool,
    pub(crate) samples_body_bytes: bool,
    pub(crate) restricts_only_topic_exchanges: bool,
    pub(crate) continues_published_deaths: bool,
    /// The values of new queues.
    pub presets: Presets,
}

impl Compatibility {
    /// The option's value.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Tanda => "tanda",
            Self::RabbitMq312 => "rabbitmq-3.12",
            Self::RabbitMq41 => "rabbitmq-4.1",
            Self::RabbitMq43 => "rabbitmq-4.3",
        }
    }

    /// Resolves the option.
    #[must_use]
    pub fn behaviour(self) -> Behaviour {
        let is_rabbitmq = self != Self::Tanda;
        let (rabbitmq_version, presets) = match self {
            Self::Tanda | Self::RabbitMq41 => ("4.1.0", Presets::default()),
            Self::RabbitMq312 => ("3.12.0", presets_of_3_12()),
            Self::RabbitMq43 => ("4.3.0", presets_of_4_3()),
        };
        Behaviour {
            rabbitmq_version,
            has_rabbitmq_responses: is_rabbitmq,
            matches_policies_by_keys: is_rabbitmq,
            reports_unlimited_deliveries: self != Self::RabbitMq312,
            samples_body_bytes: is_rabbitmq,
            restricts_only_topic_exchanges: is_rabbitmq,
            continues_published_deaths: self == Self::RabbitMq312,
            presets,
        }
    }
}

fn presets_of_3_12() -> Presets {
    use QueueSetting::{DeliveryLimit, MaxPriority};
    Presets(vec![
        (QueueType::Quorum, DeliveryLimit, SettingValue::Integer(-1)),
        (QueueType::Quorum, MaxPriority, SettingValue::Integer(0)),
    ])
}

fn presets_of_4_3() -> Presets {
    use QueueSetting::{DefaultConsumerTimeout, DefaultPriority, DeliveryLimitCounts, MaxPriority};
    use QueueType::{Classic, Quorum};
    Presets(vec![
        (Quorum, DeliveryLimitCounts, "failures".into()),
        (Quorum, MaxPriority, SettingValue::Integer(31)),
        (Quorum, DefaultPriority, SettingValue::Integer(4)),
        (Classic, DefaultConsumerTimeout, SettingValue::Flag(false)),
    ])
}

impl Setting for Compatibility {
    const KIND: Kind = Kind::Choice(&[
        Self::Tanda.name(),
        Self::RabbitMq312.name(),
        Self::RabbitMq41.name(),
        Self::RabbitMq43.name(),
    ]);

    fn parse(text: &str) -> Result<Self, String> {
        let all = [
            Self::Tanda,
            Self::RabbitMq312,
            Self::RabbitMq41,
            Self::RabbitMq43,
        ];
        all.into_iter()
            .find(|it| it.name().eq_ignore_ascii_case(text.trim()))
            .ok_or_else(|| {
                "expected tanda, rabbitmq-3.12 (for RabbitMQ 3), rabbitmq-4.1 (for 4.0 to 4.2) or \
                 rabbitmq-4.3 (for 4.3 and later)"
                    .to_owned()
            })
    }
}
