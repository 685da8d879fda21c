//! Further connections of a client, for subscriptions whose queues have other leaders.
//!
//! A consumer must be connected to its queue's leader, so one connection cannot serve all queues of
//! a cluster. Each sibling is a task like the client's own, with one subscription. Settlements
//! still use the client's own connection, whose node forwards them.

use std::collections::BTreeMap;
use std::fmt;

use tokio::sync::mpsc::UnboundedSender;

use super::handle::Command;
use super::subscriptions::SlotId;

/// Starts a task that tries this address first, and takes this command.
pub(crate) type Spawn = Box<dyn Fn(&str, Command) -> UnboundedSender<Command> + Send>;

pub(crate) struct Siblings {
    spawn: Spawn,
    /// Dropping a sender closes its task.
    tasks: BTreeMap<SlotId, UnboundedSender<Command>>,
}

impl Siblings {
    pub(crate) fn new(spawn: Spawn) -> Self {
        Self {
            spawn,
            tasks: BTreeMap::new(),
        }
    }

    pub(super) fn start(&mut self, slot: SlotId, leader: &str, first: Command) {
        self.tasks.retain(|_, task| !task.is_closed());
        self.tasks.insert(slot, (self.spawn)(leader, first));
    }
}

impl fmt::Debug for Siblings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.tasks.keys()).finish()
    }
}

#[derive(Debug)]
pub(crate) enum Role {
    /// The client's own task. It has no siblings if it cannot dial other nodes.
    Main(Option<Siblings>),
    /// The task ends with its subscription.
    Sibling,
}

impl Role {
    pub(super) const fn siblings(&mut self) -> Option<&mut Siblings> {
        match self {
            Self::Main(siblings) => siblings.as_mut(),
            Self::Sibling => None,
        }
    }

    pub(super) fn forward(&mut self, slot: SlotId, command: Command) {
        if let Some(task) = self.siblings().and_then(|it| it.tasks.get(&slot)) {
            // The subscription may have ended.
            drop(task.send(command));
        }
    }

    pub(super) fn cancel(&mut self, slot: SlotId) {
        if let Some(task) = self.siblings().and_then(|it| it.tasks.remove(&slot)) {
            drop(task.send(Command::Cancel(slot)));
        }
    }

    pub(super) fn close_siblings(&mut self) {
        if let Self::Main(siblings) = self {
            *siblings = None;
        }
    }
}
