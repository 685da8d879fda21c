//! Reads the deliveries that a worker names after the body of a request.

use core::num::NonZeroU64;

use tanda_model::{LeaseOwner, MessageId, ReceivedDelivery, Resumption, SettleItem, SettleQueue};
use tanda_wire::cursor::{DecodeError, Reader};
use tanda_wire::fila::field::Field;
use tanda_wire::fila::resume::{self as wire, DeliveryName};

use super::link::Fila;

/// The bytes that follow a request's published fields.
pub(super) struct Trailer<'a>(Reader<'a>);

#[derive(Debug, thiserror::Error)]
pub(super) enum TrailerError {
    #[error("the named deliveries are malformed: {0}")]
    Malformed(#[from] DecodeError),
    #[error("the worker is 0: use a random number")]
    NoWorker,
    #[error("{0} deliveries are named: name at most {max}", max = wire::Resumption::HELD_MAX)]
    TooMany(usize),
}

impl<'a> Trailer<'a> {
    /// `None` if there are no such bytes, or if the connection lacks the extension.
    pub(super) fn of(protocol: &Fila, rest: &'a [u8]) -> Option<Self> {
        (!rest.is_empty() && protocol.can_resume).then(|| Self(Reader::new(rest)))
    }

    pub(super) fn resumption(mut self) -> Result<Resumption, TrailerError> {
        let it = wire::Resumption::read(&mut self.0)?;
        if it.held.len() > wire::Resumption::HELD_MAX {
            return Err(TrailerError::TooMany(it.held.len()));
        }
        let owner = LeaseOwner {
            worker: NonZeroU64::new(it.worker).ok_or(TrailerError::NoWorker)?,
            epoch: it.epoch,
        };
        let held = it.held.iter().map(|it| ReceivedDelivery {
            id: MessageId::from_bytes(it.message_id),
            epoch: it.epoch,
            attempt: SettleQueue::delivery(it.attempt_count, it.redrive_count),
        });
        let held = held.collect();
        Ok(Resumption { owner, held })
    }

    /// Restricts each settlement to the delivery that the trailer names for it.
    pub(super) fn restrict(mut self, items: &mut [SettleItem]) -> Result<(), TrailerError> {
        for item in items {
            let it = DeliveryName::read(&mut self.0)?;
            if let Some((name, worker)) = item.queue.name().zip(NonZeroU64::new(it.worker)) {
                let epoch = it.epoch;
                item.queue = SettleQueue::Owned {
                    name,
                    owner: LeaseOwner { worker, epoch }.tag(),
                    attempt: SettleQueue::delivery(it.attempt_count, it.redrive_count),
                };
            }
        }
        Ok(())
    }
}
