//! Outgoing frames.

use tanda_wire::amqp::{Method, encode};

use crate::outflow::Outflow;

#[derive(Debug)]
pub(crate) struct Encoder;

pub(super) type Outbound = Outflow<(), Encoder>;

impl Outbound {
    pub(super) fn method<'a>(&mut self, channel: u16, method: impl Into<Method<'a>>) {
        let method = method.into();
        self.raw(|out| encode::write_any_method(out, channel, &method));
    }

    pub(super) fn heartbeat(&mut self) {
        self.raw(encode::write_heartbeat);
    }
}
