//! Reads the messages to send, in batches.

use std::{fs, path::PathBuf, vec::IntoIter};

use bytes::Bytes;
use tokio::sync::mpsc;

use super::LineArgs;
use crate::failure::Failure;

/// Maximum number of messages in a batch.
pub(super) const BATCH_MESSAGES: usize = 500;

pub(crate) type Batch = Vec<Bytes>;

/// The source of the messages.
#[derive(Debug)]
pub(crate) enum Input {
    /// Messages from the command line, then files.
    Given(IntoIter<Bytes>, IntoIter<PathBuf>),
    /// Standard input, read by a detached thread.
    Lines(mpsc::Receiver<Result<Batch, Failure>>),
}

impl Input {
    /// Uses the messages and files, or standard input if there are none.
    pub(crate) fn of(messages: Vec<String>, files: Vec<PathBuf>, lines: LineArgs) -> Self {
        if messages.is_empty() && files.is_empty() {
            return Self::Lines(lines.read_stdin());
        }
        let messages: Vec<Bytes> = messages.into_iter().map(Bytes::from).collect();
        Self::Given(messages.into_iter(), files.into_iter())
    }

    pub(crate) async fn next(&mut self) -> Option<Result<Batch, Failure>> {
        match self {
            Self::Lines(batches) => batches.recv().await,
            Self::Given(messages, files) => {
                let batch: Batch = messages.by_ref().take(BATCH_MESSAGES).collect();
                if !batch.is_empty() {
                    return Some(Ok(batch));
                }
                // A file may be large, so it gets its own batch.
                let path = files.next()?;
                let content = fs::read(&path)
                    .map_err(|source| Failure::io(format!("read {}", path.display()), source));
                Some(content.map(|content| vec![Bytes::from(content)]))
            }
        }
    }
}
