//! Encodes a queue's settings. Those that format version 4 can hold keep its layout, with which the
//! arguments are parsed again on replay.

use bytes::Bytes;
use tanda_model::settings::{Format, QueueDefinition, QueueType, Values};
use tanda_model::{
    AmqpPolicy, Backoff, Defaults, DeliveryDurability, KeyKind, KeyPart, MaxLength,
    MissingOrderingKey, Ordering, Overflow, QueueConfig, ReplayError, RetryPolicy, ScriptFailure,
    VhostId,
};

use super::reader::Reader;
use crate::record::{put_len, put_long, put_short};

const DURABLE: u8 = 1;
const EXCLUSIVE: u8 = 2;
const AUTO_DELETE: u8 = 4;
const FILA_CONFIG: u8 = 8;
const SEPARATES_TENANTS: u8 = 16;

/// Starts the layout with named values. The other starts with a lease duration, which is never 0.
const NAMED: u64 = 0;

/// Writes the settings and the virtual host. With `is_last`, trailing defaults may be left out.
pub(super) fn encode(out: &mut Vec<u8>, queue: &QueueDefinition, vhost: VhostId, is_last: bool) {
    if queue.format == Format::V4 {
        // The queue holds a copy of every default that it uses.
        let config = queue.to_config(&queue.resolve(&Defaults::default()));
        encode_config(out, &config);
        if vhost == VhostId::DEFAULT && config.amqp.is_none() && is_last {
            return encode_scripts_if_any(out, &config);
        }
        encode_scripts(out, &config);
        out.extend_from_slice(&vhost.0.to_be_bytes());
        out.push(u8::from(config.amqp.is_some()));
        if config.amqp.is_some() {
            encode_declaration(out, queue);
        }
        return;
    }
    put_u64(out, NAMED);
    out.extend_from_slice(&vhost.0.to_be_bytes());
    put_short(out, queue.queue_type.name().as_bytes());
    encode_declaration(out, queue);
    for values in [&queue.values, &queue.dead_letter_values, &queue.replaced] {
        put_long(out, &values.to_table(""));
    }
    encode_ordering(out, &queue.ordering);
    put_u64(out, queue.script_version);
}

pub(super) fn decode(
    reader: &mut Reader<'_>,
    is_paired: bool,
) -> Result<(QueueDefinition, VhostId), ReplayError> {
    let lease_ms = reader.u64()?;
    if lease_ms != NAMED {
        return decode_legacy(reader, lease_ms);
    }
    let (vhost, name) = (VhostId(reader.u32()?), reader.short()?);
    let queue_type = QueueType::from_name(name)
        .ok_or_else(|| reader.problem(&format!("queue type {name:?} is unknown")))?;
    let flags = reader.u8()?;
    let AmqpPolicy {
        durable,
        exclusive,
        auto_delete,
        args,
        ..
    } = decode_declaration(flags & !(FILA_CONFIG | SEPARATES_TENANTS), reader)?;
    let mut values = || {
        Values::from_table(reader.long_bytes()?)
            .ok_or_else(|| reader.problem("a queue setting is unknown or malformed"))
    };
    let queue = QueueDefinition {
        queue_type,
        durable,
        exclusive,
        auto_delete,
        is_paired,
        args,
        format: match flags & SEPARATES_TENANTS {
            0 => Format::V5,
            _ => Format::V10,
        },
        reads_fila_config: flags & FILA_CONFIG != 0,
        values: values()?,
        dead_letter_values: values()?,
        replaced: values()?,
        ordering: decode_ordering(reader)?,
        script_version: reader.u64()?,
        ..QueueDefinition::default()
    };
    Ok((queue, vhost))
}

fn decode_legacy(
    reader: &mut Reader<'_>,
    lease_ms: u64,
) -> Result<(QueueDefinition, VhostId), ReplayError> {
    let (mut config, mut vhost) = (decode_config(reader, lease_ms)?, VhostId::DEFAULT);
    if reader.has_more() {
        decode_scripts(reader, &mut config)?;
    }
    if reader.has_more() {
        vhost = VhostId(reader.u32()?);
        config.amqp = match reader.u8()? {
            0 => None,
            1 => Some(Box::new(decode_declaration(reader.u8()?, reader)?)),
            n => return Err(unknown(reader, "presence byte", n)),
        };
    }
    let queue = QueueDefinition::of_stored(&config).map_err(|it| reader.problem(&it.text))?;
    Ok((queue, vhost))
}

