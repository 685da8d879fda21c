//! Evaluates policies without storing them, for dry runs.

use tanda_model::manage::policy::PolicyEntry;
use tanda_model::settings::{QueueDefinition, QueueSettings, QueueType};
use tanda_model::{AppliedPolicy, Defaults, TopologyError};

use super::overlay::Overlay;
use super::set::{Object, PolicySet};

/// The policies that a virtual host could have.
#[derive(Debug)]
pub struct PolicyPreview(PolicySet);

impl PolicyPreview {
    /// Compiles all policies of a virtual host.
    ///
    /// # Errors
    /// A policy is invalid, or there are too many.
    pub fn new(entries: &[PolicyEntry]) -> Result<Self, TopologyError> {
        let mut set = PolicySet::default();
        for compiled in set.prepare(entries)? {
            set.insert(compiled);
        }
        Ok(Self(set))
    }

    /// The names and the merged definition of the policies that a queue would have.
    pub fn applied(
        &mut self,
        name: &str,
        queue_type: QueueType,
        is_dead_letter_queue: bool,
    ) -> AppliedPolicy {
        let matched = self.0.find(
            "/",
            Object::queue(queue_type, is_dead_letter_queue),
            name,
            &mut 0,
        );
        matched.map(|it| it.describe(&[])).unwrap_or_default()
    }

    /// The policy that an exchange would have.
    pub fn applied_to_exchange(&mut self, name: &str) -> AppliedPolicy {
        let matched = self.0.find("/", Object::Exchange, name, &mut 0);
        matched.map(|it| it.describe(&[])).unwrap_or_default()
    }

    /// The effective configuration of a queue with these own settings. Retry delays that no policy
    /// sets have the built-in defaults.
    pub fn settings(&mut self, name: &str, own: &QueueDefinition) -> QueueSettings {
        let object = Object::queue(own.queue_type, own.is_dead_letter_queue);
        match self.0.find("/", object, name, &mut 0) {
            Some(matched) => Overlay::new(own, matched, &Defaults::default()).settings,
            None => own.resolve(&Defaults::default()),
        }
    }
}
