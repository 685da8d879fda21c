//! Creating, updating, deleting and listing queues, and redriving dead letters.

use tanda_wire::fila::queue_admin::{
    CreateQueueResult, DeleteQueue, DeleteQueueResult, ListQueues, ListQueuesResult,
    UpdateQueueResult,
};
pub use tanda_wire::fila::redrive::Reclassify;
use tanda_wire::fila::redrive::{Redrive, RedriveResult};

use super::{Admin, QueueChanges, QueueSettings, check, read};
use crate::error::RequestError;

/// A queue in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueInfo {
    /// The queue name.
    pub name: String,
    /// Waiting messages, excluding leased ones.
    pub depth: u64,
    /// Leased messages.
    pub in_flight: u64,
    /// Number of subscriptions.
    pub active_consumers: u32,
    /// The leader node; 0 on a single node.
    pub leader_node_id: u64,
}

/// The result of a redrive.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Redriven {
    /// Messages moved back.
    pub redriven: u64,
    /// Messages not moved because they were never classified and no script was run.
    pub left_unclassified: u64,
    /// Messages not moved because the script failed on them.
    pub rejected_by_script: u64,
}

impl Admin {
    /// Creates a queue and its dead-letter queue, and returns the queue's ID.
    ///
    /// # Errors
    /// `QueueAlreadyExists`, `ReservedQueueName`, `LuaCompilationError`, `InvalidConfigValue`,
    /// `Forbidden`.
    pub async fn create_queue(&self, settings: &QueueSettings) -> Result<String, RequestError> {
        let body = self.modify(&settings.to_wire()).await?;
        let answer = read(CreateQueueResult::decode(&body))?;
        check(answer.error_code)?;
        Ok(answer.queue_id.to_owned())
    }

    /// Changes settings of a queue.
    ///
    /// # Errors
    /// `QueueNotFound`, `LuaCompilationError`, `InvalidConfigValue`, `Forbidden`.
    pub async fn update_queue(
        &self,
        queue: &str,
        changes: &QueueChanges,
    ) -> Result<(), RequestError> {
        let body = self.modify(&changes.to_wire(queue)).await?;
        check(read(UpdateQueueResult::decode(&body))?.error_code)
    }

    /// Removes a queue, its dead-letter queue, and all their messages.
    ///
    /// # Errors
    /// `QueueNotFound`, `ReservedQueueName`, `Forbidden`.
    pub async fn delete_queue(&self, queue: &str) -> Result<(), RequestError> {
        let body = self.modify(&DeleteQueue { queue }).await?;
        check(read(DeleteQueueResult::decode(&body))?.error_code)
    }

    /// Lists the queues this client can access.
    ///
    /// # Errors
    /// Fails if there is no connection or the server rejects the request.
    pub async fn list_queues(&self) -> Result<Vec<QueueInfo>, RequestError> {
        let body = self.query(&ListQueues {}).await?;
        let answer = read(ListQueuesResult::decode(&body))?;
        check(answer.error_code)?;
        let queues = answer.queues.iter().map(|queue| QueueInfo {
            name: queue.name.to_owned(),
            depth: queue.depth,
            in_flight: queue.in_flight,
            active_consumers: queue.active_consumers,
            leader_node_id: queue.leader_node_id,
        });
        Ok(queues.collect())
    }

    /// Moves up to `count` messages (0 = all current ones) from a dead-letter queue back to its
    /// parent. `reclassify` selects the messages that run through the parent's `on_enqueue` script
    /// again.
    ///
    /// # Errors
    /// `QueueNotFound`, `NotADLQ`, `ParentQueueNotFound`, `Forbidden`.
    pub async fn redrive(
        &self,
        dlq_queue: &str,
        count: u64,
        reclassify: Reclassify,
    ) -> Result<Redriven, RequestError> {
        let request = Redrive {
            dlq_queue,
            count,
            reclassify: reclassify.to_wire(),
        };
        let body = self.modify(&request).await?;
        let answer = read(RedriveResult::decode(&body))?;
        check(answer.error_code)?;
        Ok(Redriven {
            redriven: answer.redriven,
            left_unclassified: answer.left_unclassified,
            rejected_by_script: answer.rejected_by_script,
        })
    }
}