fn encode_declaration(out: &mut Vec<u8>, queue: &QueueDefinition) {
    out.push(
        u8::from(queue.durable) * DURABLE
            + u8::from(queue.exclusive) * EXCLUSIVE
            + u8::from(queue.auto_delete) * AUTO_DELETE
            + u8::from(queue.reads_fila_config) * FILA_CONFIG
            + u8::from(queue.separates_tenants()) * SEPARATES_TENANTS,
    );
    put_long(out, &queue.args);
}

fn decode_declaration(flags: u8, reader: &mut Reader<'_>) -> Result<AmqpPolicy, ReplayError> {
    if flags & !(DURABLE | EXCLUSIVE | AUTO_DELETE) != 0 {
        return Err(reader.problem(&format!("flags {flags} of a declared queue are unknown")));
    }
    Ok(AmqpPolicy {
        durable: flags & (DURABLE | EXCLUSIVE) == DURABLE,
        exclusive: flags & EXCLUSIVE != 0,
        auto_delete: flags & AUTO_DELETE != 0,
        args: Bytes::copy_from_slice(reader.long_bytes()?),
        ..AmqpPolicy::default()
    })
}

fn encode_config(out: &mut Vec<u8>, config: &QueueConfig) {
    put_u64(out, config.lease_ms);
    encode_ordering(out, &config.ordering);
    encode_key(out, config.dedup_key.as_deref().unwrap_or_default());
    put_u64(out, config.dedup_window_ms);
    out.push(match config.script_failure {
        ScriptFailure::Reject => 0,
        ScriptFailure::Park => 1,
    });
    out.extend_from_slice(&config.park_dead_letter_after.to_be_bytes());
    out.extend_from_slice(&config.retry.max_attempts.to_be_bytes());
    out.push(match config.retry.backoff {
        Backoff::None => 1,
        Backoff::Fixed => 2,
        Backoff::Exponential => 3,
    });
    put_u64(out, config.retry.initial_ms);
    put_u64(out, config.retry.max_ms);
    out.push(match config.durability {
        DeliveryDurability::Committed => 0,
        DeliveryDurability::Fast => 1,
    });
    put_u64(out, config.reclaim_grace_ms);
    let (overflow, messages) = match config.max_length {
        None => (0, 0),
        Some(MaxLength {
            messages,
            overflow: Overflow::DropHead,
        }) => (1, messages),
        Some(MaxLength {
            messages,
            overflow: Overflow::Reject,
        }) => (2, messages),
    };
    out.push(overflow);
    put_u64(out, messages);
}

/// Omits the trailing script section if the queue never had scripts.
fn encode_scripts_if_any(out: &mut Vec<u8>, config: &QueueConfig) {
    let has_any = config.on_enqueue.is_some() || config.on_failure.is_some();
    if has_any || config.script_version != 1 {
        encode_scripts(out, config);
    }
}

fn encode_scripts(out: &mut Vec<u8>, config: &QueueConfig) {
    let (on_enqueue, on_failure) = (&config.on_enqueue, &config.on_failure);
    put_u64(out, config.script_version);
    for script in [on_enqueue, on_failure] {
        out.push(u8::from(script.is_some()));
        if let Some(script) = script {
            put_long(out, script.as_bytes());
        }
    }
}

fn decode_scripts(reader: &mut Reader<'_>, config: &mut QueueConfig) -> Result<(), ReplayError> {
    config.script_version = reader.u64()?;
    for script in [&mut config.on_enqueue, &mut config.on_failure] {
        *script = match reader.u8()? {
            0 => None,
            1 => Some(reader.long()?.into()),
            n => return Err(unknown(reader, "presence byte", n)),
        };
    }
    Ok(())
}

