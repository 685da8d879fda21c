//! The queue types that a policy can match.
//!
//! In RabbitMQ, a policy with a key that a queue's type lacks does not match that queue. The lists
//! are the `unsupported_policies` of its queue types, without the keys that Tanda refuses.

use serde_json::Value;
use tanda_model::{
    ApplyTo, QueueKind,
    manage::policy::{PolicyEntry, QueueTypes},
};

use crate::definitions::{
    entry::{Entry, Object},
    metadata::kind_name,
};

const NOT_CLASSIC: [&str; 5] = [
    "delivery-limit",
    "dead-letter-strategy",
    "max-in-memory-length",
    "max-in-memory-bytes",
    "target-group-size",
];
const NOT_QUORUM: [&str; 7] = [
    "queue-mode",
    "ha-mode",
    "ha-params",
    "ha-sync-mode",
    "ha-promote-on-shutdown",
    "ha-promote-on-failure",
    "queue-master-locator",
];
const NEITHER: [&str; 3] = [
    "initial-cluster-size",
    "max-age",
    "stream-max-segment-size-bytes",
];

/// The RabbitMQ for which a policy was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RabbitVersion {
    V3,
    V4,
}

impl RabbitVersion {
    /// `None` if the document is from Tanda or names no origin.
    pub(in crate::definitions) fn of(document: &Object) -> Option<Self> {
        let field = |key| document.get(key).filter(|it| !it.is_null());
        let product = field("product_name").and_then(Value::as_str);
        let product = product.unwrap_or_default().trim().to_ascii_lowercase();
        // `rabbitmqctl` writes no product name, and Tanda writes these versions too.
        let version = field("rabbitmq_version").or_else(|| field("rabbit_version"));
        if product == "tanda" || version.is_none() && !product.contains("rabbitmq") {
            return None;
        }
        let is_v3 = version
            .and_then(Value::as_str)
            .is_some_and(|it| it.starts_with("3."));
        Some(if is_v3 { Self::V3 } else { Self::V4 })
    }

    /// Gives a policy the reach that it has in RabbitMQ. If that is a change, returns a note.
    pub(crate) fn keep_reach(self, entry: &mut PolicyEntry) -> Option<String> {
        let [classic, quorum] = [QueueKind::Classic, QueueKind::Quorum].map(|kind| {
            self.unsupported_keys(kind)
                .find(|key| entry.policy.has_any(&[key]))
        });
        let types = QueueTypes {
            classic: classic.is_none(),
            quorum: quorum.is_none(),
        };
        let reach = types.intersection(entry.policy.apply_to.queue_types());
        let is_tandas = entry.queue_types.is_some() || entry.policy.apply_to == ApplyTo::FilaQueues;
        if is_tandas || reach == entry.reach() {
            return None;
        }
        entry.queue_types = Some(types);
        let reasons = [("classic", classic), ("quorum", quorum)].map(|(kind, key)| {
            key.map_or_else(String::new, |key| {
                format!("; {kind} queues lack the key {key:?} there")
            })
        });
        let matched = match names(reach).as_slice() {
            [] => "no".to_owned(),
            [only] => format!("only {only}"),
            both => both.join(" and "),
        };
        Some(format!(
            "it matches {matched} queues, as in RabbitMQ{}",
            reasons.concat()
        ))
    }

    fn unsupported_keys(self, kind: QueueKind) -> impl Iterator<Item = &'static str> {
        let own: &[_] = match kind {
            QueueKind::Classic => &NOT_CLASSIC,
            QueueKind::Quorum => &NOT_QUORUM,
        };
        let locator =
            ((self, kind) == (Self::V3, QueueKind::Classic)).then_some("queue-leader-locator");
        own.iter().copied().chain(NEITHER).chain(locator)
    }
}

/// Reads the field `queue-types`.
pub(super) fn read(entry: &mut Entry) -> Result<Option<QueueTypes>, String> {
    let Some(value) = entry.take("queue-types") else {
        return Ok(None);
    };
    let invalid =
        || format!(r#""queue-types" must be an array of "classic" and "quorum", not {value}"#);
    let mut types = QueueTypes::default();
    for name in value.as_array().ok_or_else(invalid)? {
        match name.as_str().map(str::to_ascii_lowercase).as_deref() {
            Some("classic") => types.classic = true,
            Some("quorum") => types.quorum = true,
            _ => return Err(invalid()),
        }
    }
    Ok(Some(types))
}

pub(super) fn names(types: QueueTypes) -> Vec<String> {
    let kinds = [QueueKind::Classic, QueueKind::Quorum].into_iter();
    kinds
        .filter(|it| types.contains(*it))
        .map(|it| kind_name(it).to_owned())
        .collect()
}
