//! Lets a queue share a throttle whose key release 0.1.2 stored with the same text.

use tanda_model::ThrottleSpec;
use tanda_model::ids::QueueIndex;
use tanda_model::settings::{KeyValue, Setting};

use super::namespace;
use crate::leader::store::QueueStore;
use crate::throttle::registry::Throttles;

/// The throttles to declare for the queue's `new` ones, which replace `old`. The texts of a key
/// name headers if the throttle's name already has that meaning.
pub(crate) fn resolve(
    store: &QueueStore,
    throttles: &Throttles,
    index: QueueIndex,
    new: &[ThrottleSpec],
    old: &[ThrottleSpec],
) -> Vec<ThrottleSpec> {
    let queue = store.queue(index);
    let effective = queue
        .resolver(&store.config().defaults)
        .get(Setting::Throttles);
    let own = queue.definition().values.get(Setting::Throttles);
    let by_headers: Vec<ThrottleSpec> = (effective.iter().chain(own))
        .flat_map(|it| KeyValue(Setting::Throttles, it).written().to_throttles())
        .collect();
    let fits = |it: &ThrottleSpec| namespace::allows(store, throttles, index, it);
    let mut resolved = new.to_vec();
    for spec in &mut resolved {
        if !fits(spec)
            && let Some(other) = by_headers.iter().find(|it| it.name == spec.name)
            && fits(other)
            // Otherwise, the queues of a changed policy would keep each other on its old key.
            && !old.iter().any(|it| it.name == other.name && it.key == other.key)
        {
            spec.key.clone_from(&other.key);
        }
    }
    resolved
}
