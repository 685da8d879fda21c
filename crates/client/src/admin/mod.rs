//! Broker administration: queues, dead letters, runtime configuration, API keys, throttles and the
//! cluster.
//!
//! If the connection is lost before the response arrives, read-only requests are retried; other
//! requests fail with an unknown outcome.

mod cluster;
mod config;
mod keys;
mod queue_settings;
mod queues;
mod stats;
mod throttles;

use std::sync::Arc;

use bytes::Bytes;
use tanda_wire::cursor::DecodeError;
use tanda_wire::fila::{Body, ErrorCode};

use crate::driver::{Handle, Response};
use crate::error::RequestError;
use crate::fila::shell::Fila;
use crate::fila::shell::job::{CallJob, CallResult, Job};
use crate::fila::shell::retry::Retry;

pub use cluster::{
    ClusterStatus, NodeInfo, NodeState, QueueRoute, Rebalancing, SetRebalancingTo, ShardRoute,
};
pub use keys::{ApiKeyExpiry, ApiKeyInfo, CreatedApiKey, KeyAcl, Permission, PermissionKind};
pub use queue_settings::{
    Backoff, DeliveryDurability, Ordering, QueueChanges, QueueSettings, ScriptFailure,
};
pub use queues::{QueueInfo, Reclassify, Redriven};
pub use stats::{FairnessKeyStats, QueueStats, ThrottleLimit, ThrottleSummary};
pub use throttles::{BucketId, BucketStats, ThrottleStats};

/// Manages a broker. Cheap to clone; clones share the connection.
///
/// ```no_run
/// use std::time::Duration;
/// use tanda_client::admin::QueueSettings;
/// use tanda_client::Client;
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let admin = Client::connect("127.0.0.1:5555").await?.admin();
/// let settings = QueueSettings::new("orders")
///     .visibility_timeout(Duration::from_secs(60))
///     .max_attempts(5);
/// admin.create_queue(&settings).await?;
/// println!("{} waiting", admin.queue_stats("orders").await?.depth);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Admin {
    handle: Arc<Handle<Fila>>,
}

impl Admin {
    pub(crate) const fn new(handle: Arc<Handle<Fila>>) -> Self {
        Self { handle }
    }

    /// Sends a read-only request, which is retried after a disconnect.
    async fn query<'a>(&self, request: &impl Body<'a>) -> CallResult {
        self.call(request, true).await
    }

    async fn modify<'a>(&self, request: &impl Body<'a>) -> CallResult {
        self.call(request, false).await
    }

    async fn call<'a, B: Body<'a>>(&self, request: &B, is_repeatable: bool) -> CallResult {
        let mut body = Vec::with_capacity(request.size());
        request.write(&mut body)?;
        let permit = self.handle.permit(body.len()).await;
        let (reply, response) = Response::channel();
        self.handle.submit(Job::Call(CallJob {
            opcode: B::OPCODE,
            body: Bytes::from(body),
            reply,
            retry: Retry::new(self.handle.shared.overload),
            is_repeatable,
            _permit: permit,
        }))?;
        response.await
    }
}

/// Converts a response's error code to a `Result`.
fn check(code: ErrorCode) -> Result<(), RequestError> {
    if code == ErrorCode::Ok {
        Ok(())
    } else {
        Err(RequestError::from_code(code))
    }
}

/// Maps a decode failure to an invalid-reply error.
fn read<T>(decoded: Result<T, DecodeError>) -> Result<T, RequestError> {
    decoded.map_err(RequestError::invalid_reply)
}
