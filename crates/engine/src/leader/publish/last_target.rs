//! Finds the queue that an item of a publish names.

use tanda_model::ids::QueueIndex;

use crate::{Engine, PublishBatch, PublishError, Span};

/// Caches the previous item's queue, since most batches target only one.
#[derive(Debug)]
pub(crate) struct LastTarget {
    name: Option<Span>,
    index: Result<QueueIndex, PublishError>,
}

impl Default for LastTarget {
    fn default() -> Self {
        Self {
            name: None,
            index: Err(PublishError::QueueNotFound),
        }
    }
}

impl LastTarget {
    fn is(&self, name: Span, data: &[u8]) -> bool {
        self.name.is_some_and(|last| last.of(data) == name.of(data))
    }
}

impl Engine {
    pub(crate) fn publish_target(
        &self,
        last: &mut LastTarget,
        name: Span,
        batch: &PublishBatch,
    ) -> Result<QueueIndex, PublishError> {
        if last.is(name, &batch.data) {
            return last.index;
        }
        let found = self
            .state
            .queues
            .find_in(batch.vhost, name.text(&batch.data));
        last.name = Some(name);
        last.index = match found {
            _ if self.space.is_full => Err(PublishError::Storage),
            None => Err(PublishError::QueueNotFound),
            Some(index) if self.state.queues.at(index).is_dead_letter() => {
                Err(PublishError::ReservedQueueName)
            }
            Some(index) => Ok(index),
        };
        last.index
    }
}
