//! The state that the handles of a Fila client share.

use std::sync::Arc;

use crate::lease::LeaseTable;
use crate::log::Log;
use crate::message::HeaderNames;
use crate::policy::OverloadRetry;
use crate::trace::Tracer;

#[derive(Debug)]
pub(crate) struct ClientState {
    pub(crate) overload: OverloadRetry,
    pub(crate) leases: Arc<LeaseTable>,
    pub(crate) log: Log,
    pub(crate) header_names: HeaderNames,
    pub(crate) tracer: Tracer,
}
