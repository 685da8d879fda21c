//! Creates, changes and describes queues by the names of their settings.

use serde::{Deserialize, Serialize};

use crate::settings::{
    Changes, ImportedSettings, QueueDefinition, Setting, SettingValue, Source, Values,
};
use crate::{
    AdminReply, AdminRequest, AppliedPolicy, DeclareQueue, QueueNotFound, QueueSpec, Subject,
    VhostId,
};

family! { Settings:
    /// Reports each effective value of a queue.
    ShowSettings {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
    } -> Result<Box<SettingsReport>, QueueNotFound>;
    /// Names the user or API key that created a queue, if any.
    ShowCreator {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
    } -> Option<Subject>;
}

/// Creates a queue unless the name is taken.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DefineQueue {
    /// The virtual host.
    pub vhost: VhostId,
    /// The queue's name.
    pub name: String,
    /// See [`QueueDefinition::new`].
    pub values: Values,
    /// The user or API key whose quota the queue counts against.
    pub creator: Option<Subject>,
}

/// Creates a queue and changes its settings in one record, unless the name is taken.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ImportQueue {
    /// What creates the queue.
    pub origin: QueueOrigin,
    /// The settings that differ from it.
    pub settings: ImportedSettings,
}

/// The request that an application may repeat after an [`ImportQueue`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum QueueOrigin {
    /// That of AMQP or FireMQ.
    Declared(Box<DeclareQueue>),
    /// That of Fila.
    Fila(Box<QueueSpec>),
}

impl ImportQueue {
    /// Like Fila's `CreateQueue`, but without that protocol's rule for idempotency keys.
    pub fn of(spec: QueueSpec) -> Self {
        Self {
            origin: QueueOrigin::Fila(Box::new(spec)),
            settings: ImportedSettings::default(),
        }
    }

    /// The queue's virtual host and name.
    pub fn queue(&self) -> (VhostId, &str) {
        match &self.origin {
            QueueOrigin::Declared(it) => (it.vhost, &it.name),
            QueueOrigin::Fila(it) => (it.vhost, &it.name),
        }
    }
}

/// Changes some of a queue's settings, or none if one change is refused.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangeSettings {
    /// The virtual host.
    pub vhost: VhostId,
    /// The queue's name.
    pub name: String,
    /// The changes.
    pub changes: Changes,
}

impl crate::AdminCall for DefineQueue {
    type Reply = Result<String, crate::CreateQueueError>;

    fn into_request(self) -> AdminRequest {
        AdminRequest::Manage(Box::new(super::Request::DefineQueue(self)))
    }

    fn from_reply(reply: AdminReply) -> Option<Self::Reply> {
        crate::admin::admin_call::CreateQueue::from_reply(reply)
    }
}

impl crate::AdminCall for ImportQueue {
    type Reply = Result<String, crate::CreateQueueError>;

    fn into_request(self) -> AdminRequest {
        AdminRequest::Manage(Box::new(super::Request::ImportQueue(self)))
    }

    fn from_reply(reply: AdminReply) -> Option<Self::Reply> {
        DefineQueue::from_reply(reply)
    }
}

impl crate::AdminCall for ChangeSettings {
    type Reply = Result<(), crate::UpdateQueueError>;

    fn into_request(self) -> AdminRequest {
        AdminRequest::Manage(Box::new(super::Request::ChangeSettings(self)))
    }

    fn from_reply(reply: AdminReply) -> Option<Self::Reply> {
        crate::admin::admin_call::UpdateQueue::from_reply(reply)
    }
}

/// The settings of a queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsReport {
    /// The queue's own settings.
    pub definition: QueueDefinition,
    /// The queue's policies, and the settings whose change is pending.
    pub policy: AppliedPolicy,
    /// All settings, in the order of [`Setting::ALL`].
    pub effective: Vec<(Setting, Option<SettingValue>, Source)>,
}

impl Reply {
    /// Scripts and arguments are shared with the queue.
    pub(super) const fn weight_bytes(&self) -> usize {
        size_of::<(Setting, SettingValue, Source)>() * Setting::ALL.len()
    }
}
