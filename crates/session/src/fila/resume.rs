//! Reads the deliveries that a worker names after the body of a request, and their values.

use core::num::NonZeroU64;

use tanda_model::report::TEXT_BYTES_MAX;
use tanda_model::{
    Feature, LeaseOwner, MessageId, ReceivedDelivery, Resumption, SettleItem, SettleQueue,
    Settlement,
};
use tanda_wire::cursor::{DecodeError, Reader};
use tanda_wire::fila::field::Field;
use tanda_wire::fila::resume::{self as wire, DeliveryName};
use tanda_wire::fila::settle::SettleValue;

use super::link::Fila;
use super::on_publish::span;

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
    #[error("a progress has {0} bytes: use at most {TEXT_BYTES_MAX}")]
    LongProgress(usize),
    #[error("an item has a value of a kind that this request cannot have")]
    WrongValue,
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
    pub(super) fn restrict(&mut self, items: &mut [SettleItem]) -> Result<(), TrailerError> {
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

    /// Adds the results or the progress that follow the names. The trailer ends at `body_bytes`.
    pub(super) fn add_values(
        mut self,
        protocol: &Fila,
        body_bytes: usize,
        items: &mut [SettleItem],
    ) -> Result<(), TrailerError> {
        if self.0.remaining() == 0 || !protocol.supports(Feature::Reports) {
            return Ok(());
        }
        for item in items {
            let (bytes, is_missing) = match SettleValue::read(&mut self.0)? {
                SettleValue::None => continue,
                SettleValue::Json(it) => (it, false),
                SettleValue::Missing(it) => (it, true),
            };
            let start = body_bytes - self.0.remaining() - bytes.len();
            let value = span(span(0, start).len, bytes.len());
            item.settlement = match (item.settlement, is_missing) {
                (Settlement::Ack, _) => Settlement::Complete { value, is_missing },
                (Settlement::Extend { .. }, false) if bytes.len() > TEXT_BYTES_MAX => {
                    return Err(TrailerError::LongProgress(bytes.len()));
                }
                (Settlement::Extend { by_ms }, false) => Settlement::Progress { by_ms, value },
                _ => return Err(TrailerError::WrongValue),
            };
        }
        Ok(())
    }
}
