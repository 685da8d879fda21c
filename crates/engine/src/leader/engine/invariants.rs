//! Checks that the parts of the engine's state agree with each other.

use tanda_model::ids::QueueIndex;

use super::Engine;
use crate::leader::queue::Queue;

pub(super) fn check(engine: &Engine) {
    engine.state.assert_invariants();
    engine
        .quotas
        .assert_invariants(&engine.state, engine.is_data_group());
    engine.watches.assert_invariants(&engine.state.topology);
    engine
        .routes
        .traffic
        .assert_invariants(&engine.state.topology);
    let mut needed = engine
        .deleted_queues
        .queues()
        .map(|queue| queue.segment_refs())
        .sum::<u64>();
    for (index, queue) in engine.state.queues.iter() {
        needed += queue.segment_refs();
        if !queue.placement().is_here() {
            assert!(
                queue.placement().is_frozen() || queue.messages() == 0,
                "messages of another group"
            );
            continue;
        }
        check_queue(engine, index, queue);
    }
    engine.inspector().assert_waiters();
    let all = engine.state.queues.iter().map(|(_, queue)| queue);
    engine
        .consumers
        .assert_invariants(all.chain(engine.deleted_queues.queues()));
    assert_eq!(
        needed,
        engine.storage.segments.total(),
        "references to the log"
    );
    let all = engine.state.queues.iter().map(|(_, queue)| queue);
    let counted = all
        .chain(engine.deleted_queues.queues())
        .map(|it| it.memory_counted);
    assert_eq!(
        counted.sum::<usize>(),
        engine.queue_bytes,
        "memory of queues"
    );
    engine
        .pressure
        .usage
        .assert_invariants(&engine.state.queues);
    let left = (engine.pass.positions.len(), engine.pass.untimed.len());
    assert_eq!(left, (0, 0), "unwritten leases remain after a turn");
}

fn check_queue(engine: &Engine, index: QueueIndex, queue: &Queue) {
    queue.assert_invariants();
    engine.inspector().assert_consumers(index, queue);
    let waiting = queue.can_deliver();
    let name = &queue.identity().name;
    assert!(
        queue.runnable || !waiting,
        "{name} can deliver but is not scheduled"
    );
    assert_eq!(
        queue.runnable,
        engine.agenda.runnable.contains(&index),
        "{name}: scheduling state"
    );
    let awaits_page = queue.awaits_page || !queue.groups.wants_page();
    assert!(awaits_page, "{name} needs a page but is not listed");
    let listed = queue.hooks.as_ref().is_some_and(|hooks| hooks.listed);
    assert!(
        listed || !queue.wants_script(),
        "{name} has script work but is not listed"
    );
    let armed = queue.next_deadline().is_none_or(|next| {
        queue
            .armed
            .is_some_and(|at| at <= next && engine.agenda.timers.contains(&(at, index)))
    });
    assert!(armed, "{name} has a deadline without a timer");
}
