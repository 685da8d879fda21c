//! Chooses the namespace of a queue's throttles: its virtual host, or `None` for the whole broker.

use tanda_model::ids::QueueIndex;
use tanda_model::settings::Setting;
use tanda_model::{EngineConfig, Feature, SubscribeError, ThrottleName, ThrottleSpec, VhostId};

use crate::leader::queue::Queue;
use crate::leader::store::QueueStore;
use crate::throttle::declarations::DeclarationCheck;
use crate::throttle::registry::Throttles;

/// The namespace of a queue's next declaration. All its declarations share one.
pub(crate) fn current(
    config: &EngineConfig,
    throttles: &Throttles,
    queue: &Queue,
) -> Option<VhostId> {
    let first = queue.throttled.applying().find_map(|it| throttles.at(it.0));
    let own = queue.identity().vhost;
    first.map_or_else(
        || configured(config, queue),
        |it| it.vhost.filter(|it| *it == own),
    )
}

pub(crate) fn configured(config: &EngineConfig, queue: &Queue) -> Option<VhostId> {
    let is_per_vhost = !config.has_broker_wide_throttles && config.supports(Feature::VhostScopes);
    is_per_vhost.then_some(queue.identity().vhost)
}

/// Checks a queue's new declarations against the others in its namespace.
pub(crate) fn check(
    store: &QueueStore,
    throttles: &Throttles,
    index: QueueIndex,
    specs: &[ThrottleSpec],
) -> Result<(), SubscribeError> {
    let config = store.config();
    let vhost = current(config, throttles, store.queue(index));
    DeclarationCheck(throttles).check(vhost, specs, 4 * config.limits.throttle_limits_max)
}

pub(crate) fn allows(
    store: &QueueStore,
    throttles: &Throttles,
    index: QueueIndex,
    spec: &ThrottleSpec,
) -> bool {
    check(store, throttles, index, core::slice::from_ref(spec)).is_ok()
}

/// A throttle of the queue to which its policy, another queue or a consumer gives another unit.
pub(crate) fn unit_conflict(
    config: &EngineConfig,
    throttles: &Throttles,
    queue: &Queue,
) -> Option<String> {
    let effective = queue.settings().throttles.as_ref()?;
    let own = queue
        .policy
        .values()
        .and_then(|_| queue.definition().values.get(Setting::Throttles));
    let own = own.map(|it| it.to_throttles()).unwrap_or_default();
    let vhost = current(config, throttles, queue);
    let conflict = effective.iter().find(|spec| {
        own.iter()
            .any(|it| it.name == spec.name && it.counts != spec.counts)
            || DeclarationCheck(throttles).has_other_unit(vhost, spec)
    });
    Some(conflict?.name.clone())
}

/// The qualified name of the throttle that a request for statistics means. The request has an
/// exact, qualified or declared name, or `NAME@VHOST`. Of several throttles with a declared name,
/// the one in Fila's virtual host wins, and then the one in the oldest virtual host.
pub(crate) fn resolve(store: &QueueStore, throttles: &Throttles, requested: &str) -> String {
    if let Some(exact) = requested.strip_suffix(ThrottleName::SEPARATOR) {
        return exact.to_owned();
    }
    let topology = store.topology();
    let fila = topology.find_vhost(&store.config().fila_vhost);
    let find = |ThrottleName { name, vhost }: ThrottleName<'_>| {
        let own = throttles.namesakes(name).filter(|it| it.1.is_declared());
        // With the names of the other groups, every group chooses the same throttle.
        let foreign = throttles.tokens.iter().flat_map(|it| it.foreign_names());
        (own.map(|it| &*it.1.name).chain(foreign))
            .map(ThrottleName::parse)
            .filter(|it| it.name == name && it.vhost.zip(vhost).is_none_or(|(a, b)| a == b))
            .min_by_key(|it| (it.vhost != fila, it.vhost))
            .map(|it| it.to_string())
    };
    let with_suffix = topology.vhosts().iter().filter_map(|(id, vhost)| {
        let name = requested.strip_suffix(&**vhost)?.strip_suffix('@')?;
        Some(ThrottleName {
            name,
            vhost: Some(*id),
        })
    });
    let mut candidates = core::iter::once(ThrottleName::parse(requested)).chain(with_suffix);
    candidates
        .find_map(find)
        .unwrap_or_else(|| requested.to_owned())
}
