//! Statistics of queues and of the broker.

use crate::leader::Cx;
use crate::manage::monitor::Request;
use crate::{Engine, ReplyTo};

pub(super) fn handle(_engine: &mut Engine, _cx: &mut Cx<'_>, _to: ReplyTo, request: Request) {
    match request {}
}
