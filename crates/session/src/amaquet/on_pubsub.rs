//! The `pubsub.*` commands.

use bytes::Bytes;
use tanda_model::{
    AdminReply, AdminRequest, PublishBatch, PublishError, PublishItem, PublishResult,
    PublishTarget, QueueRequest, Reasons, Request,
};
use tanda_wire::amaquet::command::{PubsubChannels, PubsubPublish, TextFields};
use tanda_wire::amaquet::envelope::Failure;

use super::active::PendingCommand;
use super::command::{Admitted, Call};
use super::fields::refused;
use super::link::Link;
use super::message::{Address, write_message};
use super::outbound::CallOrigin;

impl Link {
    /// Starts `pubsub.publish`.
    ///
    /// # Errors
    /// The command is invalid or over a limit.
    pub(super) fn on_publish(
        &mut self,
        admitted: Admitted,
        publish: &PubsubPublish<'_>,
    ) -> Result<(), Failure> {
        if publish.payload.len() as u64 > self.config.limits.max_message_bytes {
            let too_large = PublishResult::Refused(PublishError::TooLarge);
            return self
                .push_failure(too_large, &Reasons::default(), 0)
                .map_or(Ok(()), Err);
        }
        let address = Address {
            exchange: &publish.key.0,
            key: &publish.channel.0,
        };
        let mut data = Vec::new();
        let item = write_message(&mut data, address, &publish.payload, &TextFields::default())
            .map_err(|error| refused(&error))?;
        let mut batch = PublishBatch {
            vhost: self.vhost()?,
            data: Bytes::from(data),
            items: vec![PublishItem {
                target: PublishTarget::Topic,
                ..item
            }],
            ..PublishBatch::default()
        };
        self.limit_rate(&mut batch.items)?;
        let reply = self.begin(admitted, Call::Publish, None)?;
        self.requests
            .push(Request::Queue(reply, QueueRequest::Publish(batch)));
        Ok(())
    }

    /// Starts `pubsub.channels`.
    ///
    /// # Errors
    /// Too many commands are in flight.
    pub(super) fn on_channels(
        &mut self,
        admitted: Admitted,
        channels: &PubsubChannels<'_>,
    ) -> Result<(), Failure> {
        let request = AdminRequest::ListChannels {
            vhost: self.vhost()?,
            exchange: channels.key.0.clone().into_owned(),
            answer_bytes_max: self.config.limits.max_payload as usize,
        };
        self.ask(admitted, Call::Channels, request)
    }

    pub(super) fn reply_published(
        &mut self,
        entry: &PendingCommand,
        results: &[PublishResult],
        errors: &Reasons,
    ) {
        let asked = CallOrigin::command(entry.request_id);
        let result = results.first().copied();
        let result = result.unwrap_or(PublishResult::Unroutable);
        let receivers = match result {
            PublishResult::Sent { receivers } => receivers,
            PublishResult::Stored(_) | PublishResult::Duplicate(_) => 1,
            PublishResult::Unroutable => 0,
            PublishResult::Refused(_) => {
                if let Some(failure) = self.push_failure(result, errors, 0) {
                    self.outbound.failure(asked, &failure);
                }
                return;
            }
        };
        self.reply_object(asked, |out| out.key("receivers").u64(receivers.into()));
    }

    pub(super) fn reply_channels(&mut self, entry: &PendingCommand, reply: AdminReply) {
        let AdminReply::Channels(result) = reply else {
            return self.reply_unexpected(entry);
        };
        let asked = CallOrigin::command(entry.request_id);
        match result {
            Ok(channels) => self.reply_object(asked, |out| {
                out.key("channels").array(|out| {
                    for channel in &channels {
                        out.str(channel);
                    }
                });
            }),
            Err(error) => {
                let failure = self.topology_failure(error);
                self.outbound.failure(asked, &failure);
            }
        }
    }
}
