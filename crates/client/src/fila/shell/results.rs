//! Decodes result frames and distributes their items to the batched requests.

use tanda_wire::cursor::DecodeError;
use tanda_wire::fila::ErrorCode;
use tanda_wire::fila::enqueue::{EnqueueItemResult, EnqueueResult};
use tanda_wire::fila::settle::{AckResult, ExtendLeaseResult, NackResult};

use super::job::{EnqueueJob, Responder, SendResult, SettleJob, SettleKind, SettleResult};
use super::send_order::SendOrder;
use crate::error::RequestError;
use crate::message_id::MessageId;
use crate::producer::Receipt;

/// Completes all jobs of one `Enqueue`, and returns the address in its first route hint.
pub(super) fn answer_enqueue<'a>(
    mut jobs: Vec<EnqueueJob>,
    body: &'a [u8],
    order: &mut SendOrder,
) -> Option<&'a str> {
    let answer = EnqueueResult::decode(body);
    let mut results = answer.iter().flat_map(|it| &it.results);
    for job in &mut jobs {
        let own = results.by_ref().take(job.count);
        let stored = own.filter(|it| it.error_code == ErrorCode::Ok).count();
        order.on_answered(job, stored > 0);
    }
    let hint = answer.as_ref().ok().and_then(|it| it.route_hints.first());
    let leader = hint.map(|it| it.leader_addr).filter(|it| !it.is_empty());
    answer_all(
        jobs.into_iter().map(|job| (job.count, job.reply)).collect(),
        answer.map(|it| it.results.iter().map(send_result).collect()),
    );
    leader
}

/// Completes all jobs of one `Ack`, `Nack` or `ExtendLease`.
pub(super) fn answer_settle(jobs: Vec<SettleJob>, body: &[u8]) {
    let kind = jobs.first().map_or(SettleKind::Ack, |job| job.kind);
    let mut results = decode_settle(kind, body);
    let items = jobs
        .iter()
        .flat_map(|job| (0..job.count).map(move |index| (job, index)));
    for (result, (job, index)) in results.iter_mut().flatten().zip(items) {
        if let Some(lease) = job.leases.get(index) {
            lease.on_answer(kind, result);
        }
        // A repeated settlement finds no lease if its first attempt succeeded.
        if let Err(error) = result {
            *error = job.retry.final_error(error);
        }
    }
    answer_all(
        jobs.into_iter().map(|job| (job.count, job.reply)).collect(),
        results,
    );
}

fn answer_all<T>(
    waiting: Vec<(usize, Responder<T>)>,
    results: Result<Vec<Result<T, RequestError>>, DecodeError>,
) {
    let expected: usize = waiting.iter().map(|(count, _)| count).sum();
    let error = match results {
        Ok(results) if results.len() == expected => {
            let mut results = results.into_iter();
            for (count, reply) in waiting {
                answer(reply, count, &mut results);
            }
            return;
        }
        // With the wrong item count, results cannot be matched to requests.
        Ok(results) => {
            let found = results.len();
            RequestError::invalid_reply(format_args!("{found} results for {expected} items"))
        }
        Err(error) => RequestError::invalid_reply(error),
    };
    for (_, reply) in waiting {
        reply.fail(error.clone());
    }
}

/// Sends a job its results, if the caller is still waiting.
fn answer<T>(
    reply: Responder<T>,
    count: usize,
    results: &mut impl Iterator<Item = Result<T, RequestError>>,
) {
    match reply {
        Responder::Many(reply) => drop(reply.send(Ok(results.take(count).collect()))),
        Responder::One(reply) => {
            if let Some(result) = results.next() {
                drop(reply.send(result));
            }
        }
    }
}

fn decode_settle(kind: SettleKind, body: &[u8]) -> Result<Vec<SettleResult>, DecodeError> {
    let from_code = |code: &ErrorCode| settle_result(*code, 0);
    Ok(match kind {
        SettleKind::Ack => AckResult::decode(body)?
            .results
            .iter()
            .map(from_code)
            .collect(),
        SettleKind::Nack => NackResult::decode(body)?
            .results
            .iter()
            .map(from_code)
            .collect(),
        SettleKind::Extend => {
            let results = ExtendLeaseResult::decode(body)?.results;
            let results = results.iter();
            results
                .map(|item| settle_result(item.error_code, item.lease_expires_at_ms))
                .collect()
        }
    })
}

fn settle_result(code: ErrorCode, lease_expires_at_ms: u64) -> SettleResult {
    if code == ErrorCode::Ok {
        Ok(lease_expires_at_ms)
    } else {
        Err(RequestError::from_code(code))
    }
}

fn send_result(item: &EnqueueItemResult) -> SendResult {
    if item.error_code == ErrorCode::Ok {
        let id = MessageId::from_bytes(item.message_id);
        Ok(Receipt {
            id,
            duplicate: item.duplicate,
        })
    } else {
        Err(RequestError::from_code(item.error_code))
    }
}
