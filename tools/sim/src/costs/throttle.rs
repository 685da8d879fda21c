//! A throttle that a queue declares, and the request that gives one of its buckets a limit.

use tanda_model::manage::policy::{SetThrottleOverride, ThrottleOverride};
use tanda_model::settings::{KeyValue, Setting, SettingValue, Values};
use tanda_model::{ThrottleLimit, ThrottleUnit, VhostId};
use tanda_wire::amqp::{ShortStr, Table, TableWriter, Value};

use crate::failure::Check;
use crate::faultless::Client;
use crate::invariants::recovers::stuck;

pub(crate) const ACCOUNT_HEADER: &str = "account";

#[derive(Clone, Copy, Debug)]
pub(crate) struct Throttle {
    pub(crate) name: &'static str,
    pub(crate) key: ThrottleKey,
    pub(crate) limit: ThrottleLimit,
    pub(crate) counts_cost: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ThrottleKey {
    /// The throttle has one bucket.
    None,
    FairnessKey,
    /// A message without [`ACCOUNT_HEADER`] is not throttled.
    Header,
}

impl Throttle {
    /// The value of the setting `throttles`.
    pub(crate) fn setting(all: &[Self]) -> Option<SettingValue> {
        let mut items = Vec::new();
        for it in all {
            Value::Table(Table::new(&it.table()).ok()?).write(&mut items);
        }
        let value = SettingValue::from_amqp(&SettingValue::List(items.into()).to_amqp())?;
        // Requests hold a key in this form, which fixes the meaning of its parts.
        KeyValue(Setting::Throttles, &value)
            .stored(&Values::default())
            .ok()
    }

    fn table(&self) -> Vec<u8> {
        let mut parts = Vec::new();
        match self.key {
            ThrottleKey::None => {}
            ThrottleKey::FairnessKey => Value::text("fairness-key").write(&mut parts),
            ThrottleKey::Header => {
                Value::text(&format!("header:{ACCOUNT_HEADER}")).write(&mut parts);
            }
        }
        let key = SettingValue::List(parts.into());
        let has_key = self.key != ThrottleKey::None;
        let number = |it: u64| Value::I64(it.cast_signed());
        let mut table = Vec::new();
        for (name, value, is_set) in [
            ("name", Value::text(self.name), true),
            ("key", key.to_amqp(), has_key),
            ("when_key_missing", Value::text("unthrottled"), has_key),
            ("max_deliveries", number(self.limit.max_deliveries), true),
            ("window_ms", number(self.limit.window_ms), true),
            ("counts", Value::text("cost"), self.counts_cost),
        ] {
            if is_set {
                TableWriter::new(&mut table).value(ShortStr::clip(name), &value);
            }
        }
        table
    }

    /// Gives a bucket its own limit, or with `None` restores the declared one.
    pub(crate) fn set_limit(
        &self,
        client: &mut Client<'_>,
        bucket: &str,
        limit: Option<ThrottleLimit>,
    ) -> Check {
        let reply = client.call(SetThrottleOverride {
            vhost: VhostId::DEFAULT,
            entry: ThrottleOverride {
                throttle: self.name.to_owned(),
                bucket: Vec::from_iter((self.key != ThrottleKey::None).then(|| bucket.to_owned())),
                limits: Vec::from_iter(limit),
                counts: Some(match self.counts_cost {
                    true => ThrottleUnit::Cost,
                    false => ThrottleUnit::Deliveries,
                }),
            },
        })?;
        let refused = |it| stuck(&format!("a bucket's limit is refused with {it:?}"));
        reply.map(drop).map_err(refused)
    }
}
