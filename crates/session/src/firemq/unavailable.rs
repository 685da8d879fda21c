//! Requests that the cluster could not answer. Each fails alone, and the connection stays open.

use tanda_model::{Held, Outcome};
use tanda_wire::firemq::ReplyCode;

use super::confirms::Rejection;
use super::fault::Fault;
use super::link::Link;
use super::open::Open;
use super::pending::{Call, Published, Waiting};

impl Open {
    pub(super) fn on_unavailable(&mut self, link: &mut Link, token: u32, outcome: Outcome) {
        let code = match outcome {
            Outcome::NotExecuted | Outcome::Elsewhere => ReplyCode::ResourceError,
            Outcome::Unknown | Outcome::Partial => ReplyCode::InternalError,
        };
        let fault = Fault::new(code, outcome.to_string());
        if let Some(sub) = self.subs.remove(token) {
            link.unsubscribe(token, Held::Requeue);
            return link.outbound.error(&fault.of(sub.starting.unwrap_or(0)));
        }
        match link.pending.remove(token) {
            Some(Waiting::Publish(published)) => self.reject_all(link, &published, &fault),
            // The subscription has ended; the request only waited for its last deliveries.
            Some(Waiting::Call(rid, Call::Unsubscribe { token })) => {
                self.subs.remove(token);
                link.outbound.ok(rid);
            }
            Some(Waiting::Call(rid, _)) => link.outbound.error(&fault.of(rid)),
            Some(Waiting::Settle | Waiting::Vhost | Waiting::Closing) | None => {}
        }
    }

    /// Rejects each confirmed message, and sends one error for each run of the others.
    fn reject_all(&mut self, link: &mut Link, published: &Published, fault: &Fault) {
        for segment in &published.segments {
            let Some(first) = segment.first_tag else {
                link.outbound.error(fault);
                continue;
            };
            let (code, text) = (fault.code, fault.text.as_str());
            let outcomes = (0..segment.count).map(|_| Err(Rejection { code, text }));
            self.confirms.answer(first, outcomes, &mut link.outbound);
        }
        self.confirms.say(&mut link.outbound);
    }
}
