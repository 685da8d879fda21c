//! The name that a client gives its connection with a [`NamePing`].

use bytes::Bytes;
use tanda_wire::amqp::{ShortStr, TableWriter, Value};
use tanda_wire::cursor::Reader;
use tanda_wire::fila::control::{NamePing, Pong};
use tanda_wire::fila::field::Field;

use super::link::{Link, RawRequest};

#[derive(Debug, Default)]
pub(super) struct ConnectionName {
    /// Empty if the connection has no name.
    pub(super) text: Box<str>,
    /// Counts the changes; wraps.
    pub(super) revision: u32,
}

impl ConnectionName {
    /// Answers any ping, and keeps the name if the ping has one.
    pub(super) fn on_ping(&mut self, link: &mut Link, call: &RawRequest) {
        if <&str>::read(&mut Reader::new(&call.body)) == Ok(NamePing::MARKER) {
            let Some(NamePing { name, .. }) = link.decode(call) else {
                return;
            };
            let (bytes, max) = (name.len(), NamePing::NAME_BYTES_MAX);
            if bytes > max {
                let problem = format!("the connection name has {bytes} bytes: use at most {max}");
                return link.invalid_frame(call.request_id, &problem);
            }
            self.text = name.into();
            self.revision = self.revision.wrapping_add(1);
        }
        link.outbound.body(call.request_id, &Pong {});
    }

    /// The name in the form in which an AMQP client sends it.
    pub(super) fn client_properties(&self) -> Bytes {
        let mut entries = Vec::new();
        if !self.text.is_empty() {
            let key = ShortStr::clip("connection_name");
            TableWriter::new(&mut entries).value(key, &Value::text(&self.text));
        }
        entries.into()
    }
}
