//! Starts the engine on a store, and finds the cause if that fails.

use tanda_engine::{Engine, Replica};
use tanda_model::ReplayError;
use tanda_wal::Disk;

use crate::Store;
use crate::pages::PageError;

/// Why the engine cannot start.
pub(crate) enum StartError {
    /// The start reads the pages with spilled messages, and one of those reads has failed.
    Page(PageError),
    /// The replayed state is invalid.
    State(ReplayError),
}

impl From<StartError> for ReplayError {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Page(error) => Self {
                problem: error.to_string(),
            },
            StartError::State(error) => error,
        }
    }
}

pub(crate) fn start_engine<D: Disk>(
    store: &mut Store<D>,
    replica: Replica,
) -> Result<Engine, StartError> {
    let now = store.engine_now();
    let started = Engine::start(replica, now, &mut store.journal());
    started.map_err(|error| match store.fetcher.page_error.take() {
        Some(cause) => StartError::Page(cause),
        None => StartError::State(error),
    })
}
