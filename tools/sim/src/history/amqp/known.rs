//! Tracks whether an object that clients create and delete exists: yes, no or unknown.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Presence {
    #[default]
    No,
    Maybe,
    Yes,
}

/// Counts of pending creations or deletions.
#[derive(Clone, Copy, Debug, Default)]
struct Changes {
    /// In flight.
    open: u32,
    /// No response will arrive, but they may still take effect.
    lost: u32,
}

/// What is known about one object.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Known {
    pub(crate) presence: Presence,
    makes: Changes,
    removes: Changes,
    /// A creation and a deletion were in flight together, so the responses do not show their order.
    is_contested: bool,
}

impl Known {
    const fn changes(&mut self, makes: bool) -> &mut Changes {
        if makes {
            &mut self.makes
        } else {
            &mut self.removes
        }
    }

    /// A change was sent.
    pub(crate) fn on_sent(&mut self, makes: bool) {
        self.changes(makes).open += 1;
        self.is_contested |= self.changes(!makes).open > 0;
        let already = if makes { Presence::Yes } else { Presence::No };
        if self.presence != already {
            self.presence = Presence::Maybe;
        }
    }

    /// A change was confirmed. It determines the state unless an opposite change may have followed
    /// it.
    pub(crate) const fn on_answered(&mut self, makes: bool) {
        let changes = self.changes(makes);
        changes.open = changes.open.saturating_sub(1);
        let was_alone = !self.is_contested;
        let others = self.changes(!makes);
        if others.open == 0 && others.lost == 0 && was_alone {
            self.presence = if makes { Presence::Yes } else { Presence::No };
        } else {
            self.presence = Presence::Maybe;
        }
        self.is_contested &= self.makes.open + self.removes.open > 0;
    }

    /// A change was rejected and had no effect.
    pub(crate) const fn on_refused(&mut self, makes: bool) {
        let changes = self.changes(makes);
        changes.open = changes.open.saturating_sub(1);
        self.is_contested &= self.makes.open + self.removes.open > 0;
    }

    /// Whether a change in this direction may still take effect.
    pub(crate) const fn has_open(&self, makes: bool) -> bool {
        let changes = if makes { &self.makes } else { &self.removes };
        changes.open + changes.lost > 0
    }

    /// Limits the state to `most` after an implicit deletion, unless a pending creation may
    /// recreate the object.
    pub(crate) fn cap(&mut self, most: Presence) {
        let most = if self.has_open(true) {
            most.max(Presence::Maybe)
        } else {
            most
        };
        self.presence = self.presence.min(most);
    }

    /// Sets the state from an observation made with no change in flight.
    pub(crate) fn observe(&mut self, exists: bool) {
        *self = Self::default();
        self.presence = if exists { Presence::Yes } else { Presence::No };
    }

    /// A change will get no response. `may_come` is whether it can still take effect.
    pub(crate) fn on_lost(&mut self, makes: bool, may_come: bool) {
        let changes = self.changes(makes);
        changes.open = changes.open.saturating_sub(1);
        changes.lost += u32::from(may_come);
    }

    /// The broker restarted, so no earlier change is still in flight.
    pub(crate) const fn on_crash(&mut self, is_durable: bool) {
        self.makes.lost = 0;
        self.removes.lost = 0;
        self.is_contested = false;
        if !is_durable {
            self.presence = Presence::No;
        }
    }
}
