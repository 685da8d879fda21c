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
    protocol::{Problem, activity::Activity, bad},
    state::{ApiState, body_budget::Reservation},
};

const BYTES_MAX: usize = 2 << 20;
/// A connection reads this much without a reservation, so a slow client with a small body has none.
const SMALL_BYTES_MAX: usize = 16 << 10;
/// While other requests wait for its memory, an upload must keep this rate after `GRACE`.
const BYTES_PER_SECOND_MIN: usize = 1 << 20;
const GRACE: Duration = Duration::from_secs(2);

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
        let activity = parts.extensions.get::<Arc<Activity>>();
        let activity = activity.ok_or_else(Problem::stopped)?;
        let declared = body.size_hint().exact();
        let len = declared.map_or(bytes_max, |it| it.try_into().unwrap_or(usize::MAX));
        let mut upload = Upload {
            chunks: body.into_data_stream(),
            bytes: Vec::new(),
            bytes_max,
        };
        if len > bytes_max {
            return Err(upload.discard().await);
        }
        let is_small = upload.read_small().await?;
        let (pool, len) = match is_small {
            true => (&state.bodies.small, upload.bytes.len()),
            false => (&state.bodies.large, len),
        };
        if len == 0 {
            return Ok(Self(Bytes::new()));
        }
        let reservation = activity
            .evictable(pool.reserve(caller.subject(), len))
            .await;
        let reservation = reservation.ok_or_else(Problem::busy)?;
        if !is_small {
            if declared.is_some() {
                upload.bytes.reserve_exact(len - upload.bytes.len());
            }
            upload.read_rest(&reservation).await?;
        }
        Ok(Self(Bytes::from_owner(Reserved {
            bytes: upload.bytes,
            _reservation: reservation,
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
struct Upload {
    chunks: BodyDataStream,
    bytes: Vec<u8>,
    bytes_max: usize,
}

impl Upload {
    /// Returns whether the body has ended.
    async fn read_small(&mut self) -> Result<bool, Problem> {
        while self.bytes.len() <= SMALL_BYTES_MAX {
            if !self.read_chunk().await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn read_rest(&mut self, reservation: &Reservation) -> Result<(), Problem> {
        let start = Instant::now();
        loop {
            if let Ok(has_more) = timeout(GRACE / 4, self.read_chunk()).await
                && !has_more?
            {
                return Ok(());
            }
            let earned = Duration::from_secs((self.bytes.len() / BYTES_PER_SECOND_MIN) as u64);
            if start.elapsed() > GRACE + earned && reservation.is_wanted() {
                return Err(Problem::new(
                    StatusCode::REQUEST_TIMEOUT,
                    "body_too_slow",
                    "the body arrived at less than 1 MiB a second, while other requests waited",
                    "send the request again",
                ));
            }
        }
    }

    /// Returns false at the end of the body.
    async fn read_chunk(&mut self) -> Result<bool, Problem> {
        let Some(chunk) = self.chunks.next().await else {
            return Ok(false);
        };
        let chunk = chunk.map_err(|error| bad(format!("the body is incomplete: {error}")))?;
        if self.bytes.len() + chunk.len() > self.bytes_max {
            return Err(self.too_large());
        }
        self.bytes.extend_from_slice(&chunk);
        Ok(true)
    }

    /// Reads up to the limit, because most clients see no response until they have sent their body.
    async fn discard(mut self) -> Problem {
        let mut len = 0;
        while len <= self.bytes_max
            && let Some(Ok(chunk)) = self.chunks.next().await
        {
            len += chunk.len();
        }
        self.too_large()
    }

    fn too_large(&self) -> Problem {
        Problem::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            "body_too_large",
            format!(
                "the body exceeds this route's limit of {} bytes",
                self.bytes_max
            ),
            "send less at once, and large messages over a messaging protocol",
        )
    }
}
