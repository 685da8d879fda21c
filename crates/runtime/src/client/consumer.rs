//! Fetches messages one by one, and settles them together.

use tanda_model::{
    GetError, GetSpec, Got, QueueEvent, QueueRequest, SettleBatch, SettleItem, SettleQueue,
    Settlement,
};

use super::{ClientError, REPLY_TIMEOUT, connection::LocalConnection};

/// Holds fetched messages until they are settled. Dropping it requeues them.
#[derive(Debug)]
pub struct LocalConsumer {
    pub(super) connection: LocalConnection,
    pub(super) held: Vec<SettleItem>,
}

impl LocalConsumer {
    /// Fetches the next message, to which [`Self::settle`] will apply `settlement`.
    ///
    /// # Errors
    /// If the engine does not answer. The consumer must then be dropped.
    pub async fn get(
        &mut self,
        spec: GetSpec,
        settlement: Settlement,
    ) -> Result<Result<Got, GetError>, ClientError> {
        let reply = self.connection.ask(QueueRequest::Get(spec), REPLY_TIMEOUT);
        let (QueueEvent::Got(got), _) = reply.await? else {
            return Err(ClientError::Stopped);
        };
        for batch in got.iter().flat_map(|it| &it.batch) {
            self.held.extend(batch.items.iter().map(|item| SettleItem {
                queue: SettleQueue::Held {
                    queue: batch.queue_id,
                    holder: batch.holder(),
                },
                id: item.id,
                settlement,
            }));
        }
        Ok(got)
    }

    /// Settles all fetched messages.
    ///
    /// # Errors
    /// If the engine does not confirm that.
    pub async fn settle(self) -> Result<(), ClientError> {
        if !self.held.is_empty() {
            let request = QueueRequest::Settle(SettleBatch {
                items: self.held,
                ..SettleBatch::default()
            });
            self.connection.ask(request, REPLY_TIMEOUT).await?;
        }
        Ok(())
    }
}
