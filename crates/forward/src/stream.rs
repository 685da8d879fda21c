//! One end of a session: an ordered stream of messages in each direction, with flow control.
//!
//! Nothing is retransmitted. Links are TCP connections and lose packets only when they break, so a
//! gap ends the session. Encoded messages travel in fragments, so that the peer hears from a
//! session while a large message is on its way.

use std::collections::VecDeque;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tanda_model::Millis;

/// A session ends after this long without a packet.
const SILENCE_MS: u64 = 2_000;
const KEEPALIVE_MS: u64 = 500;
/// The sender stops when this many sent bytes have not been consumed by the peer.
const WINDOW_BYTES: u64 = 4 << 20;
/// The size at which a batch is complete, and the most that one packet carries.
const FRAGMENT_BYTES: usize = 256 << 10;
/// Exceeds the largest request or event, which is limited to the size of one log record.
const BATCH_BYTES_MAX: usize = 1 << 30;

pub(crate) trait StreamMessage: Serialize + DeserializeOwned {
    /// Approximate memory usage; above zero.
    fn weight_bytes(&self) -> usize;
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DataPacket<M> {
    sequence: u64,
    /// How many bytes the sender of this packet has consumed from the opposite direction.
    consumed: u64,
    #[serde(bound = "")]
    payload: Payload<M>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Payload<M> {
    Keepalive,
    /// A part of a batch of encoded messages.
    Fragment {
        bytes: Bytes,
        is_last: bool,
    },
    /// An unencoded batch for a peer on the same node, and its size in bytes.
    #[serde(skip)]
    Values(Vec<M>, u64),
}

/// The stream has a gap or malformed data, so the session must end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Broken;

/// Sends messages of type `S` and receives messages of type `R`.
#[derive(Debug)]
pub(crate) struct SessionStream<S, R> {
    is_local: bool,
    sender: Sender<S>,
    receiver: Receiver<R>,
    /// The last value of [`DataPacket::consumed`] that was sent.
    reported: u64,
    /// `None` until the first packet, which is due at once.
    sent_at: Option<Millis>,
    heard_at: Millis,
}

#[derive(Debug)]
struct Sender<M> {
    sequence: u64,
    sent: u64,
    /// `consumed <= sent`
    consumed: u64,
    window: u64,
    /// The rest of an encoded batch.
    unsent: Bytes,
    message: core::marker::PhantomData<M>,
}

#[derive(Debug)]
struct Receiver<M> {
    sequence: u64,
    received: u64,
    /// `consumed <= received`. The fragments of an incomplete batch count as consumed only while no
    /// decoded message is waiting, which limits memory to one window plus one batch.
    consumed: u64,
    fragments: Vec<u8>,
    /// Each batch with the value of `received` at its end. No batch is empty.
    batches: VecDeque<(std::vec::IntoIter<M>, u64)>,
}

impl<S: StreamMessage, R: StreamMessage> SessionStream<S, R> {
    pub(crate) const fn new(now: Millis, is_local: bool) -> Self {
        Self {
            is_local,
            sender: Sender {
                sequence: 0,
                sent: 0,
                consumed: 0,
                window: WINDOW_BYTES,
                unsent: Bytes::new(),
                message: core::marker::PhantomData,
            },
            receiver: Receiver {
                sequence: 0,
                received: 0,
                consumed: 0,
                fragments: Vec::new(),
                batches: VecDeque::new(),
            },
            reported: 0,
            sent_at: None,
            heard_at: now,
        }
    }

    pub(crate) const fn is_local(&self) -> bool {
        self.is_local
    }

    /// Handles a packet from the peer. A duplicate is ignored.
    pub(crate) fn on_packet(&mut self, now: Millis, packet: DataPacket<R>) -> Result<(), Broken> {
        if packet.sequence < self.receiver.sequence {
            return Ok(());
        }
        if packet.sequence > self.receiver.sequence || packet.consumed > self.sender.sent {
            return Err(Broken);
        }
        self.heard_at = now;
        self.sender.consumed = packet.consumed;
        self.receiver.on_payload(packet.payload)
    }

    /// The next received message. Taking messages opens the peer's window.
    pub(crate) fn next_message(&mut self) -> Option<R> {
        self.receiver.next_message()
    }

    pub(crate) fn has_messages(&self) -> bool {
        !self.receiver.batches.is_empty()
    }

    /// The next packet for the peer, with as many messages from `next` as the window allows.
    pub(crate) fn take_packet(
        &mut self,
        now: Millis,
        next: impl FnMut() -> Option<S>,
    ) -> Result<Option<DataPacket<S>>, Broken> {
        let payload = match self.is_local {
            _ if self.sender.sent - self.sender.consumed >= self.sender.window => None,
            true => self.sender.values(next),
            false => self.sender.fragment(next)?,
        };
        let keepalive = || self.needs_keepalive(now).then_some(Payload::Keepalive);
        let Some(payload) = payload.or_else(keepalive) else {
            return Ok(None);
        };
        (self.reported, self.sent_at) = (self.receiver.consumed, Some(now));
        self.sender.sequence += 1;
        Ok(Some(DataPacket {
            sequence: self.sender.sequence - 1,
            consumed: self.reported,
            payload,
        }))
    }

    fn needs_keepalive(&self, now: Millis) -> bool {
        let unreported = self.receiver.consumed - self.reported;
        self.sent_at.is_none_or(|at| match self.is_local {
            true => unreported > 0,
            false => unreported >= WINDOW_BYTES / 4 || at.after_ms(KEEPALIVE_MS) <= now,
        })
    }

    /// Removes the window limit, so that a session's last messages are sent without waiting.
    pub(crate) const fn flush(&mut self) {
        self.sender.window = u64::MAX;
    }

    /// Whether the peer has consumed every message.
    pub(crate) const fn is_idle(&self) -> bool {
        self.sender.unsent.is_empty() && self.sender.consumed == self.sender.sent
    }

    pub(crate) fn is_silent(&self, now: Millis) -> bool {
        !self.is_local && self.heard_at.after_ms(SILENCE_MS) <= now
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        let keepalive = self
            .sent_at
            .map_or(self.heard_at, |at| at.after_ms(KEEPALIVE_MS));
        (!self.is_local).then(|| keepalive.min(self.heard_at.after_ms(SILENCE_MS)))
    }
}

impl<M: StreamMessage> Sender<M> {
    fn values(&mut self, mut next: impl FnMut() -> Option<M>) -> Option<Payload<M>> {
        let (mut values, mut weight) = (Vec::new(), 0);
        while weight < FRAGMENT_BYTES
            && let Some(message) = next()
        {
            weight += message.weight_bytes();
            values.push(message);
        }
        self.sent += weight as u64;
        (!values.is_empty()).then_some(Payload::Values(values, weight as u64))
    }

    fn fragment(
        &mut self,
        mut next: impl FnMut() -> Option<M>,
    ) -> Result<Option<Payload<M>>, Broken> {
        if self.unsent.is_empty() {
            let mut batch = Vec::new();
            while batch.len() < FRAGMENT_BYTES
                && let Some(message) = next()
            {
                batch.reserve(message.weight_bytes());
                postcard::to_extend(&message, &mut batch).map_err(|_unencodable| Broken)?;
            }
            self.unsent = batch.into();
        }
        let bytes = self.unsent.split_to(self.unsent.len().min(FRAGMENT_BYTES));
        self.sent += bytes.len() as u64;
        let is_last = self.unsent.is_empty();
        Ok((!bytes.is_empty()).then_some(Payload::Fragment { bytes, is_last }))
    }
}

impl<M: StreamMessage> Receiver<M> {
    fn on_payload(&mut self, payload: Payload<M>) -> Result<(), Broken> {
        self.sequence += 1;
        let messages = match payload {
            Payload::Keepalive => return Ok(()),
            Payload::Values(values, weight) => {
                self.received += weight;
                values
            }
            Payload::Fragment { bytes, is_last } => self.on_fragment(&bytes, is_last)?,
        };
        if !messages.is_empty() {
            self.batches
                .push_back((messages.into_iter(), self.received));
        } else if self.batches.is_empty() {
            self.consumed = self.received;
        }
        Ok(())
    }

    /// Returns the messages of the batch that the fragment completes.
    fn on_fragment(&mut self, bytes: &[u8], is_last: bool) -> Result<Vec<M>, Broken> {
        if self.received - self.consumed >= WINDOW_BYTES
            || bytes.len() > FRAGMENT_BYTES
            || self.fragments.len() >= BATCH_BYTES_MAX
        {
            return Err(Broken);
        }
        self.received += bytes.len() as u64;
        if is_last && self.fragments.is_empty() {
            return decode(bytes);
        }
        self.fragments.extend_from_slice(bytes);
        match is_last {
            true => decode(&core::mem::take(&mut self.fragments)),
            false => Ok(Vec::new()),
        }
    }

    fn next_message(&mut self) -> Option<M> {
        let (batch, end) = self.batches.front_mut()?;
        let message = batch.next();
        if batch.len() == 0 {
            self.consumed = *end;
            self.batches.pop_front();
            if self.batches.is_empty() {
                self.consumed = self.received;
            }
        }
        message
    }
}

fn decode<M: StreamMessage>(mut bytes: &[u8]) -> Result<Vec<M>, Broken> {
    let mut messages = Vec::new();
    while !bytes.is_empty() {
        let (message, rest) = postcard::take_from_bytes(bytes).map_err(|_malformed| Broken)?;
        messages.push(message);
        bytes = rest;
    }
    Ok(messages)
}
