//! Replies to key-value commands.

use std::borrow::Cow;

use tanda_model::{
    Datum, DatumForm, KeyType, KvError, KvReply, Permission, VersionedDatum, VhostId,
};
use tanda_wire::amaquet::command::Spec;
use tanda_wire::amaquet::envelope::{Failure, write_result};
use tanda_wire::amaquet::frame::PAYLOAD_BYTES_HARD_MAX;
use tanda_wire::amaquet::json::Writer;
use tanda_wire::amaquet::{ErrorCode, Payload};

use super::active::{CancelReason, PendingCommand};
use super::link::Link;
use super::outbound::{CallOrigin, too_large};
use super::undelivered::Undelivered;
use crate::Actor;

impl Link {
    pub(super) fn reply_keys(
        &mut self,
        entry: &PendingCommand,
        token: u32,
        vhost: VhostId,
        spec: &'static Spec,
        result: Result<KvReply, KvError>,
    ) {
        let asked = CallOrigin::command(entry.request_id);
        let mut answer = match result {
            Ok(answer) => answer,
            Err(KvError::Cancelled) => return self.reply_stopped(entry),
            Err(error) => {
                let failure = self.key_failure(spec, error);
                return self.outbound.failure(asked, &failure);
            }
        };
        if let KvReply::Scanned { keys, .. } = &mut answer
            && let Some(user @ Actor::User(..)) = &self.protocol.caller
        {
            keys.retain(|name| user.may_use(Permission::Consume, name));
        }
        if !answer.is_taken() {
            return self
                .outbound
                .result(asked, |out| write_answer(out, spec, &answer));
        }
        let origin = (token, vhost);
        self.reply_taken(asked, entry.stopped, origin, answer, |out, answer| {
            write_answer(out, spec, answer);
        });
    }

    /// Replies with an item, a lock or a permit, which is returned if the reply is not written.
    pub(super) fn reply_taken(
        &mut self,
        asked: CallOrigin,
        stopped: Option<CancelReason>,
        (token, vhost): (u32, VhostId),
        answer: KvReply,
        write: impl FnOnce(&mut Writer<'_>, &KvReply),
    ) {
        let undelivered = |answer| Undelivered::Keys {
            token,
            vhost,
            answer: Box::new(answer),
        };
        if stopped == Some(CancelReason::Closing) {
            self.protocol.granted_late.push(undelivered(answer));
            return self.outbound.failure(asked, &stop_failure(stopped));
        }
        let mut written = Ok(());
        self.outbound.deliveries(0, |out, _| {
            written = write_result(out, asked.header(), PAYLOAD_BYTES_HARD_MAX, |out| {
                write(out, &answer);
            });
        });
        match written {
            Ok(()) => self.outbound.set_undelivered(undelivered(answer)),
            Err(error) => {
                // The engine drops all waits of a connection that returns a result.
                self.stop_all(CancelReason::Cancelled);
                self.return_after_close(undelivered(answer));
                self.outbound.failure(asked, &too_large(error));
            }
        }
    }

    /// Replies to a cancelled blocking command.
    pub(super) fn reply_stopped(&mut self, entry: &PendingCommand) {
        let asked = CallOrigin::command(entry.request_id);
        self.outbound.failure(asked, &stop_failure(entry.stopped));
    }

    fn key_failure(&self, spec: &Spec, error: KvError) -> Failure {
        let (code, text) = match error {
            KvError::NotFound => (ErrorCode::NotFound, not_found(spec).to_owned()),
            KvError::WrongType { found } => (ErrorCode::WrongType, wrong_type(spec, found)),
            KvError::Exists => (
                ErrorCode::Exists,
                match spec.name {
                    "key.rename" => "the target key already exists".to_owned(),
                    _ => "the key exists".to_owned(),
                },
            ),
            KvError::VersionConflict { found: 0 } => {
                let text = "if_version does not match: the key does not exist";
                (ErrorCode::Conflict, text.to_owned())
            }
            KvError::VersionConflict { found } => {
                let text = format!("if_version does not match: the value has version {found}");
                (ErrorCode::Conflict, text)
            }
            KvError::Overflow { value } => {
                let text = format!("adding to {value} would overflow 64 bits");
                (ErrorCode::Conflict, text)
            }
            KvError::Held { until } => {
                let text = format!("the lock is held until {} at most", until.0);
                (ErrorCode::Conflict, text)
            }
            KvError::StaleToken => {
                let text = "token does not match the lock holder";
                (ErrorCode::Conflict, text.to_owned())
            }
            KvError::TimedOut => (ErrorCode::Timeout, timed_out(spec).to_owned()),
            KvError::Cancelled => (ErrorCode::Cancelled, "cancelled".to_owned()),
            KvError::AnswerTooLarge { bytes_max } => {
                let text = format!("the reply would exceed the limit of {bytes_max} bytes");
                (ErrorCode::PayloadTooLarge, text)
            }
            KvError::BadCursor => {
                let text = "cursor was not returned by key.scan";
                (ErrorCode::BadRequest, text.to_owned())
            }
            KvError::VhostNotFound => {
                let text = "the virtual host was deleted";
                (ErrorCode::NotFound, text.to_owned())
            }
            KvError::TooManyKeys { max } => {
                return self.overloaded(format!("the limit of {max} keys is reached"));
            }
            KvError::LowMemory { problem } => return self.overloaded(problem),
            KvError::Invalid(problem) => (ErrorCode::WrongType, problem),
            KvError::Forbidden(_, key) => (ErrorCode::Forbidden, format!("no access to {key:?}")),
            KvError::Storage => return self.shortage_failure(),
        };
        Failure::new(code, text)
    }
}

pub(super) fn stop_failure(stopped: Option<CancelReason>) -> Failure {
    let (code, text) = match stopped {
        Some(CancelReason::Forbidden) => (
            ErrorCode::Forbidden,
            "the permission for this blocking command was revoked",
        ),
        Some(CancelReason::KeyLost) => (
            ErrorCode::Unauthenticated,
            "the API key or token of this connection was revoked or has expired",
        ),
        Some(CancelReason::Closing) => (ErrorCode::Cancelled, "the connection is being closed"),
        Some(CancelReason::Cancelled) | None => (ErrorCode::Cancelled, "the command was cancelled"),
    };
    Failure::new(code, text.to_owned())
}

fn not_found(spec: &Spec) -> &'static str {
    let has = |name: &str| spec.arguments.iter().any(|argument| argument.name == name);
    match spec.name {
        "list.pop" => "the list is empty",
        "lock.renew" | "lock.release" => "the lock is not held",
        _ if has("field") => "key or field not found",
        _ if has("member") => "key or member not found",
        _ => "key not found",
    }
}

