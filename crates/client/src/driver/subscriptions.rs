//! A client's subscriptions, which outlive its connections.

use std::collections::BTreeMap;

/// Identifies a subscription for the lifetime of the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SubscriptionId(pub(crate) u64);

/// The subscriptions that are open or will be reopened. While one is open, the frames of the
/// current connection name it by a wire ID of type `W`.
#[derive(Debug)]
pub(crate) struct Subscriptions<S, W> {
    by_id: BTreeMap<SubscriptionId, (S, Option<W>)>,
    by_wire_id: BTreeMap<W, SubscriptionId>,
}

impl<S, W> Default for Subscriptions<S, W> {
    fn default() -> Self {
        Self {
            by_id: BTreeMap::new(),
            by_wire_id: BTreeMap::new(),
        }
    }
}

impl<S, W: Copy + Ord> Subscriptions<S, W> {
    /// Adds a subscription that is not open yet.
    pub(crate) fn insert(&mut self, id: SubscriptionId, subscriber: S) {
        self.by_id.insert(id, (subscriber, None));
    }

    /// All subscriptions, oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (SubscriptionId, &S)> {
        self.by_id.iter().map(|(id, entry)| (*id, &entry.0))
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = SubscriptionId> {
        self.by_id.keys().copied()
    }

    pub(crate) fn get(&self, id: SubscriptionId) -> Option<&S> {
        Some(&self.by_id.get(&id)?.0)
    }

    pub(crate) fn get_mut(&mut self, id: SubscriptionId) -> Option<&mut S> {
        Some(&mut self.by_id.get_mut(&id)?.0)
    }

    /// A subscription and its wire ID, if it is open.
    pub(crate) fn get_open(&mut self, id: SubscriptionId) -> Option<(W, &mut S)> {
        let (subscriber, wire_id) = self.by_id.get_mut(&id)?;
        Some(((*wire_id)?, subscriber))
    }

    /// The open subscription that a frame names.
    pub(crate) fn find(&mut self, wire_id: W) -> Option<(SubscriptionId, &mut S)> {
        let id = *self.by_wire_id.get(&wire_id)?;
        Some((id, &mut self.by_id.get_mut(&id)?.0))
    }

    /// Marks a subscription as open. Returns `false` if it was removed in the meantime.
    pub(crate) fn attach(&mut self, id: SubscriptionId, wire_id: W) -> bool {
        let Some(entry) = self.by_id.get_mut(&id) else {
            return false;
        };
        entry.1 = Some(wire_id);
        self.by_wire_id.insert(wire_id, id);
        true
    }

    /// Marks a subscription as not open, and returns the wire ID that it had.
    pub(crate) fn detach(&mut self, id: SubscriptionId) -> Option<W> {
        let wire_id = self.by_id.get_mut(&id)?.1.take()?;
        self.by_wire_id.remove(&wire_id);
        Some(wire_id)
    }

    /// Marks all subscriptions as not open, after a disconnect.
    pub(crate) fn detach_all(&mut self) {
        self.by_wire_id.clear();
        self.by_id.values_mut().for_each(|entry| entry.1 = None);
    }

    pub(crate) fn remove(&mut self, id: SubscriptionId) -> Option<S> {
        self.detach(id);
        Some(self.by_id.remove(&id)?.0)
    }

    pub(crate) fn remove_if(&mut self, matches: impl Fn(SubscriptionId, &S) -> bool) -> Vec<S> {
        let matching = self.iter().filter(|(id, it)| matches(*id, it));
        let ids: Vec<_> = matching.map(|(id, _)| id).collect();
        ids.into_iter().filter_map(|id| self.remove(id)).collect()
    }

    pub(crate) fn take_all(&mut self) -> Vec<S> {
        self.remove_if(|_, _| true)
    }
}
