//! Requests that the cluster could not answer. At most their channel closes.

use tanda_model::{Held, Outcome};
use tanda_wire::amqp::{Arguments, basic};

use super::barrier;
use super::channel::{ChannelState, Mode, Published};
use super::fault::Fault;
use super::link::Link;
use super::open::Open;
use super::pending::{Call, Waiting};

impl Open {
    pub(super) fn on_unavailable(&mut self, link: &mut Link, token: u32, outcome: Outcome) {
        // 406 is the only channel error that says nothing about a queue or a permission.
        let fault = Fault::precondition(outcome.to_string());
        if self.consumers.by_token.contains_key(&token) {
            link.unsubscribe(token, Held::Requeue);
            if let Some((number, _)) = self.forget_starting(token) {
                self.fail_channel(link, number, &fault.by(basic::Consume::ID));
            }
            return;
        }
        let (number, answered) = match link.pending.remove(token) {
            Some(Waiting::Publish(published)) => return self.nack_all(link, &published, &fault),
            waiting => match waiting.and_then(|it| self.unblock(it)) {
                Some((number, answered)) if answered.is_open => (number, answered),
                Some(_) | None => return,
            },
        };
        if let Call::Cancel { token, tag } = &answered.call {
            // The consumer has ended; the request only waited for its last deliveries.
            self.finish_cancel(link, number, answered.no_wait, *token, tag);
        } else if let Call::Commit { settled, .. } = answered.call {
            self.on_commit_failed(link, number, settled, fault);
        } else {
            self.fail_channel(link, number, &fault.by(answered.method));
        }
    }

    /// Nacks the messages, and closes the channels that have no confirms to report the failure.
    fn nack_all(&mut self, link: &mut Link, published: &Published, fault: &Fault) {
        barrier::on_answered(&mut self.channels, published);
        for segment in &published.segments {
            let (number, epoch) = segment.kind;
            let channel = self.channels.find(number);
            let Some(channel) =
                channel.filter(|it| it.epoch == epoch && it.state != ChannelState::Closing)
            else {
                continue;
            };
            if let (Some(first), Mode::Confirm(confirms)) = (segment.first_tag, &mut channel.mode) {
                let stored = core::iter::repeat_n(false, segment.count);
                confirms.answer(number, first, stored, &mut link.outbound);
            } else {
                self.fail_channel(link, number, &fault.clone().by(basic::Publish::ID));
            }
        }
    }
}