fn timed_out(spec: &Spec) -> &'static str {
    match spec.name {
        "lock.acquire" => "the lock was not free within wait_ms",
        _ => "no item arrived within wait_ms",
    }
}

fn wrong_type(spec: &Spec, found: KeyType) -> String {
    match (spec.name, found) {
        ("map.add", KeyType::Map) => "the field is not a 64-bit integer".to_owned(),
        ("key.rename", KeyType::Lock) => "a lock cannot be renamed".to_owned(),
        _ => format!("the key is a {}", found.name()),
    }
}

/// Writes a result. A single value is named after the command's first result field.
fn write_answer(out: &mut Writer<'_>, spec: &Spec, answer: &KvReply) {
    let name = spec.result.first().map_or("", |field| field.name);
    out.object(|out| match answer {
        KvReply::Bool(value) => out.key(name).bool(*value),
        KvReply::Kind(kind) => out.key(name).str(kind.name()),
        KvReply::ExpiresAt(at) => out.key(name).u64(at.0),
        KvReply::TtlMs(ttl_ms) => out.key(name).u64_or_null(*ttl_ms),
        KvReply::Scanned { keys, cursor } => {
            out.key("keys").array(|out| write_texts(out, keys));
            let out = out.key("cursor");
            match cursor {
                Some(cursor) => out.str(cursor),
                None => out.null(),
            }
        }
        KvReply::Version(version) => out.key(name).u64(*version),
        KvReply::Value(value) => write_versioned(out, value),
        KvReply::Values(values) => out.key(name).array(|out| {
            for value in values {
                match value {
                    Some(value) => out.object(|out| write_versioned(out, value)),
                    None => out.null(),
                }
            }
        }),
        KvReply::Swapped { previous, version } => {
            let previous_out = out.key("previous");
            match previous {
                Some(previous) => payload(previous).write(previous_out),
                None => previous_out.null(),
            }
            out.key("version").u64(*version);
        }
        KvReply::Integer(value) => out.key(name).i64(*value),
        KvReply::Datum(datum) => payload(datum).write(out.key(name)),
        KvReply::Fields(fields) => out.key(name).object(|out| {
            for (field, datum) in fields {
                payload(datum).write(out.key(field));
            }
        }),
        KvReply::Count(count) => out.key(name).u64(*count),
        KvReply::Taken { item, .. } => payload(item).write(out.key(name)),
        KvReply::Items(items) => out.key(name).array(|out| {
            for item in items {
                payload(item).write(out);
            }
        }),
        KvReply::Members(members) => out.key(name).array(|out| write_texts(out, members)),
        KvReply::Score(score) => out.key(name).f64(*score),
        KvReply::Ranked(members) => out.key(name).array(|out| {
            for (member, score) in members {
                out.object(|out| {
                    out.key("member").str(member);
                    out.key("score").f64(*score);
                });
            }
        }),
        KvReply::Locked {
            token, expires_at, ..
        } => {
            out.key("token").u64(*token);
            out.key("expires_at").u64(expires_at.0);
        }
        // Only the commands of the published dialect have these replies.
        KvReply::Document(_)
        | KvReply::Permit(_)
        | KvReply::Object(_)
        | KvReply::Deleted { .. } => {}
    });
}

fn write_texts(out: &mut Writer<'_>, texts: &[Box<str>]) {
    for text in texts {
        out.str(text);
    }
}

fn write_versioned(out: &mut Writer<'_>, value: &VersionedDatum) {
    payload(&value.value).write(out.key("value"));
    out.key("version").u64(value.version);
}

/// The payload stored in a key. Text was validated as UTF-8 on write.
pub(super) fn payload(datum: &Datum) -> Payload<'_> {
    let text = || core::str::from_utf8(&datum.bytes).map(Cow::Borrowed).ok();
    let payload = match datum.form {
        DatumForm::Json => text().map(Payload::Json),
        DatumForm::Text => text().map(Payload::Text),
        DatumForm::Bytes => None,
    };
    payload.unwrap_or(Payload::Bytes(Cow::Borrowed(&datum.bytes)))
}
