//! Administrative requests that only the management API sends, by family.

/// Defines a family from entries `Name { fields } -> Reply;`: a struct per entry that implements
/// [`crate::AdminCall`], and the family's `Request` and `Reply` enums.
macro_rules! family {
    ($family:ident: $(
        $(#[$doc:meta])*
        $name:ident { $($(#[$field_doc:meta])* $field:ident: $type:ty),* $(,)? } -> $reply:ty;
    )*) => {
        /// A request of this family.
        #[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
        pub enum Request {
            $($(#[$doc])* $name($name),)*
        }

        /// The reply to the request of the same name.
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        pub enum Reply {
            $($(#[$doc])* $name($reply),)*
        }

        impl From<Reply> for $crate::AdminReply {
            fn from(reply: Reply) -> Self {
                Self::Manage(Box::new($crate::manage::Reply::$family(reply)))
            }
        }

        $(
            $(#[$doc])*
            #[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
            pub struct $name {
                $($(#[$field_doc])* pub $field: $type,)*
            }

            impl $crate::AdminCall for $name {
                type Reply = $reply;

                fn into_request(self) -> $crate::AdminRequest {
                    let request = $crate::manage::Request::$family(Request::$name(self));
                    $crate::AdminRequest::Manage(Box::new(request))
                }

                fn from_reply(reply: $crate::AdminReply) -> Option<$reply> {
                    if let $crate::AdminReply::Manage(reply) = reply
                        && let $crate::manage::Reply::$family(Reply::$name(it)) = *reply
                    {
                        return Some(it);
                    }
                    None
                }
            }
        )*
    };
}

pub mod browse;
pub mod catalog;
pub mod consumers;
pub mod controls;
pub mod failures;
pub mod import;
pub mod job_batches;
pub mod messages;
pub mod monitor;
pub mod outcomes;
pub mod policy;
pub mod quotas;
pub mod reports;
pub mod routing;
pub mod sample_changes;
pub mod schedules;
pub mod settings;
pub mod shares;
pub mod tenant;
pub mod throttles;
pub mod times;
pub mod work;

/// A management request.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub enum Request {
    /// Reads and moves messages.
    Browse(browse::Request),
    /// Lists consumers.
    Consumers(consumers::Request),
    /// Reads statistics.
    Monitor(monitor::Request),
    /// Manages policies and other parameters.
    Policy(policy::Request),
    /// Manages quotas.
    Quotas(quotas::Request),
    /// Inspects exchanges and routes.
    Routing(routing::Request),
    /// Lists throttles.
    Throttles(throttles::Request),
    /// Describes a queue's settings.
    Settings(settings::Request),
    /// The reply is [`crate::AdminReply::Created`].
    DefineQueue(settings::DefineQueue),
    /// The reply is [`crate::AdminReply::Updated`].
    ChangeSettings(settings::ChangeSettings),
    /// Pauses and limits deliveries.
    Controls(controls::Request),
    /// Acts on single messages, and removes some.
    Messages(messages::Request),
    /// Stores another broker's messages.
    Import(import::Request),
    /// Lists the contents of all virtual hosts.
    Catalog(catalog::Request),
    /// Reads cooldowns and other statistics of the work in queues.
    Work(work::Request),
    /// Sets, lists and controls schedules.
    Schedules(schedules::Request),
    /// Closes, cancels and lists job batches.
    JobBatches(job_batches::Request),
    /// The reply is [`crate::AdminReply::Created`].
    ImportQueue(settings::ImportQueue),
    /// Reads the reports of tracked jobs, and changes their links.
    Reports(reports::Request),
}

/// The reply to a [`Request`] of the same family.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub enum Reply {
    /// See [`Request::Browse`].
    Browse(browse::Reply),
    /// See [`Request::Consumers`].
    Consumers(consumers::Reply),
    /// See [`Request::Monitor`].
    Monitor(monitor::Reply),
    /// See [`Request::Policy`].
    Policy(policy::Reply),
    /// See [`Request::Quotas`].
    Quotas(quotas::Reply),
    /// See [`Request::Routing`].
    Routing(routing::Reply),
    /// See [`Request::Throttles`].
    Throttles(throttles::Reply),
    /// See [`Request::Settings`].
    Settings(settings::Reply),
    /// See [`Request::Controls`].
    Controls(controls::Reply),
    /// See [`Request::Messages`].
    Messages(messages::Reply),
    /// See [`Request::Import`].
    Import(import::Reply),
    /// See [`Request::Catalog`].
    Catalog(catalog::Reply),
    /// See [`Request::Work`].
    Work(work::Reply),
    /// See [`Request::Schedules`].
    Schedules(schedules::Reply),
    /// See [`Request::JobBatches`].
    JobBatches(job_batches::Reply),
    /// See [`Request::Reports`].
    Reports(reports::Reply),
}

impl Reply {
    /// Approximate memory that the reply holds while it waits for the disk.
    #[must_use]
    pub fn weight_bytes(&self) -> usize {
        match self {
            Self::Browse(reply) => reply.weight_bytes(),
            Self::Consumers(reply) => reply.weight_bytes(),
            Self::Monitor(reply) => reply.weight_bytes(),
            Self::Policy(reply) => reply.weight_bytes(),
            Self::Quotas(reply) => reply.weight_bytes(),
            Self::Routing(reply) => reply.weight_bytes(),
            Self::Throttles(reply) => reply.weight_bytes(),
            Self::Messages(reply) => reply.weight_bytes(),
            Self::Controls(reply) => reply.weight_bytes(),
            Self::Settings(reply) => reply.weight_bytes(),
            Self::Catalog(reply) => reply.weight_bytes(),
            Self::Schedules(reply) => reply.weight_bytes(),
            Self::JobBatches(reply) => reply.weight_bytes(),
            Self::Work(reply) => reply.weight_bytes(),
            Self::Reports(reply) => reply.weight_bytes(),
            Self::Import(_) => 0,
        }
    }
}
