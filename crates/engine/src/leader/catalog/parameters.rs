//! Validates changes to the parameter store.

use std::collections::BTreeMap;

use bytes::Bytes;
use tanda_model::manage::policy::{PolicyEntry, SCOPE_PARAMETERS_MAX};
use tanda_model::policy::arguments::refused;
use tanda_model::{
    ParameterKey, PolicyKind, Quota, TopologyCode, TopologyError, VhostId, VhostMetadata,
};

use super::Decision;
use crate::leader::store::QueueStore;
use crate::record::parameter::{ParameterRecord, encode_metadata, encode_policy, encode_quota};

const NAME_BYTES_MAX: usize = 255;
const VALUE_BYTES_MAX: usize = 64 << 10;
/// Per virtual host, and for the global parameters, so that one cannot use up the store.
const SCOPE_BYTES_MAX: usize = 2 << 20;
const PARAMETERS_MAX: usize = 20_000;
const PARAMETER_BYTES_MAX: usize = 64 << 20;

pub(crate) struct ParameterAdmin<'a>(pub(crate) &'a QueueStore);

/// The reply says whether the parameter is new.
type Stored = Result<Decision<bool>, TopologyError>;

impl ParameterAdmin<'_> {
    /// Stores policies. A full broker accepts them too, since a limit may end the shortage.
    pub(crate) fn set_policies(&self, vhost: VhostId, entries: &[PolicyEntry]) -> Stored {
        entries
            .iter()
            .try_for_each(|it| it.policy.check_new_definition(it.kind))?;
        let encode = |it: &PolicyEntry| (it.kind.key(vhost, &it.policy.name), encode_policy(it));
        self.put_all(entries.iter().map(encode).collect())
    }

    /// Always succeeds, so that a user cannot prevent a quota by filling the store.
    pub(crate) fn set_quota(&self, key: ParameterKey, quota: &Quota) -> Decision<bool> {
        if quota.0.is_empty() {
            return self.clear(key);
        }
        let is_new = self.0.parameters().get(&key).is_none();
        let value = Some(encode_quota(quota));
        Decision::new([ParameterRecord { key, value }], is_new)
    }

    pub(crate) fn set_metadata(&self, vhost: VhostId, metadata: &VhostMetadata) -> Stored {
        self.check_space()?;
        self.put(ParameterKey::of_metadata(vhost), encode_metadata(metadata))
    }

    pub(crate) fn set(&self, key: ParameterKey, value: String) -> Stored {
        let (component, name) = (key.component.len(), key.name.len());
        if name == 0 || name.max(component) > NAME_BYTES_MAX {
            return Err(refused(format!(
                "a parameter needs a name of 1 to {NAME_BYTES_MAX} bytes and a component of at \
                 most as many, but they have {name} and {component}"
            )));
        }
        if key.is_reserved() {
            return Err(refused(format!(
                "the component '{}' is reserved; set a policy or a quota, or update the \
                 virtual host",
                key.component
            )));
        }
        self.check_space()?;
        self.put(key, value.into())
    }

    /// The reply says whether the parameter existed.
    pub(crate) fn clear(&self, key: ParameterKey) -> Decision<bool> {
        if self.0.parameters().get(&key).is_none() {
            return Decision::unchanged(false);
        }
        Decision::new([ParameterRecord { key, value: None }], true)
    }

    pub(crate) fn list(&self, vhost: Option<VhostId>) -> Vec<(ParameterKey, String)> {
        let all = self.0.parameters().of(vhost);
        all.filter(|(key, _)| !key.is_reserved())
            .map(|(key, value)| (key.clone(), String::from_utf8_lossy(value).into_owned()))
            .collect()
    }

    fn check_space(&self) -> Result<(), TopologyError> {
        if self.0.space().is_full {
            let text = self.0.space().shortage.to_owned();
            return Err(TopologyError::new(TopologyCode::Storage, text));
        }
        Ok(())
    }

    fn put(&self, key: ParameterKey, value: Bytes) -> Stored {
        self.put_all([(key, value)].into())
    }

    /// Stores all of these parameters of one scope, or none.
    fn put_all(&self, mut values: BTreeMap<ParameterKey, Bytes>) -> Stored {
        values.retain(|key, value| self.0.parameters().get(key) != Some(value));
        let Some(key) = values.keys().next() else {
            return Ok(Decision::unchanged(false));
        };
        if (key.vhost).is_some_and(|vhost| self.0.topology().vhost_name(vhost).is_none()) {
            let text = "the virtual host no longer exists".to_owned();
            return Err(TopologyError::new(TopologyCode::NotFound, text));
        }
        let len = values.values().map(Bytes::len).max().unwrap_or(0);
        if len > VALUE_BYTES_MAX {
            return Err(refused(format!(
                "a parameter may have at most {VALUE_BYTES_MAX} bytes, but this one has {len}"
            )));
        }
        let old = || values.keys().filter_map(|key| self.0.parameters().get(key));
        let added = values.len() - old().count();
        let new_bytes: usize = values.values().map(Bytes::len).sum();
        let growth = new_bytes.saturating_sub(old().map(Bytes::len).sum());
        let scope = || {
            let counted =
                self.0.parameters().of(key.vhost).filter(|it| {
                    !it.0.is_quota() && !it.0.is_override() && !it.0.is_tenant_pause()
                });
            counted.map(|(_, value)| value.len())
        };
        let (count, bytes) = (scope().count(), scope().sum::<usize>());
        let all = self.0.parameters();
        let limits = [
            (count, added, SCOPE_PARAMETERS_MAX, "per virtual host"),
            (bytes, growth, SCOPE_BYTES_MAX, "bytes per virtual host"),
            (all.len(), added, PARAMETERS_MAX, "in all"),
            (
                all.bytes_without_overrides(),
                growth,
                PARAMETER_BYTES_MAX,
                "bytes in all",
            ),
        ];
        let mut limits = limits.into_iter();
        if let Some((.., max, what)) =
            limits.find(|(used, more, max, _)| *more > 0 && used + more > *max)
        {
            let text = format!(
                "cannot store '{}': policies and parameters are limited to {max} {what}; delete \
                 some first",
                key.name
            );
            return Err(TopologyError::new(TopologyCode::ResourceError, text));
        }
        // A user must not be able to prevent an operator policy.
        let is_of_user = values
            .keys()
            .any(|it| PolicyKind::of(it) != Some(PolicyKind::Operator));
        if let Some(vhost) = key.vhost.filter(|_| is_of_user && growth + added > 0) {
            let checked = self.0.lasting(vhost).check_settings();
            checked.map_err(|text| TopologyError::new(TopologyCode::ResourceError, text))?;
        }
        let record = |(key, value)| ParameterRecord {
            key,
            value: Some(value),
        };
        Ok(Decision::new(values.into_iter().map(record), added > 0))
    }
}
