//! A consumer that reports the number of each message that it receives.

use tanda_amqp_client::{CHANNEL, decode_method};
use tanda_wire::amqp::{Frame, FrameType, Method, ShortStr, basic, encode};

use super::channel::Channel;
use crate::error::BenchError;
use crate::flood::Dialect;
use crate::flood::amqp::Amqp;

/// The name of the queue with this number.
pub(super) fn queue_name(queue: u32) -> String {
    format!("q{queue}")
}

/// A message that has arrived completely.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Delivery {
    pub(super) queue: u32,
    pub(super) number: u64,
    pub(super) tag: u64,
}

#[derive(Debug)]
pub(super) struct Consumer {
    channel: Channel,
    assembly: Assembly,
    /// The tag of the last complete delivery, until it is acknowledged.
    unacked: Option<u64>,
}

/// The delivery whose frames are arriving.
#[derive(Debug)]
struct Assembly {
    delivery: Delivery,
    body_bytes: usize,
    received_bytes: usize,
}

impl Consumer {
    /// Subscribes to `queues` without a prefetch limit. All bodies have `body_bytes`.
    pub(super) fn new(
        amqp: Amqp,
        queues: core::ops::Range<u32>,
        body_bytes: usize,
    ) -> Result<Self, BenchError> {
        let mut channel = Channel::new(amqp)?;
        for queue in queues {
            let (name, tag) = (queue_name(queue), queue.to_string());
            let consume = basic::Consume {
                queue: ShortStr::clip(&name),
                consumer_tag: ShortStr::clip(&tag),
                no_wait: true,
                ..basic::Consume::default()
            };
            encode::write_method(&mut channel.output, CHANNEL, &consume);
        }
        let assembly = Assembly {
            delivery: Delivery::default(),
            body_bytes,
            received_bytes: 0,
        };
        Ok(Self {
            channel,
            assembly,
            unacked: None,
        })
    }

    /// Reads once, waiting briefly. Returns whether bytes moved.
    pub(super) fn receive(
        &mut self,
        mut on_delivery: impl FnMut(Delivery),
    ) -> Result<bool, BenchError> {
        self.channel.exchange(|frame| {
            if let Some(delivery) = self.assembly.on_frame(frame)? {
                self.unacked = Some(delivery.tag);
                on_delivery(delivery);
            }
            Ok(())
        })
    }

    /// Acknowledges all complete deliveries with the next call to [`Self::receive`].
    pub(super) fn acknowledge(&mut self) {
        if let Some(tag) = self.unacked.take() {
            Amqp::settle(&mut self.channel.output, tag, 0);
        }
    }
}

impl Assembly {
    fn on_frame(&mut self, frame: Frame<'_>) -> Result<Option<Delivery>, BenchError> {
        if frame.frame_type == FrameType::Method {
            let method = decode_method(frame.payload)?;
            if let Method::Basic(basic::Method::Deliver(it)) = method {
                let tag = str::from_utf8(it.consumer_tag.as_bytes());
                let queue = tag.ok().and_then(|it| it.parse().ok());
                self.delivery.queue = queue.unwrap_or(u32::MAX);
                (self.delivery.tag, self.received_bytes) = (it.delivery_tag, 0);
            }
        } else if frame.frame_type == FrameType::Body {
            if self.received_bytes == 0 {
                let number = frame.payload.first_chunk();
                self.delivery.number = number.map_or(u64::MAX, |it| u64::from_be_bytes(*it));
            }
            self.received_bytes += frame.payload.len();
            return Ok((self.received_bytes == self.body_bytes).then_some(self.delivery));
        }
        Ok(None)
    }
}
