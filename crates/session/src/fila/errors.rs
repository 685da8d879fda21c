//! Maps engine errors to Fila error codes.

use tanda_model::{
    CreateApiKeyError, CreateQueueError, DeleteQueueError, PublishError, RedriveError,
    RuntimeConfigError, SetAclError, SettleError, SubscribeError, UpdateQueueError,
};
use tanda_wire::fila::ErrorCode;

/// One item of an `EnqueueResult`.
pub(super) const fn publish(error: PublishError) -> ErrorCode {
    match error {
        PublishError::QueueNotFound
        | PublishError::ExchangeNotFound
        | PublishError::ExchangeInternal
        | PublishError::ExchangeNotTopic
        | PublishError::TooManyExchanges => ErrorCode::QueueNotFound,
        PublishError::ReservedQueueName => ErrorCode::ReservedQueueName,
        PublishError::Forbidden => ErrorCode::Forbidden,
        PublishError::OrderingKeyMissing => ErrorCode::OrderingKeyMissing,
        PublishError::InvalidHeader
        | PublishError::Ignored(_)
        | PublishError::TooLarge
        | PublishError::RouteTooCostly => ErrorCode::InvalidFrame,
        // The only code that tells a producer to retry. `Overloaded` is answered for the whole
        // batch.
        PublishError::QueueFull | PublishError::Overloaded | PublishError::Limited(_) => {
            ErrorCode::ChannelFull
        }
        PublishError::ScriptFailed => ErrorCode::ScriptError,
        PublishError::ScriptTimedOut => ErrorCode::ScriptTimeout,
        PublishError::Storage => ErrorCode::StorageError,
    }
}

/// One item of an `AckResult`, `NackResult` or `ExtendLeaseResult`.
pub(super) const fn settle(error: SettleError) -> ErrorCode {
    match error {
        SettleError::MessageNotFound
        | SettleError::Superseded
        | SettleError::Elsewhere
        | SettleError::Restricted { .. } => ErrorCode::MessageNotFound,
        SettleError::Forbidden => ErrorCode::Forbidden,
    }
}

/// The code and text of the `Error` reply to a `Consume`.
pub(super) fn subscribe(error: &SubscribeError) -> (ErrorCode, String) {
    match error {
        SubscribeError::QueueNotFound => (
            ErrorCode::QueueNotFound,
            "there is no queue of this name".to_owned(),
        ),
        SubscribeError::NotLeader(_) => (
            ErrorCode::NotLeader,
            "another node leads this queue".to_owned(),
        ),
        SubscribeError::TokenInUse => (
            ErrorCode::InternalError,
            "the subscription token is already in use".to_owned(),
        ),
        // Retrying does not help, so this must not be ChannelFull.
        SubscribeError::TooMany { max } => (
            ErrorCode::InvalidConfigValue,
            format!(
                "this connection is at its limit of {max} subscriptions: cancel one or \
                 open another connection"
            ),
        ),
        SubscribeError::InvalidThrottle { name, problem } => (
            ErrorCode::InvalidThrottle,
            format!("throttle {name:?}: {problem}"),
        ),
        SubscribeError::ResourceLocked(text) | SubscribeError::AccessRefused(text) => {
            (ErrorCode::Forbidden, text.clone())
        }
        SubscribeError::ThrottleConflict { name } => (
            ErrorCode::ThrottleConflict,
            format!(
                "throttle {name:?} is declared by other subscribers with another key, or counts \
                 cost: use their key, or another name"
            ),
        ),
    }
}

/// `CreateQueueResult`.
pub(super) const fn create_queue(error: &CreateQueueError) -> ErrorCode {
    match error {
        CreateQueueError::AlreadyExists => ErrorCode::QueueAlreadyExists,
        CreateQueueError::ReservedName => ErrorCode::ReservedQueueName,
        CreateQueueError::InvalidSetting { .. }
        | CreateQueueError::TooManyQueues { .. }
        | CreateQueueError::OverQuota(_) => ErrorCode::InvalidConfigValue,
        CreateQueueError::ScriptsUnsupported | CreateQueueError::ScriptRefused { .. } => {
            ErrorCode::LuaCompilationError
        }
        // Fila's virtual host always exists.
        CreateQueueError::VhostNotFound
        | CreateQueueError::LowMemory { .. }
        | CreateQueueError::Storage => ErrorCode::StorageError,
    }
}

/// `UpdateQueueResult`. `UpdateQueue` has no fields for immutable settings, so `ImmutableSetting`
/// arises only for dead-letter queues.
pub(super) const fn update_queue(error: &UpdateQueueError) -> ErrorCode {
    match error {
        UpdateQueueError::Exclusive => ErrorCode::Forbidden,
        UpdateQueueError::NotFound => ErrorCode::QueueNotFound,
        UpdateQueueError::ReservedName | UpdateQueueError::SourceOnly { .. } => {
            ErrorCode::ImmutableSetting
        }
        UpdateQueueError::InvalidSetting { .. } => ErrorCode::InvalidConfigValue,
        UpdateQueueError::ScriptsUnsupported | UpdateQueueError::ScriptRefused { .. } => {
            ErrorCode::LuaCompilationError
        }
        UpdateQueueError::Storage => ErrorCode::StorageError,
    }
}

/// `DeleteQueueResult`.
pub(super) const fn delete_queue(error: DeleteQueueError) -> ErrorCode {
    match error {
        DeleteQueueError::NotFound => ErrorCode::QueueNotFound,
        DeleteQueueError::ReservedName => ErrorCode::ReservedQueueName,
        DeleteQueueError::Exclusive => ErrorCode::Forbidden,
    }
}

/// `RedriveResult`.
pub(super) const fn redrive(error: RedriveError) -> ErrorCode {
    match error {
        RedriveError::NotFound => ErrorCode::QueueNotFound,
        RedriveError::NotDeadLetterQueue => ErrorCode::NotADLQ,
    }
}

/// `SetConfigResult`.
pub(super) const fn set_config(error: RuntimeConfigError) -> ErrorCode {
    match error {
        RuntimeConfigError::BadKey { .. }
        | RuntimeConfigError::TooMany { .. }
        | RuntimeConfigError::TooManyBytes { .. }
        | RuntimeConfigError::VhostNotFound => ErrorCode::InvalidConfigValue,
        RuntimeConfigError::Storage => ErrorCode::StorageError,
    }
}

/// `CreateApiKeyResult`.
pub(super) const fn create_key(error: &CreateApiKeyError) -> ErrorCode {
    match error {
        CreateApiKeyError::BadName { .. }
        | CreateApiKeyError::TooMany { .. }
        | CreateApiKeyError::BadVhost { .. } => ErrorCode::InvalidConfigValue,
        // Secrets are random, so a collision is a bug.
        CreateApiKeyError::SecretInUse => ErrorCode::InternalError,
        CreateApiKeyError::Storage => ErrorCode::StorageError,
    }
}

/// `SetAclResult`.
pub(super) const fn set_acl(error: &SetAclError) -> ErrorCode {
    match error {
        SetAclError::NotFound => ErrorCode::ApiKeyNotFound,
        SetAclError::TooMany { .. }
        | SetAclError::BadPattern { .. }
        | SetAclError::TooManyBytes { .. } => ErrorCode::InvalidConfigValue,
    }
}

/// The code of a result without a success value.
pub(super) fn code_of<T, E>(result: Result<T, E>, code: impl FnOnce(E) -> ErrorCode) -> ErrorCode {
    result.map_or_else(code, |_| ErrorCode::Ok)
}
