//! Outgoing frames.

use std::ops::{Deref, DerefMut};

use tanda_wire::amqp::{Method, encode};

use crate::outflow::Outflow;

#[derive(Debug, Default)]
pub(crate) struct Outbound {
    flow: Outflow<()>,
}

impl Deref for Outbound {
    type Target = Outflow<()>;

    fn deref(&self) -> &Self::Target {
        &self.flow
    }
}

impl DerefMut for Outbound {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.flow
    }
}

impl Outbound {
    pub(super) fn method<'a>(&mut self, channel: u16, method: impl Into<Method<'a>>) {
        let method = method.into();
        self.raw(|out| encode::write_any_method(out, channel, &method));
    }

    pub(super) fn heartbeat(&mut self) {
        self.raw(encode::write_heartbeat);
    }
}
