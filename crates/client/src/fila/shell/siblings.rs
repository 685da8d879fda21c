//! Further connections of a client, for subscriptions whose queues have other leaders.
//!
//! A consumer must be connected to its queue's leader, so one connection cannot serve all queues of
//! a cluster. Each sibling is a task like the client's own, with one subscription. Settlements
//! still use the client's own connection, whose node forwards them.

use std::collections::BTreeMap;
use std::fmt;

use super::control::Control;
use super::job::Job;
use super::protocol::Fila;
use super::subscribers::Subscribers;
use crate::driver::handle::TaskSender;
use crate::driver::{SubscriptionId, TaskCommand};

/// Starts a task that tries this address first, and takes this command.
pub(crate) type Spawn = Box<dyn Fn(&str, TaskCommand<Fila>) -> TaskSender<Fila> + Send>;

pub(crate) struct Siblings {
    spawn: Spawn,
    /// Dropping a sender closes its task.
    tasks: BTreeMap<SubscriptionId, TaskSender<Fila>>,
}

impl Siblings {
    pub(crate) fn new(spawn: Spawn) -> Self {
        Self {
            spawn,
            tasks: BTreeMap::new(),
        }
    }

    fn start(&mut self, id: SubscriptionId, leader: &str, first: TaskCommand<Fila>) {
        self.tasks.retain(|_, task| !task.is_closed());
        self.tasks.insert(id, (self.spawn)(leader, first));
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
    const fn siblings(&mut self) -> Option<&mut Siblings> {
        match self {
            Self::Main(siblings) => siblings.as_mut(),
            Self::Sibling => None,
        }
    }

    /// Whether a subscription must move to a sibling, because others use the same connection.
    pub(super) fn needs_sibling(&self, subscribers: &Subscribers, id: SubscriptionId) -> bool {
        matches!(self, Self::Main(Some(_))) && subscribers.ids().any(|it| it != id)
    }

    /// `job` opens the subscription, unless it was open before.
    pub(super) fn move_to_sibling(
        &mut self,
        subscribers: &mut Subscribers,
        id: SubscriptionId,
        leader: &str,
        job: Job,
    ) {
        let first = match subscribers.opened.remove(id) {
            Some(subscriber) => TaskCommand::Control(Control::Adopt(Box::new(subscriber))),
            None if subscribers.opening.remove(&id) => TaskCommand::Job(job),
            // The subscription was cancelled.
            None => return,
        };
        if let Some(siblings) = self.siblings() {
            siblings.start(id, leader, first);
        }
    }

    pub(super) fn forward(&mut self, id: SubscriptionId, control: Control) {
        if let Some(task) = self.siblings().and_then(|it| it.tasks.get(&id)) {
            // The subscription may have ended.
            drop(task.send(TaskCommand::Control(control)));
        }
    }

    pub(super) fn cancel(&mut self, id: SubscriptionId) {
        if let Some(task) = self.siblings().and_then(|it| it.tasks.remove(&id)) {
            drop(task.send(TaskCommand::Control(Control::Cancel(id))));
        }
    }

    pub(super) fn close_siblings(&mut self) {
        if let Self::Main(siblings) = self {
            *siblings = None;
        }
    }
}
