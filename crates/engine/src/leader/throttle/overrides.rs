//! Stores the overrides of throttles, and puts them into effect.

use tanda_model::manage::policy::{ListThrottleOverrides, ThrottleOverride};
use tanda_model::policy::arguments::refused;
use tanda_model::{
    Millis, ParameterKey, ThrottleLimit, ThrottleUnit, TopologyCode, TopologyError, VhostId,
};

use crate::leader::store::QueueStore;
use crate::record::parameter::{ParameterRecord, decode_override, encode_override};
use crate::throttle::declarations::Variants;
use crate::throttle::overrides::WINDOWS_MAX;
use crate::throttle::registry::Throttles;
use crate::throttle::values;

const VHOST_OVERRIDES_MAX: usize = 10_000;
/// A new leader of a data group receives all overrides in one order.
const OVERRIDES_MAX: usize = 50_000;

#[derive(derive_more::Constructor)]
pub(crate) struct OverrideAdmin<'a> {
    store: &'a QueueStore,
    throttles: &'a mut Throttles,
}

impl OverrideAdmin<'_> {
    /// Puts all stored overrides into effect.
    pub(crate) fn start(&mut self, now: Millis) {
        let store = self.store;
        for (key, _) in store
            .parameters()
            .of_vhosts()
            .filter(|it| it.0.is_override())
        {
            self.follow(now, key);
        }
    }

    /// Call after the parameter of an override has changed.
    pub(crate) fn follow(&mut self, now: Millis, key: &ParameterKey) {
        if let Some((vhost, entry)) = self.stored(key)
            && let Some(vhost_name) = self.store.topology().vhost_name(vhost)
        {
            let values = values::encode(&entry.bucket);
            for name in self.throttles.overrides.set(vhost, vhost_name, entry) {
                self.throttles.on_overridden(&name, &values, now);
            }
        }
    }

    /// Checks a change. Returns its record and the previous limits.
    pub(crate) fn prepare(
        &self,
        vhost: VhostId,
        entry: &ThrottleOverride,
    ) -> Result<(ParameterRecord, Vec<ThrottleLimit>), TopologyError> {
        if self.store.topology().vhost_name(vhost).is_none() {
            let text = "the virtual host no longer exists".to_owned();
            return Err(TopologyError::new(TopologyCode::NotFound, text));
        }
        entry.check().map_err(refused)?;
        let windows = self.throttles.overrides.windows_with(vhost, entry);
        if windows.len() > WINDOWS_MAX {
            return Err(refused(format!(
                "the overrides of throttle {:?} would have the windows {windows:?} ms, but \
                 {WINDOWS_MAX} are allowed; use a window that another bucket has",
                entry.throttle
            )));
        }
        let entry = ThrottleOverride {
            counts: (entry.counts).or_else(|| self.declared_unit(vhost, &entry.throttle)),
            ..entry.clone()
        };
        let record = encode_override(vhost, &entry);
        let previous = self
            .stored(&record.key)
            .map(|it| it.1.limits)
            .unwrap_or_default();
        if previous.is_empty() && record.value.is_some() {
            self.check_count(vhost)?;
        }
        Ok((record, previous))
    }

    /// The unit of all declarations that an override applies to, if this group may store it.
    pub(crate) fn declared_unit(&self, vhost: VhostId, throttle: &str) -> Option<ThrottleUnit> {
        if self.store.is_data_group() {
            return None;
        }
        let vhost_name = self.store.topology().vhost_name(vhost)?;
        let names = ThrottleOverride::targets(throttle, vhost, vhost_name);
        let all = names
            .iter()
            .flat_map(|it| Variants::new(self.throttles, it).all());
        let mut units = all.map(|it| it.1);
        units.next().filter(|first| units.all(|it| it == *first))
    }

    pub(crate) fn list(&self, filter: &ListThrottleOverrides) -> Vec<(VhostId, ThrottleOverride)> {
        let value = filter.value.as_ref();
        (self.store.parameters().of_vhosts())
            .filter(|(key, _)| filter.vhost.is_none() || key.vhost == filter.vhost)
            .filter_map(|(key, limits)| decode_override(key, limits))
            .filter(|(_, entry)| value.is_none_or(|it| entry.bucket.contains(it)))
            .collect()
    }

    /// An override that is not stored has no limits.
    fn stored(&self, key: &ParameterKey) -> Option<(VhostId, ThrottleOverride)> {
        decode_override(key, self.store.parameters().get(key).map_or(&[], |it| it))
    }

    fn check_count(&self, vhost: VhostId) -> Result<(), TopologyError> {
        let all = self.store.parameters();
        for (count, max, scope) in [
            (
                self.throttles.overrides.count_of(vhost),
                VHOST_OVERRIDES_MAX,
                "a virtual host",
            ),
            (all.override_count(), OVERRIDES_MAX, "the broker"),
        ] {
            if count >= max {
                let text = format!("{scope} may have {max} overrides; delete some first");
                return Err(TopologyError::new(TopologyCode::ResourceError, text));
            }
        }
        let checked = self.store.lasting(vhost).check_settings();
        checked.map_err(|text| TopologyError::new(TopologyCode::ResourceError, text))
    }
}
