//! Warns of throttles and overrides that would not work as a file suggests.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{
    ThrottleLimit, ThrottleSpec, ThrottleUnit,
    manage::policy::ThrottleOverride,
    settings::{QueueDefinition, QueueSettings},
};
use tanda_text::{counted, durations, grouped};

use super::difference::Label;
use crate::definitions::report::quote;

/// The unit of each override of a virtual host, by throttle and bucket.
#[derive(Default)]
pub(super) struct OverrideUnits(BTreeMap<(String, Vec<String>), Option<ThrottleUnit>>);

impl OverrideUnits {
    pub(super) fn of(stored: &[ThrottleOverride]) -> Self {
        let mut all = Self::default();
        stored.iter().for_each(|it| all.set(it));
        all
    }

    pub(super) fn set(&mut self, it: &ThrottleOverride) {
        (self.0).insert((it.throttle.clone(), it.bucket.clone()), it.counts);
    }

    pub(super) fn prune(&mut self, it: &ThrottleOverride) {
        self.0.remove(&(it.throttle.clone(), it.bucket.clone()));
    }
}

/// A virtual host after a plan.
pub(super) struct ThrottleWarnings<'a> {
    pub(super) vhost: &'a str,
    pub(super) settings: &'a [(&'a str, QueueSettings)],
    /// The queues of the document.
    pub(super) listed: &'a BTreeMap<String, QueueDefinition>,
    pub(super) overrides: &'a OverrideUnits,
}

/// The declarations that share buckets.
struct Variant<'a> {
    queue: &'a str,
    spec: &'a ThrottleSpec,
    /// With a queue that declares each.
    limits: BTreeMap<ThrottleLimit, &'a str>,
}

type ByName<'a> = BTreeMap<&'a str, Vec<Variant<'a>>>;

impl ThrottleWarnings<'_> {
    pub(super) fn all(&self) -> Vec<String> {
        let mut names = ByName::new();
        for (queue, spec) in self.declarations() {
            let all = names.entry(&spec.name).or_default();
            let limits = spec.limits.iter().map(|it| (*it, queue));
            match all.iter_mut().find(|it| it.agrees_with(spec)) {
                Some(it) => it.limits.extend(limits),
                None => all.push(Variant {
                    queue,
                    spec,
                    limits: limits.collect(),
                }),
            }
        }
        let listed = self
            .declarations()
            .filter(|it| self.listed.contains_key(it.0));
        let mut warnings = Vec::from_iter(listed.filter_map(|it| self.stricter(&names, it)));
        warnings.extend(names.values().filter_map(|it| self.conflict(it)));
        warnings.extend(self.unused_overrides(&names));
        warnings
    }

    fn declarations(&self) -> impl Iterator<Item = (&str, &ThrottleSpec)> {
        self.settings.iter().flat_map(|(queue, settings)| {
            let throttles = settings.throttles.iter().flat_map(|it| it.iter());
            throttles.map(|it| (*queue, it))
        })
    }

    /// All limits of shared buckets apply to every queue that uses them.
    fn stricter(&self, names: &ByName<'_>, (queue, spec): (&str, &ThrottleSpec)) -> Option<String> {
        let is_stricter = |other: &ThrottleLimit| {
            let mut own = spec.limits.iter();
            !own.any(|it| {
                it.window_ms >= other.window_ms && it.max_deliveries <= other.max_deliveries
            })
        };
        let variant = names
            .get(&*spec.name)?
            .iter()
            .find(|it| it.agrees_with(spec))?;
        let mut all = variant.limits.iter();
        let (limit, other) = all.find(|(limit, other)| **other != queue && is_stricter(limit))?;
        Some(format!(
            "{} shares the throttle {} with queue {}, whose limit of {} in {} applies to both",
            Label::queue(queue).in_vhost(self.vhost),
            quote(&spec.name),
            quote(other),
            grouped(limit.max_deliveries),
            durations::exact(limit.window_ms)
        ))
    }

    fn conflict(&self, variants: &[Variant<'_>]) -> Option<String> {
        let [one, other, ..] = variants else {
            return None;
        };
        let field = match one.spec.counts == other.spec.counts {
            true => "key",
            false => "value of counts",
        };
        let rival = match one.queue == other.queue {
            true => "its policy".to_owned(),
            false => format!("queue {}", quote(other.queue)),
        };
        Some(format!(
            "{} gives the throttle {} another {field} than {rival}, so they do not share its \
             limit; give both the same {field}, or rename one",
            Label::queue(one.queue).in_vhost(self.vhost),
            quote(&one.spec.name),
        ))
    }

    fn unused_overrides(&self, names: &ByName<'_>) -> impl Iterator<Item = String> {
        let declared = BTreeSet::from_iter(names.values().flatten().flat_map(|it| {
            let name = ThrottleOverride::plain_name(&it.spec.name, self.vhost);
            [None, Some(it.spec.counts)].map(|unit| (name, it.spec.key.len(), unit))
        }));
        let mut unused = BTreeMap::<&str, u64>::new();
        for ((name, bucket), unit) in &self.overrides.0 {
            if !declared.contains(&(name, bucket.len(), *unit)) {
                *unused.entry(name).or_default() += 1;
            }
        }
        unused.into_iter().map(|(name, count)| {
            format!(
                "no queue in virtual host {} has a throttle {} with the key and unit of {}; \
                 correct or delete what no consumer needs",
                quote(self.vhost),
                quote(name),
                counted(count, "override"),
            )
        })
    }
}

impl Variant<'_> {
    fn agrees_with(&self, spec: &ThrottleSpec) -> bool {
        (&self.spec.key, self.spec.counts) == (&spec.key, spec.counts)
    }
}
