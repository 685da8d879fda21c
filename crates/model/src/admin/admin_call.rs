//! Administrative requests paired with their reply types, for callers that wait for the reply.
//!
//! Sessions receive replies as events and use [`AdminRequest`] and [`AdminReply`] directly, so
//! requests that only sessions send have no entry here.

use crate::{
    AdminReply, AdminRequest, ApiKeyHash, BindingInfo, BindingSpec, Bootstrapped,
    CheckScriptsError, CreateApiKeyError, DeclaredQueue, ExchangeInfo, ExchangeSpec, MessageId,
    NewTopicPermissions, NewUser, NewVhostPermissions, PasswordHash, PermissionError,
    PurgeQueueError, PutUserError, QueueDetails, QueueExplanation, QueueInfo, QueueNotFound,
    QueueSummary, TopologyError, UserReply, UserRequest, VhostId, VhostInfo,
};

/// An administrative request with a known reply type.
pub trait AdminCall {
    /// The content of the engine's reply.
    type Reply;

    /// The request to send.
    fn into_request(self) -> AdminRequest;

    /// Unwraps the reply; `None` if it answers another kind of request.
    fn from_reply(reply: AdminReply) -> Option<Self::Reply>;
}

/// Defines a struct per entry: `Name { fields } = request => ReplyVariant: ReplyType;`. The request
/// defaults to the `AdminRequest` variant with the same name and fields.
macro_rules! admin_calls {
    ($(
        $name:ident { $($field:ident: $type:ty),* } $(= $request:expr)?
            => $($variant:ident).+: $reply:ty;
    )*) => {$(
        #[doc = concat!("The `", stringify!($name), "` request; see [`AdminRequest`].")]
        #[derive(Debug)]
        pub struct $name {
            $(#[doc = "See the request."] pub $field: $type,)*
        }

        impl AdminCall for $name {
            type Reply = $reply;

            fn into_request(self) -> AdminRequest {
                let Self { $($field),* } = self;
                admin_calls!(@request $name { $($field),* } $($request)?)
            }

            fn from_reply(reply: AdminReply) -> Option<$reply> {
                let admin_calls!(@reply it $($variant)+) = reply else {
                    return None;
                };
                Some(it)
            }
        }
    )*};
    (@request $name:ident { $($field:ident),* }) => { AdminRequest::$name { $($field),* } };
    (@request $name:ident $fields:tt $request:expr) => { $request };
    (@reply $it:ident User $variant:ident) => { AdminReply::User(UserReply::$variant($it)) };
    (@reply $it:ident $variant:ident) => { AdminReply::$variant($it) };
}

admin_calls! {
    CheckScripts { on_enqueue: Option<String>, on_failure: Option<String> }
        => ScriptsChecked: Result<(), CheckScriptsError>;
    CheckVhostScripts { vhost: VhostId, on_enqueue: Option<String>, on_failure: Option<String> }
        => ScriptsChecked: Result<(), CheckScriptsError>;
    UnsetConfig { vhost: VhostId, key: String }
        = AdminRequest::VhostConfig(vhost, crate::ConfigRequest::Unset { key })
        => ConfigSet: Result<(), crate::RuntimeConfigError>;
    CreateQueue { spec: crate::QueueSpec } = AdminRequest::CreateQueue(Box::new(spec))
        => Created: Result<String, crate::CreateQueueError>;
    PurgeQueue { vhost: VhostId, name: String } => Purged: Result<u64, PurgeQueueError>;
    QueueStats { vhost: VhostId, name: String } => Stats: Result<crate::QueueStats, QueueNotFound>;
    UpdateQueue { vhost: VhostId, name: String, changes: Box<crate::QueueChanges> }
        => Updated: Result<(), crate::UpdateQueueError>;
    DeleteQueue { vhost: VhostId, name: String } => Deleted: Result<(), crate::DeleteQueueError>;
    CountVhost { vhost: VhostId } => VhostCounts: crate::VhostCounts;
    InspectQueue { vhost: VhostId, name: String } => Inspected: Result<QueueDetails, QueueNotFound>;
    ListQueues { vhost: VhostId } = AdminRequest::ListQueues(vhost) => Queues: Vec<QueueSummary>;
    Explain { vhost: VhostId, name: String, message: Option<MessageId> }
        => Explained: Result<QueueExplanation, QueueNotFound>;
    ThrottleStats { name: String, top_buckets: u32 }
        => Throttle: Result<crate::ThrottleStats, crate::ThrottleNotFound>;
    ChangeCluster { change: crate::ClusterChange } = AdminRequest::ChangeCluster(change)
        => ClusterChanged: Result<(), crate::ClusterChangeError>;
    Bootstrap { hash: ApiKeyHash } => Bootstrapped: Result<Bootstrapped, CreateApiKeyError>;
    CreateApiKey { new: crate::NewApiKey } = AdminRequest::CreateApiKey(Box::new(new))
        => ApiKeyCreated: Result<crate::ApiKeyInfo, CreateApiKeyError>;
    CreateBoundApiKey { new: Box<crate::NewApiKey>, vhost: String }
        => ApiKeyCreated: Result<crate::ApiKeyInfo, CreateApiKeyError>;
    SetAcl { id: String, grants: Vec<crate::Grant> }
        => AclSet: Result<crate::ApiKeyInfo, crate::SetAclError>;
    RevokeApiKey { id: String } => ApiKeyRevoked: crate::Removal<crate::ApiKeyInfo>;

    OpenVhost { name: String } => Vhost: Result<VhostId, TopologyError>;
    CreateVhost { name: String } => VhostChanged: Result<(), TopologyError>;
    DeleteVhost { name: String } => VhostDeleted: Result<VhostId, TopologyError>;
    ListVhosts {} => Vhosts: Vec<VhostInfo>;
    ListExchanges { vhost: VhostId } => Exchanges: Result<Vec<ExchangeInfo>, TopologyError>;
    ListQueuesOf { vhost: VhostId } => QueuesOf: Result<Vec<QueueInfo>, TopologyError>;
    ListBindings { vhost: VhostId } => Bindings: Result<Vec<BindingInfo>, TopologyError>;
    DeclareExchange { spec: ExchangeSpec } = AdminRequest::DeclareExchange(Box::new(spec))
        => ExchangeDeclared: Result<(), TopologyError>;
    Bind { spec: BindingSpec } = AdminRequest::Bind(Box::new(spec))
        => Bound: Result<(), TopologyError>;
    Unbind { spec: BindingSpec } = AdminRequest::Unbind(Box::new(spec))
        => Unbound: Result<(), TopologyError>;
    DeleteExchange { vhost: VhostId, name: String, if_unused: bool }
        => ExchangeDeleted: Result<(), TopologyError>;
    DeclareQueue { spec: crate::DeclareQueue } = AdminRequest::DeclareQueue(Box::new(spec))
        => QueueDeclared: Result<DeclaredQueue, TopologyError>;
    RemoveQueue { vhost: VhostId, name: String, if_unused: bool, if_empty: bool }
        => QueueRemoved: Result<u64, TopologyError>;
    RemoveIdleQueue { vhost: VhostId, name: String } => QueueRemoved: Result<u64, TopologyError>;

    PutUser { new: NewUser } = AdminRequest::User(UserRequest::Put(Box::new(new)))
        => User.Put: Result<bool, PutUserError>;
    SeedUser { new: NewUser } = AdminRequest::User(UserRequest::Seed(Box::new(new)))
        => User.Seeded: Result<bool, PutUserError>;
    Rehash { user: String, from: PasswordHash, to: PasswordHash }
        = AdminRequest::User(UserRequest::Rehash { user, from, to })
        => User.Rehashed: bool;
    DeleteUser { name: String } = AdminRequest::User(UserRequest::Delete { name })
        => User.Deleted: crate::Removal;
    SetPermissions { new: NewVhostPermissions }
        = AdminRequest::User(UserRequest::SetPermissions(Box::new(new)))
        => User.PermissionsChanged: Result<(), PermissionError>;
    ClearPermissions { user: String, vhost: String }
        = AdminRequest::User(UserRequest::ClearPermissions { user, vhost })
        => User.PermissionsChanged: Result<(), PermissionError>;
    SetTopicPermissions { new: NewTopicPermissions }
        = AdminRequest::User(UserRequest::SetTopicPermissions(Box::new(new)))
        => User.PermissionsChanged: Result<(), PermissionError>;
    ClearTopicPermissions { user: String, vhost: String, exchange: Option<String> }
        = AdminRequest::User(UserRequest::ClearTopicPermissions { user, vhost, exchange })
        => User.PermissionsChanged: Result<(), PermissionError>;
}
