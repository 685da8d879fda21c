//! Runs work on a thread that may block, where it delays no connection's task.

use tanda_runtime::client::ClientError;
use tokio::sync::oneshot;

/// The work runs to its end, even if the caller stops waiting.
pub(crate) async fn run<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ClientError> {
    let (done, result) = oneshot::channel();
    spawn(Box::new(move || drop(done.send(work()))));
    result.await.map_err(|_cancelled| ClientError::Stopped)
}

/// Takes a box, because tokio's task code is compiled again for each type of closure.
pub(crate) fn spawn(work: Box<dyn FnOnce() + Send>) {
    tokio::task::spawn_blocking(work);
}
