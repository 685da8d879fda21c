//! Combines a queue's own settings with those of its policies.

use std::sync::Arc;

use tanda_model::Defaults;
use tanda_model::settings::{QueueDefinition, QueueSettings, Resolver, Setting};

use super::set::Matched;

/// A queue's effective settings under its policies.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Overlay {
    pub(crate) matched: Arc<Matched>,
    pub(crate) settings: QueueSettings,
    pub(crate) without_effect: Vec<&'static str>,
}

impl Overlay {
    pub(crate) fn new(own: &QueueDefinition, matched: Arc<Matched>, defaults: &Defaults) -> Self {
        let resolver = Resolver::new(own, Some(&matched.values), defaults);
        let is_used = |key| Setting::from_name(key).is_some_and(|it| resolver.uses_policy(it));
        Self {
            settings: QueueSettings::new(&resolver),
            without_effect: matched
                .keys
                .iter()
                .copied()
                .filter(|key| !is_used(key))
                .collect(),
            matched,
        }
    }
}
