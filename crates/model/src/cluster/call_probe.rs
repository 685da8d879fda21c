//! Lets the simulator read and corrupt the calls between engines, which nodes only carry.

use crate::cluster::call::{Call, CallKind, Order};
use crate::dead_letter::letter::Address;
use crate::{Content, QueueId};

/// The simulator's access to a call.
#[doc(hidden)]
pub struct CallProbe<'a>(pub &'a mut Call);

impl CallProbe<'_> {
    /// The dead letters on their way to the meta group, with the names of their queues.
    pub fn dead_letters(&self) -> impl Iterator<Item = (&str, Content<'_>)> {
        self.0
            .0
            .letters()
            .iter()
            .filter_map(|it| match &it.address {
                Address::Exchange { source, .. } => {
                    let content = Content::new(it.message.form, &it.message.content);
                    Some((source.as_str(), content))
                }
                Address::Queue { .. } => None,
            })
    }

    /// Removes all records but the first from a part of a moving queue.
    pub fn truncate_part(&mut self) {
        if let Some(chunk) = self.chunk() {
            chunk.records.truncate(1);
        }
    }

    /// The chunk of a copy on its way to the target.
    pub fn chunk(&mut self) -> Option<&mut crate::cluster::copy::CopyChunk> {
        if let CallKind::Order {
            order: Order::StoreCopy(chunk),
            ..
        } = &mut self.0.0
        {
            Some(chunk)
        } else {
            None
        }
    }

    /// Repeats the dead letters for a data group so that it does not recognize them.
    pub fn repeat_arrivals(&mut self) {
        if let CallKind::ArriveBatch(batch) = &mut self.0.0 {
            let copies = batch.items.clone().into_iter().zip(batch.options.clone());
            for (mut copy, options) in copies.filter(|(it, _)| !it.is_redrive) {
                copy.message.source = QueueId(0);
                batch.push(copy, options);
            }
        }
    }

    /// Has a data group confirm its dead letters without storing them.
    pub fn lose_arrivals(&mut self) {
        if let CallKind::ArriveBatch(batch) = &mut self.0.0 {
            for arrival in batch.items.iter_mut().filter(|it| !it.is_redrive) {
                arrival.queues.clear();
            }
        }
    }
}
