//! Reads the messages to send, in batches.

use std::{fs, path::PathBuf, vec::IntoIter};

use bytes::Bytes;
use tokio::sync::mpsc;

use super::lines::LineArgs;
use crate::failure::Failure;

/// Maximum number of messages in a batch.
pub(crate) const BATCH_MESSAGES: usize = 500;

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

pub(crate) fn parse_header(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        Some(_) | None => Err("expected NAME=VALUE, like lang=en".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_has_a_name_and_a_value() {
        assert_eq!(
            parse_header("a=b=c"),
            Ok(("a".to_owned(), "b=c".to_owned()))
        );
        assert_eq!(parse_header("a="), Ok(("a".to_owned(), String::new())));
        assert!(parse_header("=b").is_err());
        assert!(parse_header("a").is_err());
    }
}
