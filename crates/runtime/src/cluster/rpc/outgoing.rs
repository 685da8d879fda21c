//! The caller's side of a call.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, timeout_at};

use super::{
    CallChannel, CallError, REPLY_BYTES_MAX,
    packet::{ReplyChunk, Request, Step},
};

const REPEAT_AFTER: Duration = Duration::from_millis(250);
/// Unanswered packets after which a call fails. Unlike a deadline, a count does not blame the other
/// node for a pause of this one.
const UNANSWERED_MAX: u32 = 8;
/// The same for a node whose heartbeats are missing too.
const UNANSWERED_IF_UNREACHABLE_MAX: u32 = 2;

pub(super) struct OutgoingCall(pub(super) CallChannel);

impl OutgoingCall {
    pub(super) async fn run(mut self, request: Request) -> Result<Bytes, CallError> {
        let (mut reply, mut number, mut step) = (Vec::new(), 0, Step::Request(request));
        loop {
            let part = self.fetch(&step, number).await?;
            if reply.len() + part.bytes.len() > REPLY_BYTES_MAX {
                let text = format!("its reply exceeds {REPLY_BYTES_MAX} bytes");
                return Err(CallError::Failed(text));
            }
            reply.extend_from_slice(&part.bytes);
            if part.is_last {
                return Ok(reply.into());
            }
            number += 1;
            step = Step::Fetch(number);
        }
    }

    /// Repeats `step` until the part with this number arrives.
    async fn fetch(&mut self, step: &Step, number: usize) -> Result<ReplyChunk, CallError> {
        let mut unanswered = 0;
        while unanswered < self.unanswered_max() {
            self.0.send(step.clone());
            unanswered += 1;
            let repeat_at = Instant::now() + REPEAT_AFTER;
            while let Ok(Some(answer)) = timeout_at(repeat_at, self.0.steps.recv()).await {
                match answer {
                    Step::Part(part) if part.number == number => return Ok(part),
                    Step::Failed(problem) => return Err(CallError::Failed(problem)),
                    Step::Part(_) | Step::Pending => unanswered = 0,
                    Step::Request(_) | Step::Fetch(_) | Step::Close => {}
                }
            }
        }
        Err(CallError::Unreachable)
    }

    fn unanswered_max(&self) -> u32 {
        match self.0.rpc.is_reachable(self.0.key.0) {
            true => UNANSWERED_MAX,
            false => UNANSWERED_IF_UNREACHABLE_MAX,
        }
    }
}

impl Drop for OutgoingCall {
    fn drop(&mut self) {
        self.0.send(Step::Close);
    }
}
