//! Chooses the namespace of a queue's throttles: its virtual host, or `None` for the whole broker.

use tanda_model::ids::QueueIndex;

use crate::leader::queue::Queue;
use crate::throttle::registry::Throttles;
use crate::{Engine, EngineConfig, Millis, SubscribeError, ThrottleName, ThrottleSpec, VhostId};

/// Queues that one pass of [`migrate`] visits.
const MIGRATE_QUEUES: u32 = 64;

/// The namespace of a queue's next declaration. All its declarations share one.
pub(super) fn current(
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

fn configured(config: &EngineConfig, queue: &Queue) -> Option<VhostId> {
    let is_per_vhost = !config.has_broker_wide_throttles && config.cluster_version >= 2;
    is_per_vhost.then_some(queue.identity().vhost)
}

/// Checks a queue's new declarations against the others in its namespace.
pub(crate) fn check(
    engine: &Engine,
    index: QueueIndex,
    specs: &[ThrottleSpec],
) -> Result<(), SubscribeError> {
    let Engine {
        config, throttles, ..
    } = engine;
    let vhost = current(config, throttles, engine.state.queues.at(index));
    throttles.check(vhost, specs, 4 * config.limits.throttle_limits_max)
}

/// After a change of the cluster version, moves some declarations to their new namespace.
pub(crate) fn migrate(engine: &mut Engine, now: Millis) {
    // The queues of the previous pass release their waiting messages first.
    let is_drained = engine.throttles.draining.is_empty();
    let Some(from) = engine.throttles.migrate_from.filter(|_| is_drained) else {
        return;
    };
    let to = from.saturating_add(MIGRATE_QUEUES);
    engine.throttles.migrate_from = (to < engine.state.queues.end()).then_some(to);
    for index in from..to {
        if let Some(queue) = engine.state.queues.get(index)
            && current(&engine.config, &engine.throttles, queue)
                != configured(&engine.config, queue)
        {
            let consumers = queue
                .consumers
                .iter()
                .filter_map(|it| engine.consumers.at(*it));
            let specs = consumers.flat_map(|it| &it.options.throttles);
            let specs: Vec<_> = specs.chain(queue.policy.throttles()).cloned().collect();
            engine.gate().withdraw(now, index, &specs);
            engine.gate().declare(now, index, &specs);
        }
    }
}

/// The qualified name of the throttle that a request for statistics means. The request has a
/// qualified name, a declared name, or `NAME@VHOST`. Of several throttles with a declared name, the
/// one in Fila's virtual host wins, and then the one in the oldest virtual host.
pub(crate) fn resolve(engine: &Engine, requested: &str) -> String {
    let (throttles, topology) = (&engine.throttles, &engine.state.topology);
    let fila = topology.find_vhost(&engine.config.fila_vhost);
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
