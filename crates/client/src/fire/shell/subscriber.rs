//! The task's state of one subscription.

use tanda_wire::firemq::RawMap;
use tanda_wire::firemq::consume::{Subscribe, Unsubscribe};
use tokio::sync::oneshot;

use super::job::InFlight;
use super::protocol::{Connection, FireMq};
use crate::driver::feed::Feed;
use crate::driver::{SubscriptionId, Subscriptions};
use crate::fire::core::Request;
use crate::fire::core::declared::Declared;

/// A subscription has its own ID as its wire ID on every connection.
pub(super) type Subscribers = Subscriptions<Subscriber, u64>;

#[derive(Debug)]
pub(crate) struct Subscriber {
    /// Closed once `unsubscribe` was sent.
    pub(crate) feed: Feed<FireMq>,
    pub(crate) no_ack: bool,
    pub(crate) is_exclusive: bool,
    pub(crate) tag: String,
    /// Encoded arguments.
    pub(crate) arguments: Vec<u8>,
    /// Dropped with the subscriber, which wakes the caller of `unsubscribe`.
    pub(crate) on_end: Option<oneshot::Sender<()>>,
}

impl Subscriber {
    /// The request that opens or reopens the subscription, with the queue's current name.
    pub(super) fn to_request<'a>(&'a self, declared: &'a Declared) -> Request<'a> {
        Request::Subscribe(Subscribe {
            sub: self.feed.id.0,
            queue: declared.current(&self.feed.queue),
            credit: self.feed.opening_credit().into(),
            no_ack: self.no_ack,
            exclusive: self.is_exclusive,
            tag: &self.tag,
            args: RawMap::from_checked(&self.arguments),
            ..Subscribe::default()
        })
    }
}

/// Grants the credit that is due. A subscription that is not open gets it when it is reopened.
pub(super) fn grant(connection: &mut Connection, all: &mut Subscribers, id: SubscriptionId) {
    if let Some((sub, subscriber)) = all.get_open(id)
        && !subscriber.feed.is_closed()
        && let Some(credit) = subscriber.feed.take_grant()
    {
        connection.credit(sub, credit);
    }
}

pub(super) fn send_unsubscribe(connection: &mut Connection, id: SubscriptionId) {
    if connection.is_open() {
        let request = Request::Unsubscribe(Unsubscribe { rid: 0, sub: id.0 });
        let sent = connection.request(id, InFlight::Unsubscribe, |_, out| out.write(&request));
        debug_assert!(sent.is_ok(), "the frame is within every size limit");
    }
}
