//! Chooses the namespace of a queue's throttles: its virtual host, or `None` for the whole broker.

use tanda_model::ids::QueueIndex;
use tanda_model::settings::{Setting, SettingError, Values};
use tanda_model::{EngineConfig, SubscribeError, ThrottleName, ThrottleSpec, VhostId};

use crate::leader::store::QueueStore;
use crate::throttle::declarations::Variants;
use crate::throttle::registry::Throttles;

/// A throttle can have the limits of this many full declarations. Queues have room to change theirs
/// one after another.
const CONSUMER_DECLARATIONS: usize = 4;
const QUEUE_DECLARATIONS: usize = 8;

/// The namespace of the throttles that the queues of a virtual host declare.
pub(crate) fn of(config: &EngineConfig, vhost: VhostId) -> Option<VhostId> {
    (!config.has_broker_wide_throttles).then_some(vhost)
}

/// Checks a consumer's declarations against the others in its queue's namespace.
pub(crate) fn check(
    store: &QueueStore,
    throttles: &Throttles,
    index: QueueIndex,
    specs: &[ThrottleSpec],
) -> Result<(), SubscribeError> {
    let config = store.config();
    let vhost = of(config, store.queue(index).identity().vhost);
    specs.iter().try_for_each(|spec| {
        let limits_max = CONSUMER_DECLARATIONS * config.limits.throttle_limits_max;
        Variants::new(throttles, &spec.qualified_name(vhost)).check(spec, limits_max)
    })
}

/// Checks the settings that a queue is about to get. Once stored, they are always declared.
pub(crate) fn check_settings(
    store: &QueueStore,
    throttles: &Throttles,
    vhost: VhostId,
    values: &Values,
) -> Result<(), SettingError> {
    let config = store.config();
    let vhost = of(config, vhost);
    let limits_max = QUEUE_DECLARATIONS * config.limits.throttle_limits_max;
    let specs = values.get(Setting::Throttles).map(|it| it.to_throttles());
    specs.iter().flatten().try_for_each(|spec| {
        let name = spec.qualified_name(vhost);
        let checked = Variants::new(throttles, &name).check_count(spec, limits_max);
        checked.map_err(|problem| {
            let rest = format!("has {:?}, of which {problem}; use another name", spec.name);
            SettingError::new(Setting::Throttles, rest)
        })
    })
}

pub(crate) fn allows(
    store: &QueueStore,
    throttles: &Throttles,
    index: QueueIndex,
    spec: &ThrottleSpec,
) -> bool {
    check(store, throttles, index, core::slice::from_ref(spec)).is_ok()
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
