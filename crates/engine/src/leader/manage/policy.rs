//! Policies and other parameters.

use crate::leader::Cx;
use crate::manage::policy::Request;
use crate::{Engine, ReplyTo};

pub(super) fn handle(_engine: &mut Engine, _cx: &mut Cx<'_>, _to: ReplyTo, request: Request) {
    match request {}
}
