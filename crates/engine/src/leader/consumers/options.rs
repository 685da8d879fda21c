//! The options with which a consumer is created.

use std::sync::Arc;

use tanda_model::{FrameLimit, LeaseMode, LeaseOwner, ThrottleSpec};

use super::Once;

/// Subscription options.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConsumerOptions {
    /// Initial credit; `None` = unlimited.
    pub(crate) credit: Option<u32>,
    pub(crate) lease: LeaseMode,
    /// Set if the worker resumes its subscription.
    pub(crate) owner: Option<LeaseOwner>,
    /// Set for a one-shot consumer.
    pub(crate) once: Option<Once>,
    /// The prefetch pool shared with other consumers of the connection.
    pub(crate) pool: Option<u32>,
    /// Higher priorities are served first.
    pub(crate) priority: i32,
    /// The largest message the consumer can receive.
    pub(crate) frame_limit: FrameLimit,
    /// The consumer is cancelled if a delivery stays unacknowledged this long.
    pub(crate) ack_timeout_ms: Option<u64>,
    /// Set if the queue's timeout applies: the timeout while the queue has none.
    pub(crate) default_ack_timeout_ms: Option<Option<u64>>,
    pub(crate) throttles: Box<[ThrottleSpec]>,
    /// `None` in protocols without consumer tags.
    pub(crate) tag: Option<Arc<str>>,
    /// The AMQP channel; 0 in other protocols.
    pub(crate) channel: u16,
    /// The initial credit, if the client set it.
    pub(crate) prefetch: Option<u32>,
}
