//! Compares the declarations of a throttle's name.

use tanda_model::ids::QueueIndex;
use tanda_model::{KeyPart, SubscribeError, ThrottleSpec, ThrottleUnit};

use super::entry::Throttle;
use super::registry::Throttles;

/// The declarations of one qualified name, which can differ in their key and unit.
#[derive(Clone, Copy, derive_more::Constructor)]
pub(crate) struct Variants<'a> {
    throttles: &'a Throttles,
    name: &'a str,
}

impl<'a> Variants<'a> {
    /// The declared throttles that this group has.
    pub(crate) fn declared(self) -> impl Iterator<Item = (u32, &'a Throttle)> {
        let all = self.throttles.of_name(self.name);
        all.filter_map(move |at| Some((at, self.throttles.at(at)?)))
            .filter(|it| it.1.is_declared())
    }

    /// The throttle that stands for the name. Of several, every group chooses the same.
    pub(crate) fn chosen(self) -> Option<u32> {
        let first = self.declared().min_by_key(|(_, it)| {
            let key = Vec::from_iter(it.key.iter().map(|it| (it.kind as u8, &it.name)));
            (it.counts, key, !it.is_marked)
        });
        first.map(|it| it.0)
    }

    /// The key and the unit of the declarations in all groups.
    pub(crate) fn all(self) -> impl Iterator<Item = (&'a [KeyPart], ThrottleUnit)> {
        let foreign = self.throttles.tokens.iter();
        let foreign = foreign.filter_map(move |it| it.foreign.get(self.name));
        let foreign = foreign.flatten().map(|signature| {
            let (key, unit) = ThrottleUnit::split(signature);
            (key, unit.unwrap_or_default())
        });
        let own = self.declared().map(|(_, it)| (&*it.key, it.counts));
        own.chain(foreign)
    }

    pub(super) fn has_other_unit(self, unit: ThrottleUnit) -> bool {
        self.all().any(|it| it.1 != unit)
    }

    /// Checks a consumer's declaration, which must agree with an existing one.
    pub(crate) fn check(
        self,
        spec: &ThrottleSpec,
        limits_max: usize,
    ) -> Result<(), SubscribeError> {
        let name = spec.name.clone();
        if self.all().next().is_some() && !self.all().any(|it| it == (&spec.key, spec.counts)) {
            return Err(SubscribeError::ThrottleConflict { name });
        }
        self.check_count(spec, limits_max)
            .map_err(|problem| SubscribeError::InvalidThrottle { name, problem })
    }

    /// Checks the number of different limits, unless a declaration adds none.
    pub(crate) fn check_count(self, spec: &ThrottleSpec, limits_max: usize) -> Result<(), String> {
        for (_, it) in self.declared().filter(|it| it.1.agrees_with(spec)) {
            let count = it.rules.with(spec);
            if count > limits_max.max(it.rules.limits().len()) {
                return Err(format!(
                    "all subscribers together declare {count} limits: {limits_max} are allowed"
                ));
            }
        }
        Ok(())
    }

    /// The key in the records of a queue's new declaration. A queue has one throttle for equal
    /// declarations, so that a withdrawal finds it.
    pub(super) fn key_for(self, spec: &ThrottleSpec, queue: QueueIndex) -> Vec<KeyPart> {
        let mut all = self.declared().map(|it| it.1);
        match all.find(|it| it.agrees_with(spec) && it.queues.contains_key(&queue)) {
            Some(it) => it.marked_key(),
            None => ThrottleUnit::join(&spec.key, Some(spec.counts)),
        }
    }
}