fn decode_config(reader: &mut Reader<'_>, lease_ms: u64) -> Result<QueueConfig, ReplayError> {
    Ok(QueueConfig {
        lease_ms,
        ordering: decode_ordering(reader)?,
        dedup_key: Some(decode_key(reader)?).filter(|parts| !parts.is_empty()),
        dedup_window_ms: reader.u64()?,
        script_failure: match reader.u8()? {
            0 => ScriptFailure::Reject,
            1 => ScriptFailure::Park,
            n => return Err(unknown(reader, "script failure policy", n)),
        },
        park_dead_letter_after: reader.u32()?,
        retry: RetryPolicy {
            max_attempts: reader.u32()?,
            backoff: match reader.u8()? {
                1 => Backoff::None,
                2 => Backoff::Fixed,
                3 => Backoff::Exponential,
                n => return Err(unknown(reader, "backoff", n)),
            },
            initial_ms: reader.u64()?,
            max_ms: reader.u64()?,
        },
        durability: match reader.u8()? {
            0 => DeliveryDurability::Committed,
            1 => DeliveryDurability::Fast,
            n => return Err(unknown(reader, "delivery durability", n)),
        },
        reclaim_grace_ms: reader.u64()?,
        max_length: decode_max_length(reader)?,
        on_enqueue: None,
        on_failure: None,
        script_version: 1,
        amqp: None,
    })
}

fn encode_ordering(out: &mut Vec<u8>, ordering: &Ordering) {
    match ordering {
        Ordering::None => out.push(0),
        Ordering::Queue => out.push(1),
        Ordering::Key { key, missing } => {
            out.push(2);
            encode_key(out, key);
            out.push(match missing {
                MissingOrderingKey::Reject => 0,
                MissingOrderingKey::Unordered => 1,
            });
        }
    }
}

fn decode_ordering(reader: &mut Reader<'_>) -> Result<Ordering, ReplayError> {
    Ok(match reader.u8()? {
        0 => Ordering::None,
        1 => Ordering::Queue,
        2 => Ordering::Key {
            key: decode_key(reader)?,
            missing: match reader.u8()? {
                0 => MissingOrderingKey::Reject,
                1 => MissingOrderingKey::Unordered,
                n => return Err(unknown(reader, "missing-key policy", n)),
            },
        },
        n => return Err(unknown(reader, "ordering", n)),
    })
}

fn decode_max_length(reader: &mut Reader<'_>) -> Result<Option<MaxLength>, ReplayError> {
    let overflow = reader.u8()?;
    let messages = reader.u64()?;
    Ok(match overflow {
        0 => None,
        1 => Some(MaxLength {
            messages,
            overflow: Overflow::DropHead,
        }),
        2 => Some(MaxLength {
            messages,
            overflow: Overflow::Reject,
        }),
        n => return Err(unknown(reader, "overflow policy", n)),
    })
}

pub(crate) fn encode_key(out: &mut Vec<u8>, parts: &[KeyPart]) {
    put_len(out, parts.len());
    for part in parts {
        out.push(match part.kind {
            KeyKind::Header => 0,
            KeyKind::FairnessKey => 1,
            KeyKind::Attribute => 2,
            KeyKind::IdempotencyKey => 3,
            KeyKind::Payload => 4,
            KeyKind::AllHeaders => 5,
        });
        put_long(out, part.name.as_bytes());
    }
}

pub(crate) fn decode_key(reader: &mut Reader<'_>) -> Result<Vec<KeyPart>, ReplayError> {
    let count = reader.u32()?;
    let mut parts = Vec::new();
    for _ in 0..count {
        let kind = match reader.u8()? {
            0 => KeyKind::Header,
            1 => KeyKind::FairnessKey,
            2 => KeyKind::Attribute,
            3 => KeyKind::IdempotencyKey,
            4 => KeyKind::Payload,
            5 => KeyKind::AllHeaders,
            n => return Err(unknown(reader, "key part", n)),
        };
        parts.push(KeyPart {
            kind,
            name: reader.long()?.to_owned(),
        });
    }
    Ok(parts)
}

pub(super) fn put_u64(out: &mut Vec<u8>, value: u64) {
    out.extend_from_slice(&value.to_be_bytes());
}

pub(super) fn unknown(reader: &Reader<'_>, description: &str, byte: u8) -> ReplayError {
    reader.problem(&format!("{description} {byte} is unknown"))
}
