//! Finds the queues and exchanges to which a policy applies.

use tanda_api::policy::Target;
use tanda_model::{AppliedPolicy, PolicyKind, settings::Setting};

/// Selects the objects that one policy applies to.
pub(super) struct Targets {
    pub(super) kind: PolicyKind,
    pub(super) name: String,
    /// The policy's keys. An object also reports those of its policy of the other kind.
    pub(super) keys: Vec<String>,
}

impl Targets {
    /// Each object comes with whether it can keep deduplication keys.
    pub(super) fn among<'a>(
        &self,
        all: impl Iterator<Item = (&'a str, &'a AppliedPolicy, bool)>,
    ) -> Vec<Target> {
        let own = |keys: &[String]| {
            let own = self.keys.iter().filter(|key| keys.contains(key));
            own.cloned().collect()
        };
        let selected = all.filter(|(_, it, _)| {
            let name = match self.kind {
                PolicyKind::Regular => &it.policy,
                PolicyKind::Operator => &it.operator_policy,
            };
            name.as_deref() == Some(&self.name)
        });
        let targets = selected.map(|(name, it, keeps_keys)| {
            let mut without_effect = it.without_effect.clone();
            without_effect.extend((!keeps_keys).then(|| Setting::DedupKey.name().to_owned()));
            Target {
                name: name.to_owned(),
                pending: own(&it.pending),
                without_effect: own(&without_effect),
            }
        });
        let mut targets: Vec<_> = targets.collect();
        targets.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        targets
    }
}
