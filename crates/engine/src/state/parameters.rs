//! The parameter store: values by virtual host, component and name.

use core::ops::Bound::{Excluded, Unbounded};
use std::collections::BTreeMap;

use bytes::Bytes;
use tanda_model::manage::policy::PolicyEntry;
use tanda_model::{
    ParameterKey, PolicyKind, Quota, StateKind, UsageByVhost, VhostId, VhostMetadata,
};

use crate::record::control::Pause;
use crate::record::parameter::{
    ParameterRecord, decode_metadata, decode_pause, decode_policy, decode_quota,
};

/// The memory of an entry besides its key and value.
const ENTRY_BYTES: usize = 160;
/// Approximate memory of a compiled policy.
pub(crate) const POLICY_BYTES: usize = 16 << 10;

#[derive(Debug, Default)]
pub(crate) struct Parameters {
    values: BTreeMap<ParameterKey, Bytes>,
    bytes: usize,
    quotas: usize,
    pauses: usize,
    /// The number of overrides, and their part of `bytes`.
    overrides: usize,
    override_bytes: usize,
    /// The memory of each virtual host's overrides, and of its other parameters, in a leader.
    owned: UsageByVhost<(VhostId, StateKind)>,
}

impl Parameters {
    /// The number of parameters other than quotas, pauses and overrides, which have other limits.
    pub(crate) fn len(&self) -> usize {
        self.values.len() - self.quotas - self.pauses - self.overrides
    }

    pub(crate) const fn override_count(&self) -> usize {
        self.overrides
    }

    pub(crate) const fn bytes_without_overrides(&self) -> usize {
        self.bytes - self.override_bytes
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        // The leader has every override in its index too.
        self.bytes + self.override_bytes
    }

    pub(crate) const fn owned(&self) -> &UsageByVhost<(VhostId, StateKind)> {
        &self.owned
    }

    pub(crate) fn get(&self, key: &ParameterKey) -> Option<&Bytes> {
        self.values.get(key)
    }

    /// The parameters of a virtual host, or the global ones.
    pub(crate) fn of(
        &self,
        vhost: Option<VhostId>,
    ) -> impl Iterator<Item = (&ParameterKey, &Bytes)> {
        let first = ParameterKey {
            vhost,
            ..ParameterKey::default()
        };
        let from = self.values.range(first..);
        from.take_while(move |(key, _)| key.vhost == vhost)
    }

    /// The parameters of all virtual hosts.
    pub(crate) fn of_vhosts(&self) -> impl Iterator<Item = (&ParameterKey, &Bytes)> {
        self.values.iter().filter(|(key, _)| key.vhost.is_some())
    }

    pub(crate) fn policies(&self) -> impl Iterator<Item = (VhostId, PolicyEntry)> {
        let all = self.values.iter();
        all.filter_map(|(key, value)| Some((key.vhost?, decode_policy(key, value)?)))
    }

    pub(crate) fn policies_of(&self, vhost: VhostId) -> impl Iterator<Item = PolicyEntry> {
        self.of(Some(vhost))
            .filter_map(|(key, value)| decode_policy(key, value))
    }

    pub(crate) fn pauses_of(&self, vhost: VhostId) -> impl Iterator<Item = (&str, Pause)> {
        let all = self
            .values
            .range(ParameterKey::of_tenant_pause(vhost, "")..);
        all.take_while(move |(key, _)| key.vhost == Some(vhost) && key.is_tenant_pause())
            .filter_map(|(key, value)| Some((&*key.name, decode_pause(value)?)))
    }

    pub(super) fn quotas(&self) -> impl Iterator<Item = (&ParameterKey, Quota)> {
        let all = self.values.iter().filter(|(key, _)| key.is_quota());
        all.filter_map(|(key, value)| Some((key, decode_quota(value)?)))
    }

    pub(crate) fn metadata(&self, vhost: VhostId) -> VhostMetadata {
        let value = self.get(&ParameterKey::of_metadata(vhost));
        value.and_then(|it| decode_metadata(it)).unwrap_or_default()
    }

    pub(crate) fn apply(&mut self, ParameterRecord { key, value }: ParameterRecord) {
        self.remove(&key);
        if let Some(value) = value {
            self.bytes += memory_of(&key, &value);
            self.quotas += usize::from(key.is_quota());
            self.pauses += usize::from(key.is_tenant_pause());
            if key.is_override() {
                self.overrides += 1;
                self.override_bytes += memory_of(&key, &value);
            }
            if let Some((owner, bytes)) = ownership(&key, &value) {
                self.owned.add(owner, bytes);
            }
            self.values.insert(key, value);
        }
    }

    pub(super) fn remove(&mut self, key: &ParameterKey) {
        if let Some(old) = self.values.remove(key) {
            self.bytes -= memory_of(key, &old);
            self.quotas -= usize::from(key.is_quota());
            self.pauses -= usize::from(key.is_tenant_pause());
            if let Some((owner, bytes)) = ownership(key, &old) {
                self.owned.remove(&owner, bytes);
            }
            if key.is_override() {
                self.overrides -= 1;
                self.override_bytes -= memory_of(key, &old);
            }
        }
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &ParameterKey> {
        self.values.keys()
    }

    /// The record of the next parameter, for a snapshot.
    pub(super) fn record_after(&self, after: Option<ParameterKey>) -> Option<ParameterRecord> {
        let from = after.map_or(Unbounded, Excluded);
        let (key, value) = self.values.range((from, Unbounded)).next()?;
        Some(ParameterRecord {
            key: key.clone(),
            value: Some(value.clone()),
        })
    }

    pub(super) fn assert_invariants(&self) {
        let bytes = self.values.iter().map(|(key, value)| memory_of(key, value));
        assert_eq!(bytes.sum::<usize>(), self.bytes, "memory of parameters");
        assert_eq!(self.quotas().count(), self.quotas, "quotas");
        let overrides = self.keys().filter(|it| it.is_override());
        assert_eq!(overrides.count(), self.overrides, "overrides");
    }
}

fn memory_of(key: &ParameterKey, value: &[u8]) -> usize {
    ENTRY_BYTES + key.component.len() + key.name.len() + value.len()
}

fn ownership(key: &ParameterKey, value: &[u8]) -> Option<((VhostId, StateKind), usize)> {
    let bytes = memory_of(key, value);
    let (kind, more) = match PolicyKind::of(key) {
        _ if key.is_override() => (StateKind::Overrides, bytes),
        _ if key.is_tenant_pause() => (StateKind::TenantLimits, 0),
        Some(_) => (StateKind::Parameters, POLICY_BYTES),
        None => (StateKind::Parameters, 0),
    };
    Some(((key.vhost?, kind), bytes + more))
}
