//! `pubsub.*`: the broker's topic exchanges.

use super::argument::Name;
use super::table::commands;
use crate::amaquet::Payload;

commands! {
    /// Publishes to current subscribers and bound queues. Creates the key if it does not exist.
    PubsubPublish<'a> = "pubsub.publish", Write(key) {
        /// The key: the topic exchange of this name.
        must key: Name<'a>,
        /// The channel: the routing key.
        must channel: Name<'a>,
        /// The payload.
        must payload: Payload<'a>,
    } -> {
        /// The number of subscriptions it was sent to.
        receivers: U64,
    }

    /// Lists the currently subscribed channels and patterns.
    PubsubChannels<'a> = "pubsub.channels", Read(key) {
        /// The key.
        must key: Name<'a>,
    } -> {
        /// Channels and patterns, sorted.
        channels: Strings,
    }
}
