//! Ever-new pub/sub keys, which the broker must evict to stay below its limit on exchanges.

use tanda_model::{
    Event, Form, PublishBatch, PublishItem, PublishResult, PublishTarget, QueueEvent, QueueRequest,
    VhostId, WatchSpec,
};

use crate::clients::settings::requests::{encode_amqp, span};
use crate::failure::{Check, ensure};
use crate::faultless::Client;

const NAME: &str = "only unused pub/sub keys are evicted";
/// More than the broker keeps, so that the eviction reaches the key with a subscriber.
const DAILY_KEYS: u32 = 150;
/// A step of the clock ends a node's session, which pauses the eviction for this time.
const PAUSE_MS: u64 = 5_000;

/// The subscription ends with the day's connection.
pub(super) fn use_new_keys(client: &mut Client<'_>, day: u64) -> Check {
    let watched = format!("watched-{day}");
    client.watch(WatchSpec {
        vhost: VhostId::DEFAULT,
        exchange: watched.clone(),
        pattern: "#".to_owned(),
        buffer: 1,
        is_literal: false,
    })?;
    client.pass(PAUSE_MS)?;
    let unused = (0..DAILY_KEYS).map(|it| format!("topic-{day}-{it}"));
    publish(client, unused, 0)?;
    publish(client, [watched].into_iter(), 1)
}

fn publish(client: &mut Client<'_>, keys: impl Iterator<Item = String>, receivers: u32) -> Check {
    let mut data = Vec::new();
    let item = |key: String| {
        let start = data.len();
        encode_amqp(&mut data, [&key, "channel"], &[], b"event");
        PublishItem {
            form: Form::Amqp,
            content: span(start..data.len()),
            target: PublishTarget::Topic,
            ..PublishItem::default()
        }
    };
    let batch = PublishBatch {
        items: keys.map(item).collect(),
        data: data.into(),
        ..PublishBatch::default()
    };
    let reply = client.send(QueueRequest::Publish(batch))?;
    let is_sent = matches!(&reply, Event::Queue(_, QueueEvent::Published(all))
        if all.iter().all(|it| *it == PublishResult::Sent { receivers }));
    ensure(is_sent, NAME, || {
        format!("a publish for {receivers} subscribers gets {reply:?}")
    })
}
