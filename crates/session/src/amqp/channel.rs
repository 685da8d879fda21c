//! Per-channel state.

use std::collections::{BTreeMap, VecDeque};

use tanda_model::{PublishItem, Settlement, Span};

use super::barrier::PublishBarrier;
use super::checks::MessageMetadata;
use super::confirms::Confirms;
use crate::batch;
use crate::batch::shifted;
use crate::header_keys::ConvertedKeys;
use crate::permits::WritableExchange;
use crate::status::{ChannelStatus, Summary};
use crate::unacked::{HeldMessage, Unacked};

/// A channel number and the epoch that distinguishes its reopenings.
pub(super) type ChannelEpoch = (u16, u32);

/// The messages of one read, across channels.
pub(super) type Batch = batch::Batch<ChannelEpoch>;

/// A batch's run of messages from one channel.
pub(super) type Segment = batch::Segment<ChannelEpoch>;

/// A batch that awaits the engine's reply.
pub(crate) type Published = batch::Published<ChannelEpoch>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChannelState {
    Open,
    /// Closed by the server. Frames are dropped until the peer confirms.
    Closing,
}

#[derive(Debug)]
pub(super) struct Channel {
    pub(super) number: u16,
    /// Unique per opened channel on this connection.
    pub(super) epoch: u32,
    pub(super) state: ChannelState,
    /// Waiting for an engine reply; no further frames of this channel are processed.
    pub(super) is_busy: bool,
    pub(super) barrier: PublishBarrier,
    /// The queue that an empty queue name refers to.
    pub(super) last_queue: Option<String>,
    /// Consumer tokens by consumer tag.
    pub(super) consumers: BTreeMap<Box<str>, u32>,
    /// The channel's direct reply-to queue.
    pub(super) reply_queue: Option<String>,
    /// The last delivery tag assigned.
    pub(super) last_tag: u64,
    pub(super) unacked: Unacked,
    /// Messages published so far.
    pub(super) published: u64,
    /// Messages acknowledged so far.
    pub(super) acked: u64,
    /// Prefetch limit for each new consumer; 0 = unlimited.
    pub(super) prefetch: u16,
    /// Prefetch limit shared by all consumers.
    pub(super) shared_prefetch: Option<u16>,
    pub(super) mode: Mode,
    pub(super) partial: PartialMessage,
    /// The last exchange that passed the write permission check.
    pub(super) written: Option<WritableExchange>,
}

#[derive(Debug)]
pub(super) enum Mode {
    /// No confirms and no transaction.
    Plain,
    Confirm(Confirms),
    /// Publishes and settlements wait for a commit.
    Tx(Box<Tx>),
}

/// An uncommitted transaction.
#[derive(Debug, Default)]
pub(super) struct Tx {
    pub(super) batch: Batch,
    /// Taken from the channel's unacked messages.
    pub(super) settled: Vec<(u64, HeldMessage, Settlement)>,
    /// The latest exchanges verified to exist. A commit keeps them, because in a cluster a check
    /// can cost more round trips than the commit.
    pub(super) found: VecDeque<Vec<u8>>,
}

/// The next expected frame of a publish.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    /// A method.
    #[default]
    Idle,
    /// The content header.
    Header,
    /// A body frame, with this many bytes remaining.
    Body(u64),
}

/// A partially received message.
#[derive(Debug, Default)]
pub(super) struct PartialMessage {
    pub(super) phase: Phase,
    /// The envelope's offset if it is being built at the end of the connection's batch; otherwise
    /// it is in `own`.
    pub(super) tail_at: Option<usize>,
    pub(super) own: Vec<u8>,
    pub(super) mandatory: bool,
    /// Spans are relative to the start of the envelope.
    pub(super) item: PublishItem,
    pub(super) extra_keys: Vec<Span>,
    /// BCC keys, which are stored after the envelope.
    pub(super) bcc: Vec<Vec<u8>>,
    pub(super) converted_keys: Option<Box<ConvertedKeys>>,
}

impl PartialMessage {
    /// Takes what was found in the properties, which start `base` bytes into the envelope.
    #[inline]
    pub(super) fn set_properties(&mut self, found: MessageMetadata, base: u32) {
        self.item = found.item;
        self.item.fairness_key = shifted(found.item.fairness_key, base);
        self.item.idempotency_key = found.item.idempotency_key.map(|it| shifted(it, base));
        self.extra_keys.clear();
        let cc = found.cc.iter().map(|key| shifted(*key, base));
        self.extra_keys.extend(cc);
        self.bcc = found.bcc;
        self.converted_keys = found.converted_keys;
    }
}

