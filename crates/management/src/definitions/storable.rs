//! The requests that store the entries of a virtual host.

use tanda_model::{
    BindingSpec, ExchangeSpec, PermissionError, VhostId,
    admin::admin_call,
    manage::{
        policy::{SetThrottleOverride, ThrottleOverride},
        schedules::{OnSchedule, SetSchedule},
    },
};
use tanda_runtime::client::ClientError;

use super::{
    InVhost, Item, Queue,
    change::{Change, queue_subject},
    queue::import::QueueImport,
    refusal::{Outcome, Refusal},
    schedule::ScheduleEntry,
};
use crate::admin::Admin;

/// An entry whose virtual host has been looked up.
pub(super) struct Located<S> {
    /// `None` if the virtual host does not exist.
    pub(super) vhost: Option<VhostId>,
    pub(super) item: Item<InVhost<S>>,
}

pub(super) trait Storable {
    /// Like [`Change::subject`], within the virtual host.
    fn subject(&self) -> impl Ord;

    async fn store(&self, to: &mut impl Admin, vhost: VhostId) -> Result<Outcome, ClientError>;
}

impl<S: Storable> Change for Located<S> {
    fn subject(&self) -> impl Ord {
        (self.vhost, self.item.value.1.subject())
    }

    async fn run(&self, target: &mut impl Admin) -> Result<Outcome, ClientError> {
        match self.vhost {
            Some(vhost) => self.item.value.1.store(target, vhost).await,
            None => Ok(Err(PermissionError::VhostNotFound.into())),
        }
    }
}

impl Storable for ExchangeSpec {
    fn subject(&self) -> impl Ord {
        &self.name
    }

    async fn store(&self, to: &mut impl Admin, vhost: VhostId) -> Result<Outcome, ClientError> {
        let spec = Self {
            vhost,
            ..self.clone()
        };
        Ok(outcome(to.ask(admin_call::DeclareExchange { spec }).await?))
    }
}

impl Storable for Queue {
    fn subject(&self) -> impl Ord {
        queue_subject(&self.name)
    }

    async fn store(&self, to: &mut impl Admin, vhost: VhostId) -> Result<Outcome, ClientError> {
        let import = QueueImport {
            target: to,
            vhost,
            queue: self,
        };
        import.run().await
    }
}

impl Storable for BindingSpec {
    fn subject(&self) -> impl Ord {
        (&self.source, &self.destination, &self.key)
    }

    async fn store(&self, to: &mut impl Admin, vhost: VhostId) -> Result<Outcome, ClientError> {
        let spec = Self {
            vhost,
            ..self.clone()
        };
        Ok(outcome(to.ask(admin_call::Bind { spec }).await?))
    }
}

impl Storable for ThrottleOverride {
    fn subject(&self) -> impl Ord {
        (&self.throttle, &self.bucket)
    }

    async fn store(&self, to: &mut impl Admin, vhost: VhostId) -> Result<Outcome, ClientError> {
        let entry = self.clone();
        Ok(outcome(to.ask(SetThrottleOverride { vhost, entry }).await?))
    }
}

impl Storable for ScheduleEntry {
    fn subject(&self) -> impl Ord {
        (&self.request.queue, &self.request.name)
    }

    async fn store(&self, to: &mut impl Admin, vhost: VhostId) -> Result<Outcome, ClientError> {
        let request = SetSchedule {
            vhost,
            ..self.request.clone()
        };
        let stored = outcome(self.replacement.clone().set(to, request).await?);
        let (Ok(()), Some(action)) = (&stored, self.action) else {
            return Ok(stored);
        };
        let request = OnSchedule {
            vhost,
            queue: self.request.queue.clone(),
            name: self.request.name.clone(),
            action,
        };
        Ok(outcome(to.ask(request).await?))
    }
}

fn outcome<R, E: Into<Refusal>>(reply: Result<R, E>) -> Outcome {
    reply.map(drop).map_err(E::into)
}
