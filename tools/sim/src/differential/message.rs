//! The messages of a script. Everything about a message follows from its tag, which is its body.

use core::fmt;

use tanda_model::{Form, PublishBatch, PublishItem, PublishTarget};
use tanda_wire::amqp::{PropertyValues, ShortStr, Table, TableWriter, Value};

use crate::clients::settings::requests::{append, encode_fila, span};
use crate::failure::Violation;
use crate::invariants::amqp::unexpected;
use crate::random::Random;
use crate::settings::DUE_HEADER;

/// The header for deduplication keys. Some neighbouring messages share its value.
pub(super) const JOB_HEADER: &str = "job";
/// The header for ordering and fairness keys.
pub(super) const GROUP_HEADER: &str = "group";
pub(super) const PRIORITY_MAX: u8 = 2;

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Tag(pub(super) u64);

impl fmt::Debug for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.0)
    }
}

impl Tag {
    /// Messages from this tag on are published as Fila would, and the others over AMQP.
    pub(super) const FILA_MIN: u64 = 10_000;

    pub(super) fn of_body(body: &[u8]) -> Result<Self, Violation> {
        let bytes = body.try_into().ok();
        let tag = bytes.map(|it| Self(u64::from_be_bytes(it)));
        tag.ok_or_else(|| unexpected::of(format!("no message has the body {body:?}")))
    }

    pub(super) const fn body(self) -> [u8; 8] {
        self.0.to_be_bytes()
    }

    pub(super) const fn is_fila(self) -> bool {
        self.0 >= Self::FILA_MIN
    }

    pub(super) fn pick<T: Copy + Default>(self, stream: &str, items: &[T]) -> T {
        Random::stream(self.0, stream)
            .pick(items)
            .copied()
            .unwrap_or_default()
    }

    pub(super) fn fairness_key(self) -> &'static str {
        self.pick("k", &["", "x", "y"])
    }

    pub(super) fn weight(self) -> u32 {
        self.pick("w", &[1, 3, 5])
    }

    pub(super) fn priority(self) -> u8 {
        if self.is_fila() {
            0
        } else {
            self.pick("p", &[0, 1, PRIORITY_MAX])
        }
    }

    pub(super) fn headers(self) -> [(&'static str, String); 3] {
        // A time that outlasts the run, one that has passed, and values that are no time.
        let due = ["2100-01-01T00:00:00Z", "1", "1", "null", "null", "soon"];
        [
            (DUE_HEADER, self.pick("d", &due).to_owned()),
            (JOB_HEADER, self.job()),
            (GROUP_HEADER, self.group().to_owned()),
        ]
    }

    pub(super) fn group(self) -> &'static str {
        self.pick("g", &["0", "1", "2"])
    }

    fn job(self) -> String {
        (self.0 * 15 / 16).to_string()
    }

    pub(super) fn idempotency_key(self) -> Option<String> {
        self.pick("i", &[false, true]).then(|| self.job())
    }

    pub(super) fn amqp_properties(self) -> Vec<u8> {
        let (mut table, mut properties) = (Vec::new(), Vec::new());
        let keys = [
            ("x-fairness-key", self.fairness_key().to_owned()),
            (
                "x-idempotency-key",
                self.idempotency_key().unwrap_or_default(),
            ),
        ];
        let mut writer = TableWriter::new(&mut table);
        for (name, value) in self
            .headers()
            .iter()
            .chain(&keys)
            .filter(|it| !it.1.is_empty())
        {
            writer.value(ShortStr::clip(name), &Value::text(value));
        }
        writer.value(
            ShortStr::clip("x-weight"),
            &Value::I64(self.weight().into()),
        );
        let values = PropertyValues {
            headers: Table::new(&table).ok(),
            delivery_mode: Some(2),
            priority: Some(self.priority()),
            ..PropertyValues::default()
        };
        values.encode(&mut properties);
        properties
    }
}

pub(super) fn fila_batch(queue: &str, tags: impl Iterator<Item = Tag>) -> PublishBatch {
    let mut data = Vec::new();
    let target = PublishTarget::Name(append(&mut data, queue));
    let items = tags.map(|tag| {
        let start = data.len();
        encode_fila(&mut data, &tag.headers(), &tag.body());
        PublishItem {
            target,
            form: Form::Fila,
            content: span(start..data.len()),
            fairness_key: append(&mut data, tag.fairness_key()),
            weight: tag.weight(),
            idempotency_key: tag.idempotency_key().map(|it| append(&mut data, &it)),
            ..PublishItem::default()
        }
    });
    PublishBatch {
        items: items.collect(),
        data: data.into(),
        ..PublishBatch::default()
    }
}
