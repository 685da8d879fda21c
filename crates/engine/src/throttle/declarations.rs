//! Compares declarations of throttles, and registers those of other groups.

use tanda_model::{
    GroupId, Millis, SubscribeError, ThrottleLimit, ThrottleSpec, ThrottleUnit, VhostId,
};

use super::entry::Throttle;
use super::registry::Throttles;

pub(crate) struct DeclarationCheck<'a>(pub(crate) &'a Throttles);

impl DeclarationCheck<'_> {
    /// Checks declarations against those of other subscribers.
    pub(crate) fn check(
        &self,
        vhost: Option<VhostId>,
        throttles: &[ThrottleSpec],
        limits_max: usize,
    ) -> Result<(), SubscribeError> {
        for spec in throttles {
            let name = || spec.name.clone();
            let qualified = spec.qualified_name(vhost);
            let foreign = self
                .0
                .tokens
                .as_ref()
                .and_then(|it| it.foreign_key(&qualified));
            if foreign.is_some_and(|key| *key != *spec.signature()) {
                return Err(SubscribeError::ThrottleConflict { name: name() });
            }
            let Some(other) = self.0.declared(&qualified).and_then(|at| self.0.at(at)) else {
                continue;
            };
            if *other.key != *spec.key || other.counts != spec.counts {
                return Err(SubscribeError::ThrottleConflict { name: name() });
            }
            let count = other.rules.with(spec);
            if count > limits_max {
                return Err(SubscribeError::InvalidThrottle {
                    name: name(),
                    problem: format!(
                        "all subscribers together declare {count} limits: {limits_max} are allowed"
                    ),
                });
            }
        }
        Ok(())
    }

    /// Whether anything declares this name with another unit.
    pub(crate) fn has_other_unit(&self, vhost: Option<VhostId>, spec: &ThrottleSpec) -> bool {
        let name = spec.qualified_name(vhost);
        let local = self.0.declared(&name).and_then(|it| self.0.at(it));
        let foreign = self.0.tokens.as_ref().and_then(|it| it.foreign_key(&name));
        let count_cost = [
            local.map(Throttle::counts_cost),
            foreign.map(|it| it.contains(&ThrottleSpec::COST_MARK)),
        ];
        count_cost.contains(&Some(spec.counts != ThrottleUnit::Cost))
    }
}

/// Only in the meta group.
pub(crate) struct RemoteDeclarations<'a>(pub(crate) &'a mut Throttles);

impl RemoteDeclarations<'_> {
    /// Adds a data group's declaration, whose name is qualified.
    pub(crate) fn declare(
        &mut self,
        group: GroupId,
        spec: &ThrottleSpec,
        replaceable: &[ThrottleLimit],
        now: Millis,
    ) {
        let at = self.0.find_or_add(&spec.name, &spec.key);
        let kept = self.0.overrides.history_limits(&spec.name);
        if let Some(it) = self.0.at_mut(at) {
            it.remote.push(group);
            if it.subscribers == 0 {
                it.counts = spec.counts;
            }
            it.rules.keep_for_overrides(kept, now);
            it.rules.declare(spec, replaceable, now);
        }
        self.0.on_subscribers_changed(at);
    }

    pub(crate) fn withdraw(
        &mut self,
        group: GroupId,
        spec: &ThrottleSpec,
        replaceable: &[ThrottleLimit],
        now: Millis,
    ) {
        let Some(at) = self.0.find(&spec.name, &spec.key) else {
            return;
        };
        if let Some(it) = self.0.at_mut(at) {
            if let Some(position) = it.remote.iter().position(|it| *it == group) {
                it.remote.remove(position);
            }
            it.rules.withdraw(spec, replaceable, now);
        }
        self.0.on_subscribers_changed(at);
        self.0.drop_idle(at);
    }
}
