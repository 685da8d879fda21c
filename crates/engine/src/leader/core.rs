//! The parts of the leader's state that a delivery changes.

use std::ops::{Deref, DerefMut};

use tanda_model::ids::QueueIndex;

use crate::leader::consumers::Consumers;
use crate::leader::consumers::flow::FlowControl;
use crate::leader::consumers::subscribe::Subscriptions;
use crate::leader::store::QueueStore;
use crate::leader::store::guard::QueueGuard;
use crate::leader::throttle::admit::ThrottleGate;
use crate::throttle::registry::Throttles;

/// The queues, consumers and throttles. A handler that adds or requeues a message needs all three,
/// because a queue at its length limit delivers before it drops a message. It dereferences to the
/// store; code that borrows another part at the same time names the field.
pub(crate) struct LeaderCore {
    pub(crate) store: QueueStore,
    pub(crate) consumers: Consumers,
    pub(crate) throttles: Throttles,
}

impl LeaderCore {
    /// See [`QueueGuard::nested`].
    #[inline(always)]
    pub(crate) fn changing(&mut self, index: QueueIndex) -> QueueGuard<'_, Self> {
        QueueGuard::nested(self, index)
    }

    pub(crate) fn flow(&mut self) -> FlowControl<'_> {
        FlowControl::new(&mut self.store, &mut self.consumers)
    }

    pub(crate) fn gate(&mut self) -> ThrottleGate<'_> {
        ThrottleGate::new(&mut self.store, &mut self.throttles)
    }

    pub(crate) fn subscriptions(&mut self) -> Subscriptions<'_> {
        Subscriptions::new(&mut self.store, &mut self.consumers, &mut self.throttles)
    }
}

impl Deref for LeaderCore {
    type Target = QueueStore;

    fn deref(&self) -> &QueueStore {
        &self.store
    }
}

impl DerefMut for LeaderCore {
    fn deref_mut(&mut self) -> &mut QueueStore {
        &mut self.store
    }
}

impl AsMut<QueueStore> for LeaderCore {
    fn as_mut(&mut self) -> &mut QueueStore {
        &mut self.store
    }
}
