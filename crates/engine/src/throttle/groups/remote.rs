//! The declarations of the data groups, as the meta group knows them.

use tanda_model::{GroupId, KeyPart, Millis, ThrottleLimit, ThrottleSpec};

use crate::throttle::registry::Throttles;

/// All that one data group declares for a throttle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RemoteDeclaration {
    /// Its name is qualified.
    pub(crate) spec: ThrottleSpec,
    /// The limits that an override replaces.
    pub(crate) replaceable: Vec<ThrottleLimit>,
}

impl Throttles {
    /// The names and signatures that other data groups declare.
    pub(crate) fn declared_outside(&self, group: GroupId) -> Vec<(String, Vec<KeyPart>)> {
        let all = self.iter().flat_map(|(_, it)| &it.remote);
        let specs = all.filter(|it| *it.0 != group).map(|it| &it.1.spec);
        specs.map(|it| (it.name.clone(), it.signature())).collect()
    }

    /// Replaces or withdraws a group's declaration.
    pub(crate) fn set_remote(
        &mut self,
        at: u32,
        group: GroupId,
        new: Option<RemoteDeclaration>,
        now: Millis,
    ) {
        let kept = self
            .at(at)
            .map(|it| self.overrides.history_limits(&it.name));
        let Some(it) = self.at_mut(at) else { return };
        let old = it.remote.remove(&group);
        let has_other_groups = old.is_some() != new.is_some();
        if let Some(new) = new {
            if it.subscribers == 0 && !it.is_marked {
                it.counts = new.spec.counts;
            }
            it.rules.keep_for_overrides(kept.unwrap_or_default(), now);
            it.rules.declare(&new.spec, &new.replaceable, now);
            it.remote.insert(group, new);
        }
        if let Some(old) = old {
            it.rules.withdraw(&old.spec, &old.replaceable, now);
        }
        self.must_announce |= has_other_groups;
        self.on_limits_changed(at);
    }
}
