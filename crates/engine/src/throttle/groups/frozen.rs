//! The declarations of frozen queues, whose limits still apply to the other queues of a throttle.

use std::collections::BTreeMap;

use tanda_model::ids::NIL;
use tanda_model::{Millis, QueueId, ThrottleSpec, VhostId};

use crate::throttle::registry::Throttles;
use crate::throttle::rules::Declarer;

/// By queue, each declaration with its throttle.
pub(crate) type FrozenDeclarations = BTreeMap<QueueId, Vec<(u32, ThrottleSpec, Declarer)>>;

impl Throttles {
    /// Replaces the declarations of a frozen queue. They have no queue index, because no job waits.
    pub(crate) fn declare_frozen(
        &mut self,
        queue: QueueId,
        namespace: Option<VhostId>,
        all: impl Iterator<Item = (ThrottleSpec, Declarer)>,
        now: Millis,
    ) {
        let all = all.map(|(it, by)| (self.declare(namespace, &it, NIL, by, now), it, by));
        let all = all.collect();
        for (at, spec, by) in self.frozen.insert(queue, all).unwrap_or_default() {
            self.withdraw_from(at, &spec, NIL, by, now);
        }
    }

    /// Withdraws the declarations of the queues that have left or are served again.
    pub(crate) fn withdraw_thawed(&mut self, is_frozen: impl Fn(QueueId) -> bool, now: Millis) {
        let ended = self.frozen.extract_if(.., |queue, _| !is_frozen(*queue));
        for (at, spec, by) in Vec::from_iter(ended.flat_map(|it| it.1)) {
            self.withdraw_from(at, &spec, NIL, by, now);
        }
    }
}
