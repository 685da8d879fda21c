//! The called node's side of a call.

use std::{pin::pin, sync::Arc};

use bytes::Bytes;
use tokio::{sync::SemaphorePermit, time::timeout};

use super::{
    CALL_TIMEOUT, CallChannel, PART_BYTES, REPLY_BYTES_MAX, Rpc,
    packet::{ReplyChunk, Request, Step},
};

/// A call from another node that waits for its answer.
pub struct IncomingCall {
    pub(super) channel: CallChannel,
    /// What the other node asks for.
    pub request: Request,
}

impl IncomingCall {
    /// Runs `work` and serves its result, until the caller closes the call or has timed out.
    pub async fn answer(self, work: impl Future<Output = Result<Bytes, String>>) {
        drop(timeout(CALL_TIMEOUT, self.serve(work)).await);
    }

    async fn serve(mut self, work: impl Future<Output = Result<Bytes, String>>) {
        let mut work = pin!(work);
        let reply = loop {
            tokio::select! {
                biased;
                wanted = self.next_wanted() => match wanted {
                    Some(_) => self.channel.send(Step::Pending),
                    None => return,
                },
                reply = &mut work => break reply,
            }
        };
        let rpc = Arc::clone(&self.channel.rpc);
        let kept = reply.and_then(|reply| Ok((reserve(&rpc, reply.len())?, reply)));
        let mut wanted = Some(0);
        while let Some(number) = wanted {
            self.channel.send(match &kept {
                Ok((_, reply)) => Step::Part(part(reply, number)),
                Err(problem) => Step::Failed(problem.clone()),
            });
            wanted = self.next_wanted().await;
        }
    }

    /// The part that the caller asks for next; `None` once the call has ended.
    async fn next_wanted(&mut self) -> Option<usize> {
        match self.channel.steps.recv().await? {
            Step::Request(_) => Some(0),
            Step::Fetch(number) => Some(number),
            Step::Close | Step::Pending | Step::Part(_) | Step::Failed(_) => None,
        }
    }
}

/// The first part needs no permit, so that long lists never delay other calls.
fn reserve(rpc: &Rpc, bytes: usize) -> Result<SemaphorePermit<'_>, String> {
    if bytes > REPLY_BYTES_MAX {
        return Err(format!(
            "its reply has {bytes} bytes, but the maximum is {REPLY_BYTES_MAX}; select fewer \
             items or columns"
        ));
    }
    let permits = u32::try_from(bytes.saturating_sub(PART_BYTES)).unwrap_or(u32::MAX);
    let permit = rpc.kept_bytes.try_acquire_many(permits).ok();
    permit.ok_or_else(|| "it is sending too many long replies; try again".to_owned())
}

fn part(reply: &Bytes, number: usize) -> ReplyChunk {
    let start = number.saturating_mul(PART_BYTES).min(reply.len());
    let end = reply.len().min(start + PART_BYTES);
    ReplyChunk {
        number,
        is_last: end == reply.len(),
        bytes: reply.slice(start..end),
    }
}