impl Channel {
    pub(super) fn new(number: u16, epoch: u32) -> Self {
        Self {
            number,
            epoch,
            state: ChannelState::Open,
            is_busy: false,
            barrier: PublishBarrier::default(),
            last_queue: None,
            consumers: BTreeMap::new(),
            reply_queue: None,
            last_tag: 0,
            unacked: Unacked::default(),
            published: 0,
            acked: 0,
            prefetch: 0,
            shared_prefetch: None,
            mode: Mode::Plain,
            partial: PartialMessage::default(),
            written: None,
        }
    }

    /// Whether the channel's next frame must wait for an earlier method.
    pub(super) const fn is_blocked(&self) -> bool {
        self.is_busy || self.barrier.deferred.is_some()
    }

    pub(super) fn status(&self) -> ChannelStatus {
        let mut status = ChannelStatus {
            number: self.number,
            epoch: self.epoch,
            is_closing: self.state == ChannelState::Closing,
            prefetch: self.prefetch,
            shared_prefetch: self.shared_prefetch.unwrap_or(0),
            consumers: self.consumers.len(),
            unacked: self.unacked.len(),
            published: self.published,
            delivered: self.last_tag,
            acked: self.acked,
            ..ChannelStatus::default()
        };
        match &self.mode {
            Mode::Plain => {}
            Mode::Confirm(confirms) => {
                status.confirm = true;
                status.unconfirmed = confirms.unanswered();
                status.confirmed = confirms.last_tag - status.unconfirmed;
            }
            Mode::Tx(tx) => {
                status.transactional = true;
                status.uncommitted = tx.batch.items.len();
                status.acks_uncommitted = tx.settled.len();
            }
        }
        status
    }

    /// Memory held for partial messages, the transaction, unacked deliveries and a deferred method.
    pub(super) fn held_bytes(&self) -> usize {
        let tx = match &self.mode {
            Mode::Tx(tx) => tx.batch.data.len() + tx.settled.len() * HeldMessage::BYTES,
            Mode::Plain | Mode::Confirm(_) => 0,
        };
        let deferred = self.barrier.deferred.as_ref().map_or(0, Vec::len);
        self.partial.own.len() + self.unacked.held_bytes() + tx + deferred
    }
}

/// A connection's channels. Channel numbers are sparse, so this is a map.
#[derive(Debug, Default)]
pub(super) struct Channels {
    by_number: BTreeMap<u16, Box<Channel>>,
    epochs: u32,
    /// The channels whose deferred method may run.
    pub(super) released: VecDeque<u16>,
    /// See [`Summary::revision`].
    pub(super) revision: u32,
}

impl Channels {
    pub(super) fn summary(&self) -> Summary {
        Summary {
            channels: u32::try_from(self.count()).unwrap_or(u32::MAX),
            channels_opened: self.epochs,
            revision: self.revision,
            is_blocked: false,
        }
    }

    #[inline]
    pub(super) fn find(&mut self, number: u16) -> Option<&mut Channel> {
        self.by_number.get_mut(&number).map(Box::as_mut)
    }

    /// `None` if the channel has been closed since, even if its number is in use again.
    pub(super) fn find_epoch(&mut self, (number, epoch): ChannelEpoch) -> Option<&mut Channel> {
        self.find(number).filter(|it| it.epoch == epoch)
    }

    pub(super) fn peek(&self, number: u16) -> Option<&Channel> {
        self.by_number.get(&number).map(Box::as_ref)
    }

    /// The number of open or closing channels.
    pub(super) fn count(&self) -> usize {
        self.by_number.len()
    }

    /// Opens a channel on an unused number.
    pub(super) fn open(&mut self, number: u16) {
        self.epochs = self.epochs.wrapping_add(1);
        let slot = self.by_number.entry(number);
        slot.or_insert_with(|| Box::new(Channel::new(number, self.epochs)));
    }

    pub(super) fn remove(&mut self, number: u16) {
        self.by_number.remove(&number);
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Channel> {
        self.by_number.values().map(Box::as_ref)
    }

    pub(super) fn numbers(&self) -> Vec<u16> {
        self.iter().map(|channel| channel.number).collect()
    }
}
