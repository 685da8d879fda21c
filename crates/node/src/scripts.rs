//! Hands jobs to the script host, with message contents read from the log.

use tanda_engine::{CallContent, ScriptJob, ScriptTask};
use tanda_wal::{Disk, Log};

use crate::node::Node;

impl<D: Disk> Node<D> {
    /// Appends the pending script jobs to `out`. Each must be completed with a
    /// [`tanda_engine::Request::ScriptDone`]. Call it after [`Self::handle`] and [`Self::run`].
    pub fn take_script_jobs(&mut self, out: &mut Vec<ScriptJob>) {
        let first = out.len();
        self.engine.pickup().take_script_jobs(out);
        if self.failed().is_some() {
            // Their results could not be confirmed.
            out.truncate(first);
        }
        for job in out.iter_mut().skip(first) {
            for content in contents_of(&mut job.task) {
                self.load_content(content);
            }
        }
    }

    fn load_content(&mut self, content: &mut CallContent) {
        let CallContent::Log { at, len } = *content else {
            return;
        };
        *content = match read(&mut self.store.log, at, len) {
            Ok(bytes) => CallContent::Here(bytes),
            Err(error) => {
                self.counters.read_errors += 1;
                self.counters.last_read_error = Some(error.to_string());
                CallContent::Unreadable
            }
        };
    }
}

/// Copies small contents, so that a long-running job does not pin a large buffer.
fn read<D: Disk>(
    log: &mut Log<D>,
    at: tanda_engine::Lsn,
    len: u32,
) -> Result<bytes::Bytes, tanda_wal::ReadError> {
    const COPIED_MAX: usize = 64 << 10;
    let bytes = log.read(at, len)?;
    let is_small = bytes.len() <= COPIED_MAX;
    Ok(if is_small {
        bytes::Bytes::copy_from_slice(&bytes)
    } else {
        bytes
    })
}

fn contents_of(task: &mut ScriptTask) -> Vec<&mut CallContent> {
    match task {
        ScriptTask::Check => Vec::new(),
        ScriptTask::Enqueue(calls) => calls.iter_mut().map(|call| &mut call.content).collect(),
        ScriptTask::Failure(calls) => calls.iter_mut().map(|call| &mut call.content).collect(),
    }
}
