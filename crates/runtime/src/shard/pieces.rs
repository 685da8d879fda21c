//! Splits a batch into pieces and joins their replies.
//!
//! Pieces are sent under a reserved connection ID. When all have replies, one combined reply goes
//! to the batch's sender. [`super::deferred`] chooses the size and order of pieces.

use std::collections::HashMap;

use tanda_model::{
    ConnId, Event, Outcome, PublishBatch, PublishItem, PublishResult, QueueEvent, QueueId,
    QueueRequest, Reasons, ReplyTo, Request, SettleBatch, SettleItem, SettleResult,
};

/// The connection ID for pieces, which no real connection has.
const PIECES: ConnId = ConnId(0);

#[derive(Debug, Default)]
pub(super) struct Pieces {
    /// Combined replies under construction.
    owed: HashMap<u64, PendingReply>,
    next_owed: u64,
    /// Unanswered pieces: the ID of their combined reply, and their index in it.
    out: HashMap<u32, (u64, usize)>,
    next_token: u32,
}

/// The unhandled remainder of a split batch.
#[derive(Debug)]
pub(super) struct Split {
    owed: u64,
    rest: Rest,
}

#[derive(Debug)]
enum Rest {
    Publish(PublishBatch, std::vec::IntoIter<PublishItem>),
    Settle(SettleBatch, std::vec::IntoIter<SettleItem>),
}

#[derive(Debug)]
struct PendingReply {
    reply: ReplyTo,
    /// One per piece; `None` until its reply arrives.
    parts: Vec<Option<PieceReply>>,
    answered: usize,
    reasons: Reasons,
    /// The items that other groups must get, by their index in the whole batch.
    routed: Vec<(u32, QueueId)>,
    /// The index of each piece's first item, and then the number of items so far.
    starts: Vec<u32>,
    /// Whether the last piece has been cut.
    is_complete: bool,
}

#[derive(Debug)]
enum PieceReply {
    Published(Vec<PublishResult>),
    Settled(Vec<SettleResult>),
    Failed,
    Unavailable(Outcome),
}

impl Pieces {
    /// Takes the request out of `whole` if it is a splittable batch. A transaction is not, because
    /// it is one log record.
    pub(super) fn split(&mut self, whole: &mut Option<Request>) -> Option<Split> {
        let (reply, rest) = match whole.take() {
            Some(Request::Queue(reply, QueueRequest::Publish(mut batch))) => {
                let items = std::mem::take(&mut batch.items);
                (reply, Rest::Publish(batch, items.into_iter()))
            }
            Some(Request::Queue(reply, QueueRequest::Settle(mut batch))) => {
                let items = std::mem::take(&mut batch.items);
                (reply, Rest::Settle(batch, items.into_iter()))
            }
            other => {
                *whole = other;
                return None;
            }
        };
        let owed = self.next_owed;
        self.next_owed += 1;
        let answer = PendingReply {
            reply,
            parts: Vec::new(),
            answered: 0,
            reasons: Reasons::default(),
            routed: Vec::new(),
            starts: vec![0],
            is_complete: false,
        };
        self.owed.insert(owed, answer);
        Some(Split { owed, rest })
    }

    /// The next `count` items of a batch, as a request.
    pub(super) fn cut(&mut self, split: &mut Split, count: usize) -> Request {
        let token = self.next_token;
        self.next_token = token.wrapping_add(1);
        let reply = ReplyTo {
            conn: PIECES,
            token,
        };
        let piece = split.rest.piece(reply, count);
        if let Some(owed) = self.owed.get_mut(&split.owed) {
            self.out.insert(token, (split.owed, owed.parts.len()));
            owed.parts.push(None);
            let start = owed.starts.last().copied().unwrap_or(0);
            owed.starts
                .push(start.saturating_add(u32::try_from(count).unwrap_or(u32::MAX)));
            owed.is_complete = split.is_empty();
        }
        piece
    }

    /// Removes the replies to pieces from `released`, and adds a batch's combined reply once all
    /// its pieces have replies.
    pub(super) fn join(&mut self, released: &mut Vec<(ConnId, Event)>) {
        if self.out.is_empty() {
            return;
        }
        for (conn, event) in std::mem::take(released) {
            if conn == PIECES {
                released.extend(
                    self.on_answer(event)
                        .into_iter()
                        .flat_map(PendingReply::events),
                );
            } else {
                released.push((conn, event));
            }
        }
    }

