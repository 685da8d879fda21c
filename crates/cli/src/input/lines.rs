//! The lines of standard input as message payloads, for `send` and `exchange send`.

use std::{
    io::{self, BufRead, BufReader, IsTerminal, Read},
    mem, thread,
};

use bytes::Bytes;
use clap::Args;
use tokio::sync::mpsc;

use super::messages::{BATCH_MESSAGES, Batch};
use crate::{failure::Failure, text::note};

/// A batch ends once it reaches this many bytes.
const BATCH_BYTES: usize = 256 << 10;
/// Batches read ahead of the connection.
const BATCHES_AHEAD: usize = 4;
/// Maximum line length. A broker's default message size limit is lower.
const LINE_BYTES_MAX: u64 = 256 << 20;

#[derive(Args, Clone, Copy, Debug, Default)]
pub(crate) struct LineArgs {
    /// Do not send lines of standard input that are empty or hold only whitespace
    #[arg(long, conflicts_with = "messages")]
    skip_blank: bool,
    /// Split standard input at LF and change nothing else: keep a byte order mark and CR
    #[arg(long, conflicts_with = "messages")]
    raw: bool,
}

impl LineArgs {
    /// Reads standard input on a detached thread.
    pub(super) fn read_stdin(self) -> mpsc::Receiver<Result<Batch, Failure>> {
        if io::stdin().is_terminal() {
            note("reading jobs from the terminal, one per line; press Ctrl-D to finish");
        }
        let (sender, batches) = mpsc::channel(BATCHES_AHEAD);
        thread::spawn(move || {
            let mut lines = Lines::new(io::stdin(), self);
            while let Some(batch) = lines.next_batch().transpose() {
                let ends = batch.is_err();
                if sender.blocking_send(batch).is_err() || ends {
                    break;
                }
            }
        });
        batches
    }
}

/// Batches the lines that have already arrived, so that typed input is sent immediately.
struct Lines<R> {
    reader: BufReader<R>,
    args: LineArgs,
    is_at_start: bool,
}

impl<R: Read> Lines<R> {
    fn new(source: R, args: LineArgs) -> Self {
        Self {
            reader: BufReader::with_capacity(64 << 10, source),
            args,
            is_at_start: true,
        }
    }

    fn next_batch(&mut self) -> Result<Option<Batch>, Failure> {
        let mut batch = Batch::new();
        let mut bytes = 0;
        while batch.len() < BATCH_MESSAGES && bytes < BATCH_BYTES {
            let Some(line) = self.next_line()? else {
                break;
            };
            if !(self.args.skip_blank && line.trim_ascii().is_empty()) {
                bytes += line.len();
                batch.push(Bytes::from(line));
            }
            // Do not block on a partial line.
            if !batch.is_empty() && !self.reader.buffer().contains(&b'\n') {
                break;
            }
        }
        Ok((!batch.is_empty()).then_some(batch))
    }

    /// Reads a line without its line ending; `None` at EOF.
    fn next_line(&mut self) -> Result<Option<Vec<u8>>, Failure> {
        let mut line = Vec::new();
        let read = self
            .reader
            .by_ref()
            .take(LINE_BYTES_MAX)
            .read_until(b'\n', &mut line)
            .map_err(|source| Failure::io("read standard input", source))?;
        if mem::take(&mut self.is_at_start) && !self.args.raw {
            let rest = tanda_text::strip_bom(&line).map_err(|error| {
                Failure::Refused(format!(
                    "cannot read standard input: {error}, or send its bytes unchanged with --raw"
                ))
            })?;
            line = rest.to_vec();
        }
        if line.is_empty() {
            return Ok(None);
        }
        if line.pop_if(|last| *last == b'\n').is_some() {
            line.pop_if(|last| *last == b'\r' && !self.args.raw);
        } else if read as u64 == LINE_BYTES_MAX {
            return Err(Failure::Refused(format!(
                "a line of standard input is longer than {LINE_BYTES_MAX} bytes; send it with \
                 --file"
            )));
        } else if !self.args.raw && line.contains(&b'\r') {
            note("warning: a CR without LF does not end a line; save lines with LF or CRLF");
        }
        Ok(Some(line))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batches(text: &[u8]) -> Vec<Vec<Vec<u8>>> {
        batches_with(text, LineArgs::default())
    }

    fn batches_with(text: &[u8], args: LineArgs) -> Vec<Vec<Vec<u8>>> {
        let mut lines = Lines::new(text, args);
        let next = || lines.next_batch().unwrap();
        std::iter::from_fn(next)
            .map(|batch| batch.iter().map(|line| line.to_vec()).collect())
            .collect()
    }

    #[test]
    fn only_line_endings_are_stripped() {
        let lines = batches(b"a\r\n\n b \nlast").concat();
        assert_eq!(lines, [&b"a"[..], b"", b" b ", b"last"]);
        assert!(batches(b"").is_empty());
        assert_eq!(batches(b"\r\n").concat(), [b""]);
    }

    #[test]
    fn the_bom_of_utf8_is_stripped_unless_raw_and_other_bytes_are_kept() {
        let bom = b"\xef\xbb\xbfa\r\nb\xff\n";
        assert_eq!(batches(bom).concat(), [&b"a"[..], b"b\xff"]);
        assert_eq!(batches(b"a\0\n\xff\xfe").concat(), [b"a\0", b"\xff\xfe"]);
        assert!(batches(b"\xef\xbb\xbf").is_empty());
        let raw = LineArgs {
            raw: true,
            skip_blank: false,
        };
        assert_eq!(
            batches_with(bom, raw).concat(),
            [&b"\xef\xbb\xbfa\r"[..], b"b\xff"]
        );
    }

    #[test]
    fn blank_lines_can_be_skipped() {
        let args = LineArgs {
            raw: false,
            skip_blank: true,
        };
        assert_eq!(
            batches_with(b"\na\n \t\r\n\nb", args).concat(),
            [b"a", b"b"]
        );
        assert!(batches_with(b"\n\n", args).is_empty());
    }

    #[test]
    fn batches_are_bounded() {
        let text = b"x\n".repeat(BATCH_MESSAGES + 1);
        let sizes: Vec<usize> = batches(&text).iter().map(Vec::len).collect();
        assert_eq!(sizes, [BATCH_MESSAGES, 1]);
    }
}
