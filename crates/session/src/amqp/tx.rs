//! `tx`: atomic publishes and settlements on a channel.

use tanda_model::{
    PublishError, PublishResult, QueueRequest, Reasons, Request, SettleBatch, SettleError,
    SettleResult, Settlement,
};
use tanda_wire::amqp::{Arguments, tx};

use super::channel::{Batch, Channel, Mode, Published, Tx};
use super::fault::Fault;
use super::link::Link;
use super::open::{CallOrigin, Open};
use super::pending::{Call, Waiting};
use super::published::missing_exchange;
use crate::unacked::HeldMessage;

const LOST_LEASE: &str = "the transaction settles a cancelled message, or a message that the \
    broker has requeued after a consumer timeout or a loss of the leader; nothing was committed";

/// An uncommitted settlement.
type Settled = (u64, HeldMessage, Settlement);

/// The most exchanges that a channel remembers as existing.
const FOUND_MAX: usize = 16;

impl Tx {
    pub(super) fn on_exchange_found(&mut self, exchange: Vec<u8>) {
        self.found.truncate(FOUND_MAX - 1);
        self.found.push_front(exchange);
    }
}

impl Channel {
    /// Discards the open transaction; its messages stay unacknowledged.
    pub(super) fn forget_tx(&mut self) {
        if let Mode::Tx(tx) = &mut self.mode {
            let tx = core::mem::take(&mut **tx);
            let settled = tx.settled.into_iter();
            let settled = settled.map(|(tag, message, _)| (tag, message)).collect();
            self.unacked.put_back(settled);
        }
    }
}

/// The engine's results for the publishes and the settlements of a transaction.
#[derive(Clone, Copy, Debug)]
pub(super) struct CommitResults<'a> {
    pub(super) reasons: &'a Reasons,
    pub(super) stored: &'a [PublishResult],
    pub(super) done: &'a [SettleResult],
}

impl Open {
    pub(super) fn on_select(&mut self, link: &mut Link, number: u16) -> Result<(), Fault> {
        // Earlier publishes and settlements are not part of the transaction.
        self.flush(link);
        let Some(channel) = self.channels.find(number) else {
            return Ok(());
        };
        match channel.mode {
            Mode::Plain => channel.mode = Mode::Tx(Box::default()),
            Mode::Tx(_) => {}
            Mode::Confirm(_) => {
                let text = "cannot switch from confirm to tx mode";
                return Err(Fault::precondition(text));
            }
        }
        link.outbound.method(number, tx::SelectOk {});
        Ok(())
    }

    pub(super) fn on_commit(&mut self, link: &mut Link, number: u16) -> Result<(), Fault> {
        self.flush(link);
        let Some(channel) = self.channels.find(number) else {
            return Ok(());
        };
        let Mode::Tx(tx) = &mut channel.mode else {
            return Err(Fault::precondition("channel is not transactional"));
        };
        if tx.is_empty() {
            link.outbound.method(number, tx::CommitOk {});
            return Ok(());
        }
        if tx
            .settled
            .iter()
            .any(|it| it.1.consumer == HeldMessage::LOST)
        {
            return Err(Fault::precondition(LOST_LEASE));
        }
        let settled = core::mem::take(&mut tx.settled);
        // The commit reports a refusal.
        (tx.batch.items.iter_mut()).for_each(|it| it.ignores_queues = false);
        let batch = Batch {
            confirm: true,
            ..core::mem::take(&mut tx.batch)
        };
        let (published, publish) = batch.into_request(link.access.vhost, Some(link.conn));
        let items = settled.iter().map(|(_, message, it)| message.settled(*it));
        let settle = SettleBatch {
            vhost: link.access.vhost,
            items: items.collect(),
            ..SettleBatch::default()
        };
        channel.is_busy = true;
        let to = CallOrigin::new(number, tx::Commit::ID, false);
        let call = Call::Commit { published, settled };
        let token = link.pending.insert(Waiting::Call(to, call));
        let reply = link.reply_to(token);
        link.requests.push(Request::Queue(
            reply,
            QueueRequest::Transaction(publish, settle),
        ));
        Ok(())
    }

    pub(super) fn on_rollback(&mut self, link: &mut Link, number: u16) -> Result<(), Fault> {
        let Some(channel) = self.channels.find(number) else {
            return Ok(());
        };
        if !matches!(channel.mode, Mode::Tx(_)) {
            return Err(Fault::precondition("channel is not transactional"));
        }
        channel.forget_tx();
        link.outbound.method(number, tx::RollbackOk {});
        Ok(())
    }

    pub(super) fn on_committed(
        &mut self,
        link: &mut Link,
        number: u16,
        published: &Published,
        settled: Vec<Settled>,
        results: CommitResults<'_>,
    ) {
        let CommitResults {
            stored,
            done,
            reasons,
        } = results;
        let refused = stored.iter().find_map(|result| match result {
            PublishResult::Refused(error) => Some(*error),
            PublishResult::Stored(_)
            | PublishResult::Duplicate(_)
            | PublishResult::Sent { .. }
            | PublishResult::Unroutable => None,
        });
        if let Some(error) = refused {
            let fault = missing_exchange(link, published, stored)
                .unwrap_or_else(|| partial_commit(error, reasons));
            return self.on_commit_failed(link, number, settled, fault);
        }
        if done.contains(&Err(SettleError::Superseded)) {
            return self.on_commit_failed(link, number, settled, Fault::precondition(LOST_LEASE));
        }
        debug_assert!(done.len() == settled.len() || done.is_empty());
        for (_, message, _) in &settled {
            self.note_freed(number, message);
        }
        self.grant(link);
        let mut rest = stored;
        for segment in &published.segments {
            let (mine, others) = rest.split_at_checked(segment.count).unwrap_or((rest, &[]));
            rest = others;
            self.send_returns(link, published, segment, mine);
        }
        link.outbound.method(number, tx::CommitOk {});
    }

    /// Restores the unacked messages and closes the channel.
    pub(super) fn on_commit_failed(
        &mut self,
        link: &mut Link,
        number: u16,
        settled: Vec<Settled>,
        fault: Fault,
    ) {
        if let Some(channel) = self.channels.find(number) {
            let settled = settled.into_iter();
            let settled = settled.map(|(tag, message, _)| (tag, message)).collect();
            channel.unacked.put_back(settled);
        }
        self.fail_channel(link, number, &fault.by(tx::Commit::ID));
    }
}

fn partial_commit(error: PublishError, reasons: &Reasons) -> Fault {
    if let PublishError::Limited(limit) = error {
        return Fault::precondition(reasons.of_limit(limit));
    }
    if error == PublishError::TooLarge {
        let text = "the transaction is too large for the queues it goes to: commit less at a time";
        return Fault::precondition(text);
    }
    if error == PublishError::RouteTooCostly {
        let text = "routing the transaction takes too much work: commit less at a time";
        return Fault::precondition(text);
    }
    Fault::precondition(format!("partial tx completion: {error:?}"))
}
