//! Converts Fila messages, whose headers are strings, for AMQP and FireMQ.

use std::collections::BTreeSet;

use uuid::Uuid;

use super::properties::DELIVERY_MODE_PERSISTENT;
use super::{Limit, MapError};
use crate::amqp::{self, LongStr, PropertyValues, ShortStr, Table, TableWriter};
use crate::fila::{Headers, MessageId};
use crate::firemq::writer::MapWriter;
use crate::firemq::{self, Value};

/// The metadata of a Fila message, for delivery to AMQP and FireMQ consumers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FilaMessage<'a> {
    /// The ID. Its UUID text becomes the message-id.
    pub message_id: MessageId,
    /// The enqueue time, in Unix milliseconds.
    pub enqueued_at_ms: u64,
    /// The headers, which remain strings.
    pub headers: Headers<'a>,
}

impl FilaMessage<'_> {
    /// Appends AMQP properties in the format that [`amqp::Properties::decode`] reads. The message
    /// is marked persistent. Headers with names over 255 bytes are omitted; see [`super`].
    ///
    /// # Errors
    /// `TooLarge` if the headers or properties exceed `bytes_max`.
    pub fn write_amqp_properties(
        &self,
        out: &mut Vec<u8>,
        bytes_max: usize,
    ) -> Result<(), MapError> {
        let limit = Limit::new(out.len(), bytes_max);
        limit.check_input(self.headers.as_bytes())?;
        let mut entries = Vec::new();
        let mut writer = TableWriter::new(&mut entries);
        for (name, value) in self.first_headers() {
            if let Ok(name) = ShortStr::try_from(name) {
                writer.value(name, &amqp::Value::LongString(LongStr::try_from(value)?));
            }
        }
        let headers = Table::new(&entries)?;
        let message_id = Uuid::from_bytes(self.message_id).to_string();
        let values = PropertyValues {
            headers: (!headers.is_empty()).then_some(headers),
            delivery_mode: Some(DELIVERY_MODE_PERSISTENT),
            message_id: Some(ShortStr::clip(&message_id)),
            timestamp: Some(self.enqueued_at_s()),
            ..PropertyValues::default()
        };
        values.encode(out);
        limit.or_roll_back(out, Ok(()))
    }

    /// Appends the FireMQ `props`: the bytes of a [`firemq::Props`].
    pub fn write_fire_props(&self, out: &mut Vec<u8>) {
        let message_id = Uuid::from_bytes(self.message_id).to_string();
        let props = firemq::Properties {
            message_id: &message_id,
            timestamp_s: self.enqueued_at_s(),
            ..firemq::Properties::default()
        };
        props.encode(out);
    }

    /// Appends the FireMQ `headers`: the bytes of a [`firemq::RawMap`].
    ///
    /// # Errors
    /// `TooLarge` if the headers exceed `bytes_max` in either encoding.
    pub fn write_fire_headers(&self, out: &mut Vec<u8>, bytes_max: usize) -> Result<(), MapError> {
        let limit = Limit::new(out.len(), bytes_max);
        limit.check_input(self.headers.as_bytes())?;
        let mut map = MapWriter::begin(out);
        for (name, value) in self.first_headers() {
            map.entry(name, &Value::Str(value));
        }
        map.finish();
        limit.or_roll_back(out, Ok(()))
    }

    /// The headers, keeping only the first of each name.
    fn first_headers(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut seen = BTreeSet::new();
        self.headers
            .iter()
            .filter(move |(name, _)| seen.insert(*name))
    }

    const fn enqueued_at_s(&self) -> u64 {
        self.enqueued_at_ms / 1000
    }
}
