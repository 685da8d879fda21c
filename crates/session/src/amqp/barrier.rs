//! Keeps a channel's method from overtaking the error or return of an earlier publish.
//!
//! The method waits here and not in the input, so that the other channels keep running.

use super::channel::{Channels, Published};

#[derive(Debug, Default)]
pub(super) struct PublishBarrier {
    /// The channel's runs of messages that the engine has not answered.
    unanswered: usize,
    /// The payload of the method frame that waits for them.
    pub(super) deferred: Option<Vec<u8>>,
}

impl PublishBarrier {
    pub(super) const fn has_unanswered(&self) -> bool {
        self.unanswered > 0
    }
}

pub(super) fn on_sent(channels: &mut Channels, published: &Published) {
    for segment in &published.segments {
        if let Some(channel) = channels.find_epoch(segment.kind) {
            channel.barrier.unanswered += 1;
        }
    }
}

/// Adds the channels whose deferred method may now run to [`Channels::released`].
pub(super) fn on_answered(channels: &mut Channels, published: &Published) {
    for segment in &published.segments {
        let Some(channel) = channels.find_epoch(segment.kind) else {
            continue;
        };
        channel.barrier.unanswered -= 1;
        if !channel.barrier.has_unanswered() && channel.barrier.deferred.is_some() {
            channels.released.push_back(segment.kind.0);
        }
    }
}
