//! Explanations and fixes for Fila error codes, most of which arrive without a message.

use tanda_client::ErrorCode;

/// The hint for `code`; `None` if there is nothing to add to its name.
pub(super) fn of(code: ErrorCode) -> Option<&'static str> {
    let found = HINTS.iter().find(|(known, _)| *known == code);
    found.map(|(_, hint)| *hint)
}

const HINTS: &[(ErrorCode, &str)] = &[
    (
        ErrorCode::ApiKeyNotFound,
        "no API key has this ID; `tanda key list` shows all keys",
    ),
    (
        ErrorCode::Unauthorized,
        "the broker no longer accepts the API key: it has expired or was revoked; pass another \
         one with --api-key-file FILE or TANDA_API_KEY",
    ),
    (
        ErrorCode::Forbidden,
        "the login does not allow this. An API key needs a grant (`tanda key show KEY_ID`, `tanda \
         key update`), and a user a permission (`tanda permission list`; sending needs write on \
         amq.default). Scripts and `config` need a user's administrator tag, and only \
         administrators and superadmins can manage API keys",
    ),
    (
        ErrorCode::AuthStateStale,
        "the broker cannot verify API keys right now; try again, or use another node",
    ),
    (
        ErrorCode::LuaCompilationError,
        "the broker cannot load a script: it has a syntax error, fails while loading, or does \
         not define its function",
    ),
    (
        ErrorCode::ScriptError,
        "the on_enqueue script of the queue failed on the job, which was not stored; the \
             same job will fail again until the script or the job is changed. `tanda \
             queue explain QUEUE` shows the error",
    ),
    (
        ErrorCode::ScriptTimeout,
        "the on_enqueue script of the queue took too long, and the job was not stored; try \
         again, or speed up the script",
    ),
    (
        ErrorCode::ThrottleConflict,
        "others declare a throttle of this name with another key, or count cost in it; use the \
         same key or a different name. `tanda throttle show NAME` shows their declaration",
    ),
    (
        ErrorCode::InvalidThrottle,
        "the throttle is invalid: it needs a unique name, limits above zero, and no limit that \
         another one makes redundant",
    ),
    (
        ErrorCode::ThrottleNotFound,
        "there is no such throttle; `tanda throttle list` shows all throttles",
    ),
    (ErrorCode::NotLeader, "another node leads this queue"),
    (
        ErrorCode::NodeNotReady,
        "the cluster has no leader; `tanda cluster status` shows which nodes are missing",
    ),
    (ErrorCode::NodeNotFound, "there is no such node"),
    (
        ErrorCode::StorageError,
        "the broker is out of memory, storage or file descriptors, or its log failed; `tanda \
             health` names the cause",
    ),
    (
        ErrorCode::ChannelFull,
        "the broker is overloaded; try again in a moment",
    ),
    (
        ErrorCode::InternalError,
        "internal broker error; see the broker's log for details",
    ),
    (
        ErrorCode::UnsupportedVersion,
        "the broker uses a different protocol version",
    ),
    (
        ErrorCode::InvalidFrame,
        "the broker cannot accept the request; a job may be larger than limits.max_message, or \
         have a priority, TTL, due time, batch or idempotency key that its queue cannot honour; \
         `tanda queue explain` names the cause",
    ),
    (
        ErrorCode::CreditExhausted,
        "the broker and the client disagree on the number of jobs in flight; run the \
         command again",
    ),
    (
        ErrorCode::QueueNotFound,
        "there is no such queue; `tanda queue list` shows all queues, and `tanda queue create` \
         creates one",
    ),
    (
        ErrorCode::MessageNotFound,
        "the job is no longer in flight: its lease expired, or it was already settled",
    ),
    (
        ErrorCode::QueueAlreadyExists,
        "a queue of this name, or its dead-letter queue, exists already; use `tanda queue \
         update` to change it",
    ),
    (
        ErrorCode::ReservedQueueName,
        "names ending in .dlq are reserved for dead-letter queues, which are created and deleted \
         with their parent queue and cannot be sent to",
    ),
    (ErrorCode::NotADLQ, "it is not a dead-letter queue"),
    (
        ErrorCode::ParentQueueNotFound,
        "the parent of this dead-letter queue no longer exists",
    ),
    (
        ErrorCode::InvalidConfigValue,
        "one of the values is invalid, or the broker has reached its limit for objects of this \
         kind",
    ),
    (
        ErrorCode::ImmutableSetting,
        "this setting cannot be changed after a queue is created; create another queue",
    ),
    (
        ErrorCode::OrderingKeyMissing,
        "the queue is ordered by key, and the job lacks a part of the key",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_code_has_a_hint() {
        for code in ErrorCode::ALL {
            let is_plain = of(*code).is_none();
            assert_eq!(is_plain, *code == ErrorCode::Ok, "{code}");
        }
    }
}