    /// Returns the reply that this event completes.
    fn on_answer(&mut self, event: Event) -> Option<PendingReply> {
        let (token, part) = match event {
            Event::Queue(token, QueueEvent::Published(results)) => {
                (token, PieceReply::Published(results))
            }
            Event::Queue(token, QueueEvent::Settled(results)) => {
                (token, PieceReply::Settled(results))
            }
            Event::StorageFailed { token } => (token, PieceReply::Failed),
            Event::Unavailable { token, outcome } => (token, PieceReply::Unavailable(outcome)),
            Event::Queue(token, QueueEvent::Reasons(reasons)) => {
                let owed = self.owed.get_mut(&self.out.get(&token)?.0)?;
                owed.reasons.add_limits_of(reasons);
                return None;
            }
            Event::Queue(token, QueueEvent::Routed(routed)) => {
                let (id, index) = self.out.get(&token)?;
                let owed = self.owed.get_mut(id)?;
                let start = *owed.starts.get(*index)?;
                owed.routed
                    .extend(routed.into_iter().map(|(at, id)| (start + at, id)));
                return None;
            }
            Event::Queue(
                _,
                QueueEvent::Subscribed(..)
                | QueueEvent::SubscribeFailed(_)
                | QueueEvent::Delivery(_)
                | QueueEvent::Cancelled(_)
                | QueueEvent::SubscriptionEnded(_)
                | QueueEvent::Committed(..)
                | QueueEvent::Got(_)
                | QueueEvent::Placed(_)
                | QueueEvent::Left(_),
            )
            | Event::Kv { .. }
            | Event::Watch(..)
            | Event::Blocked(_)
            | Event::Admin { .. } => return None,
        };
        let (id, index) = self.out.remove(&token)?;
        let owed = self.owed.get_mut(&id)?;
        *owed.parts.get_mut(index)? = Some(part);
        owed.answered += 1;
        if !owed.is_complete || owed.answered < owed.parts.len() {
            return None;
        }
        self.owed.remove(&id)
    }
}

impl Rest {
    fn piece(&mut self, reply: ReplyTo, count: usize) -> Request {
        match self {
            Self::Publish(batch, items) => Request::Queue(
                reply,
                QueueRequest::Publish(PublishBatch {
                    items: items.take(count).collect(),
                    ..batch.clone()
                }),
            ),
            Self::Settle(batch, items) => Request::Queue(
                reply,
                QueueRequest::Settle(SettleBatch {
                    items: items.take(count).collect(),
                    ..batch.clone()
                }),
            ),
        }
    }
}

impl Split {
    /// The remaining messages; `None` for settlements.
    pub(super) fn messages(&self) -> Option<(&PublishBatch, &[PublishItem])> {
        match &self.rest {
            Rest::Publish(batch, items) => Some((batch, items.as_slice())),
            Rest::Settle(..) => None,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        match &self.rest {
            Rest::Publish(_, items) => items.len() == 0,
            Rest::Settle(_, items) => items.len() == 0,
        }
    }

    pub(super) fn weight_bytes(&self) -> usize {
        match &self.rest {
            Rest::Publish(batch, items) => {
                batch.data.len() + items.len() * size_of::<PublishItem>()
            }
            Rest::Settle(batch, items) => batch.data.len() + items.len() * size_of::<SettleItem>(),
        }
    }
}

impl PendingReply {
    fn events(mut self) -> impl Iterator<Item = (ConnId, Event)> {
        let ReplyTo { conn, token } = self.reply;
        let reasons = Some(std::mem::take(&mut self.reasons)).filter(|it| !it.is_empty());
        let reasons = reasons.map(|it| Event::Queue(token, QueueEvent::Reasons(it)));
        let routed = Some(std::mem::take(&mut self.routed)).filter(|it| !it.is_empty());
        let routed = routed.map(|it| Event::Queue(token, QueueEvent::Routed(it)));
        let events = routed.into_iter().chain(reasons).chain([self.answer()]);
        events.map(move |event| (conn, event))
    }

    /// Combines the parts. A log failure in any part fails the whole batch, since the outcome of
    /// the others is then equally unknown.
    fn answer(self) -> Event {
        let token = self.reply.token;
        let (mut published, mut settled) = (Vec::new(), Vec::new());
        let is_untouched =
            |part: &_| matches!(part, Some(PieceReply::Unavailable(Outcome::NotExecuted)));
        let outcome = if self.parts.iter().all(is_untouched) {
            Outcome::NotExecuted
        } else {
            Outcome::Unknown
        };
        for part in self.parts {
            match part {
                Some(PieceReply::Unavailable(_)) => return Event::Unavailable { token, outcome },
                Some(PieceReply::Published(results)) => published.extend(results),
                Some(PieceReply::Settled(results)) => settled.extend(results),
                Some(PieceReply::Failed) | None => return Event::StorageFailed { token },
            }
        }
        if settled.is_empty() {
            let results = published;
            Event::Queue(token, QueueEvent::Published(results))
        } else {
            let results = settled;
            Event::Queue(token, QueueEvent::Settled(results))
        }
    }
}
