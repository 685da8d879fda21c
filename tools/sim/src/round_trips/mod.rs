//! Counts the round trips and the sequential syncs of operations in a cluster without faults
//! (`docs/development/internals/round-trips.md`).
//!
//! Computation takes no simulated time. If only the links or only the syncs are slow, an
//! operation's duration is therefore a multiple of their delay.

mod client;
mod cluster;
mod operations;
mod throttled;

use tanda_model::Millis;

use self::client::Client;
use self::cluster::{Cluster, OTHER_NODE, QUEUE_LEADER};
use crate::failure::Violation;
use crate::faultless::Latency;

pub use self::operations::OPERATIONS;
pub use self::throttled::ThrottledRun;

/// The duration of a round trip or a sync. It is much shorter than the period of any background
/// work, so an operation seldom waits for such work, and a wait for a timer exceeds any budget.
const STEP_MS: u64 = 10;
const SLOW_LINKS: Latency = Latency {
    link_ms: STEP_MS / 2,
    sync_ms: 0,
    data_sync_ms: 0,
    read_ms: 0,
};
const SLOW_SYNCS: Latency = Latency {
    link_ms: 0,
    sync_ms: STEP_MS,
    ..SLOW_LINKS
};
/// Background work only adds time, so the fastest of these attempts counts.
const ATTEMPTS: usize = 6;

/// What a client does.
#[derive(Clone, Copy, Debug)]
pub struct Operation {
    /// The operation's name in the table of budgets.
    pub name: &'static str,
    /// Prepares a new connection, and returns the duration of the operation on it in ms.
    run: fn(&mut Client<'_>) -> Result<u64, Violation>,
}

/// The steps that an operation waits for, one after another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cost {
    /// The round trips for a client of the node that leads the queue.
    pub at_leader: u64,
    /// The round trips for a client of another node.
    pub elsewhere: u64,
    /// The syncs, at whichever of those nodes needs more.
    pub syncs: u64,
}

/// The broker has not answered as expected.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct MeasureError(String);

/// Measures operations on one cluster of three nodes.
pub struct Meter {
    cluster: Cluster,
}

impl Meter {
    /// Starts a cluster , and creates the queues that the operations use.
    ///
    /// # Errors
    /// The cluster does not form, or a declaration fails.
    pub fn start() -> Result<Self, MeasureError> {
        let mut cluster = Cluster::start()?;
        let mut client = Client::connect(&mut cluster, QUEUE_LEADER)?;
        operations::create_queues(&mut client)?;
        client.disconnect();
        Ok(Self { cluster })
    }

    /// Runs an operation at both nodes, with slow links and with slow syncs.
    ///
    /// # Errors
    /// The operation fails or gets no reply.
    pub fn measure(&mut self, operation: &Operation) -> Result<Cost, MeasureError> {
        let mut count = |node, latency| self.count(operation, node, latency);
        Ok(Cost {
            at_leader: count(QUEUE_LEADER, SLOW_LINKS)?,
            elsewhere: count(OTHER_NODE, SLOW_LINKS)?,
            syncs: count(QUEUE_LEADER, SLOW_SYNCS)?.max(count(OTHER_NODE, SLOW_SYNCS)?),
        })
    }

    /// Consumes at the queue's leader, and returns the time of each delivery.
    ///
    /// # Errors
    /// A request fails, or a message does not arrive.
    pub fn consume(&mut self, run: ThrottledRun<'_>) -> Result<Vec<Millis>, MeasureError> {
        Ok(run.run(&mut Client::connect(&mut self.cluster, QUEUE_LEADER)?)?)
    }

    fn count(
        &mut self,
        operation: &Operation,
        node: usize,
        latency: Latency,
    ) -> Result<u64, Violation> {
        self.cluster.latency = latency;
        let mut least_ms = u64::MAX;
        for _ in 0..ATTEMPTS {
            let mut client = Client::connect(&mut self.cluster, node)?;
            least_ms = least_ms.min((operation.run)(&mut client)?);
            client.disconnect();
        }
        Ok(least_ms.div_ceil(STEP_MS))
    }
}

impl From<Violation> for MeasureError {
    fn from(violation: Violation) -> Self {
        Self(violation.detail)
    }
}
