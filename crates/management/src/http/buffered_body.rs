//! Reads a request's body into memory, within the budget for all bodies.

use std::{ops::Deref, sync::Arc, time::Duration};

use axum::{
    body::{BodyDataStream, Bytes, HttpBody},
    extract::{FromRequest, FromRequestParts, Request},
    http::StatusCode,
};
use futures_util::StreamExt;
use tokio::time::{Instant, timeout};

use super::{
    auth::AuthContext,
    protocol::{Problem, bad},
    state::{
        ApiState,
        body_budget::{Arrival, Reservation},
    },
};

const BYTES_MAX: usize = 2 << 20;
/// While other requests wait for its memory, an upload must send this much in each `STALL`.
const PROGRESS_BYTES: usize = 1 << 20;
const STALL: Duration = Duration::from_secs(10);
/// The longest wait for memory. Meanwhile the connection is busy, and cannot be evicted.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// A whole body. Its memory stays reserved as long as a clone of the bytes exists.
#[derive(Debug)]
pub(crate) struct BufferedBody(Bytes);

impl BufferedBody {
    /// Reads the body of a route with its own limit.
    pub(crate) async fn read(
        request: Request,
        state: &ApiState,
        bytes_max: usize,
    ) -> Result<Self, Problem> {
        let (mut parts, body) = request.into_parts();
        let caller = AuthContext::from_request_parts(&mut parts, &()).await?;
        if body.size_hint().lower() > bytes_max as u64 {
            discard(body.into_data_stream(), bytes_max).await;
            return Err(too_large(bytes_max));
        }
        let mut upload = Upload {
            chunks: body.into_data_stream(),
            memory: state.bodies.arrival(caller.subject()),
            client_time: Duration::ZERO,
        };
        let mut bytes = Vec::new();
        while let Some(chunk) = upload.next_chunk().await? {
            if bytes.len() + chunk.len() > bytes_max {
                return Err(too_large(bytes_max));
            }
            wait(upload.memory.grow(chunk.len())).await?;
            if bytes.len() % PROGRESS_BYTES + chunk.len() >= PROGRESS_BYTES {
                upload.client_time = Duration::ZERO;
            }
            bytes.extend_from_slice(&chunk);
        }
        if bytes.is_empty() {
            return Ok(Self(Bytes::new()));
        }
        Ok(Self(Bytes::from_owner(Reserved {
            bytes,
            _reservation: wait(upload.memory.finish()).await?,
        })))
    }
}

impl FromRequest<Arc<ApiState>> for BufferedBody {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &Arc<ApiState>) -> Result<Self, Problem> {
        Self::read(request, state, BYTES_MAX).await
    }
}

impl Deref for BufferedBody {
    type Target = Bytes;

    fn deref(&self) -> &Bytes {
        &self.0
    }
}

struct Reserved {
    bytes: Vec<u8>,
    _reservation: Reservation,
}

impl AsRef<[u8]> for Reserved {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// A body that is arriving.
struct Upload<'a> {
    chunks: BodyDataStream,
    memory: Arrival<'a>,
    /// How long the broker has waited for the client since its last progress.
    client_time: Duration,
}

impl Upload<'_> {
    async fn next_chunk(&mut self) -> Result<Option<Bytes>, Problem> {
        loop {
            let start = Instant::now();
            let chunk = timeout(STALL / 10, self.chunks.next()).await;
            self.client_time += start.elapsed();
            if self.client_time > STALL && self.memory.is_wanted() {
                return Err(Problem::new(
                    StatusCode::REQUEST_TIMEOUT,
                    "body_too_slow",
                    "less than 1 MiB of the body arrived in 10 s, while other requests waited",
                    "send the request again",
                ));
            }
            if let Ok(chunk) = chunk {
                let chunk = chunk.transpose();
                return chunk.map_err(|error| bad(format!("the body is incomplete: {error}")));
            }
        }
    }
}

async fn wait<T>(memory: impl Future<Output = Option<T>>) -> Result<T, Problem> {
    let granted = timeout(WAIT_MAX, memory).await;
    granted.ok().flatten().ok_or_else(Problem::busy)
}

/// Reads up to the limit, because most clients see no response until they have sent their body.
async fn discard(mut chunks: BodyDataStream, bytes_max: usize) {
    let mut len = 0;
    while len <= bytes_max
        && let Some(Ok(chunk)) = chunks.next().await
    {
        len += chunk.len();
    }
}

fn too_large(bytes_max: usize) -> Problem {
    Problem::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        "body_too_large",
        format!("the body exceeds this route's limit of {bytes_max} bytes"),
        "send less at once, and large messages over a messaging protocol",
    )
}
