//! Converts `queue.create` settings to a queue specification.

use std::borrow::Cow;

use tanda_model::{
    Backoff, CreateQueueError, DeliveryDurability, KeyKind, KeyPart, MissingOrderingKey, Ordering,
    QueueSpec, VhostId,
};
use tanda_wire::amaquet::ErrorCode;
use tanda_wire::amaquet::command::{self, QueueCreate};
use tanda_wire::amaquet::envelope::Failure;

use super::fields::out_of_limits;
use super::link::Link;

/// Builds the queue specification.
///
/// # Errors
/// A key part is invalid.
pub(super) fn spec(vhost: VhostId, create: &QueueCreate<'_>) -> Result<QueueSpec, Failure> {
    let backoff = create.backoff.map(|backoff| match backoff {
        command::Backoff::None => Backoff::None,
        command::Backoff::Fixed => Backoff::Fixed,
        command::Backoff::Exponential => Backoff::Exponential,
    });
    let durability = match create.delivery_durability {
        Some(command::DeliveryDurability::Fast) => DeliveryDurability::Fast,
        Some(command::DeliveryDurability::Committed) | None => DeliveryDurability::Committed,
    };
    let ordering = match &create.ordering_key {
        Some(parts) => Ordering::Key {
            key: key("ordering_key", parts, false)?,
            missing: MissingOrderingKey::Reject,
        },
        None => Ordering::None,
    };
    let dedup_key = match &create.dedup_key {
        Some(parts) => Some(key("dedup_key", parts, true)?),
        None => None,
    };
    let max_attempts = create.max_attempts.map(|max| match max.0 {
        0 => u32::MAX,
        max => u32::try_from(max).unwrap_or(u32::MAX),
    });
    Ok(QueueSpec {
        vhost,
        name: create.queue.0.clone().into_owned(),
        lease_ms: create.visibility_timeout_ms.unwrap_or_default(),
        max_attempts: max_attempts.unwrap_or_default(),
        backoff,
        backoff_initial_ms: create.backoff_initial_ms.unwrap_or_default(),
        backoff_max_ms: create.backoff_max_ms.unwrap_or_default(),
        ordering,
        dedup_key,
        dedup_window_ms: create.dedup_window_ms.unwrap_or_default(),
        durability,
        ..QueueSpec::default()
    })
}

fn key(field: &str, parts: &[Cow<'_, str>], for_dedup: bool) -> Result<Vec<KeyPart>, Failure> {
    if parts.is_empty() {
        return Err(out_of_limits(field, "empty", "an array of key parts"));
    }
    let read = |(at, part): (usize, &Cow<'_, str>)| {
        key_part(part, for_dedup).ok_or_else(|| {
            let limits = match for_dedup {
                true => {
                    "\"header:NAME\", \"fairness_key\", \"attribute:NAME\", \"idempotency_key\", \
                     \"payload\" or \"headers\""
                }
                false => "\"header:NAME\", \"fairness_key\" or \"attribute:NAME\"",
            };
            let shown: String = part.chars().take(64).collect();
            out_of_limits(&format!("{field}[{at}]"), format!("{shown:?}"), limits)
        })
    };
    parts.iter().enumerate().map(read).collect()
}

fn key_part(part: &str, for_dedup: bool) -> Option<KeyPart> {
    let is_for_ordering = |it: KeyKind| it.is_named() || it == KeyKind::FairnessKey;
    KeyPart::parse(part).filter(|it| for_dedup || is_for_ordering(it.kind))
}

impl Link {
    pub(super) fn create_failure(&self, queue: &str, error: &CreateQueueError) -> Failure {
        let (code, text) = match error {
            CreateQueueError::AlreadyExists => (
                ErrorCode::Exists,
                format!("the queue {queue:?} or its dead-letter queue exists"),
            ),
            CreateQueueError::ReservedName => (
                ErrorCode::BadRequest,
                format!("queue is {queue:?}; the .dlq suffix is reserved for dead-letter queues"),
            ),
            CreateQueueError::InvalidSetting { setting, problem } => {
                let setting = match setting.as_str() {
                    "name" => "queue",
                    setting => setting,
                };
                (ErrorCode::BadRequest, format!("{setting}: {problem}"))
            }
            CreateQueueError::ScriptsUnsupported => (
                ErrorCode::BadRequest,
                "scripts are disabled on this server".to_owned(),
            ),
            CreateQueueError::ScriptRefused { problem } => (ErrorCode::BadRequest, problem.clone()),
            CreateQueueError::TooManyQueues { max } => {
                return self.overloaded(format!("the limit of {max} queues is reached"));
            }
            CreateQueueError::OverQuota(error) => return self.overloaded(error.to_string()),
            CreateQueueError::VhostNotFound => {
                let text = format!("the virtual host {:?} was deleted", self.vhost_name());
                (ErrorCode::NotFound, text)
            }
            CreateQueueError::LowMemory { problem } => return self.overloaded(problem),
            CreateQueueError::Storage => return self.shortage_failure(),
        };
        Failure::new(code, text)
    }
}
